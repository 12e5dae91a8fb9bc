# Confluent's clients for Python and Go, which are based on librdkafka.

CONFLUENT_PYTHON=2.16.2
CONFLUENT_GO=v2.16.1

case_add confluent-python confluent-kafka $CONFLUENT_PYTHON quick install_confluent_python confluent_python
case_add confluent-shares confluent-kafka $CONFLUENT_PYTHON quick install_confluent_python confluent_shares
case_add confluent-secure confluent-kafka $CONFLUENT_PYTHON full install_confluent_python confluent_secure
case_add confluent-oauth confluent-kafka $CONFLUENT_PYTHON full install_confluent_python confluent_oauth
case_add confluent-go confluent-kafka-go $CONFLUENT_GO quick install_confluent_go confluent_go

install_confluent_python() { venv confluent-kafka-$CONFLUENT_PYTHON confluent-kafka==$CONFLUENT_PYTHON; }
confluent_python() { "$CACHE/python/confluent-kafka-$CONFLUENT_PYTHON/bin/python" "$COMPAT/confluent/scenario.py" "$BOOTSTRAP"; }
confluent_shares() {
	"$CACHE/python/confluent-kafka-$CONFLUENT_PYTHON/bin/python" "$COMPAT/confluent/shares.py" "$BOOTSTRAP" "$AGAINST"
}
confluent_secure() { secure _AUTHENTICATION "certificate verify failed" TOPIC_AUTHORIZATION_FAILED confluent_client; }
confluent_oauth() { oauth _AUTHENTICATION 'Failed to acquire SASL OAUTHBEARER token' confluent_client; }
confluent_client() { librdkafka_settings | "$CACHE/python/confluent-kafka-$CONFLUENT_PYTHON/bin/python" "$COMPAT/confluent/secure.py" "$1"; }

install_confluent_go() {
	apt_need gcc gcc libc6-dev
	go_program confluent 1
}
confluent_go() { "$CACHE/go/confluent" "$BOOTSTRAP"; }
