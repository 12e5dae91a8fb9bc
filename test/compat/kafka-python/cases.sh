# kafka-python: the latest version, and 2.0.2, which is still common.

KAFKA_PYTHON=3.0.13
KAFKA_PYTHON_OLD=2.0.2
CODECS_PYTHON="python-snappy==0.7.3 lz4==4.4.5 zstandard==0.26.0"

case_add kafka-python kafka-python $KAFKA_PYTHON quick install_kafka_python kafka_python 120
case_add kafka-python-secure kafka-python $KAFKA_PYTHON full install_kafka_python kafka_python_secure
case_add kafka-python-old kafka-python $KAFKA_PYTHON_OLD quick install_kafka_python_old kafka_python_old 120

install_kafka_python() { venv kafka-python-$KAFKA_PYTHON kafka-python==$KAFKA_PYTHON $CODECS_PYTHON; }
install_kafka_python_old() { venv kafka-python-$KAFKA_PYTHON_OLD kafka-python==$KAFKA_PYTHON_OLD $CODECS_PYTHON; }
kafka_python() { "$CACHE/python/kafka-python-$KAFKA_PYTHON/bin/python" "$COMPAT/kafka-python/scenario.py" "$BOOTSTRAP"; }
kafka_python_secure() {
	# If the broker closes the connection before kafka-python has read the response to a failed login, the response is
	# lost, and kafka-python only reports that it is disconnected.
	secure 'SaslAuthenticationFailed|socket disconnected' CERTIFICATE_VERIFY_FAILED TopicAuthorizationFailedError \
		"$CACHE/python/kafka-python-$KAFKA_PYTHON/bin/python" "$COMPAT/kafka-python/secure.py"
}
kafka_python_old() {
	local python=$CACHE/python/kafka-python-$KAFKA_PYTHON_OLD/bin/python
	"$python" -c 'import sys; sys.exit(sys.version_info >= (3, 12))' || skip "kafka-python $KAFKA_PYTHON_OLD does not run on Python 3.12 and newer"
	"$python" "$COMPAT/kafka-python/scenario.py" "$BOOTSTRAP"
}
