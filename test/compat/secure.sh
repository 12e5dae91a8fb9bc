# Tests clients with TLS, logins and ACLs. Sourced by test/compat/run.

# secure LOGIN TLS TOPIC COMMAND… starts a secure broker and tests a client with it. The first three arguments are
# regular expressions for the errors that the client reports when its login fails, when it does not trust the server's
# certificate, and when it is not authorized to use a topic.
#
# COMMAND gets the name of a topic as its last argument. It produces the numbers 1 to 5 to the topic, and prints the
# five records that it reads from it. It takes its connection settings from these variables, which "gregor user create"
# also writes:
#   KAFKA_BOOTSTRAP_SERVERS, KAFKA_SECURITY_PROTOCOL, KAFKA_SSL_CA_LOCATION
#   KAFKA_SASL_MECHANISM, KAFKA_SASL_USERNAME, KAFKA_SASL_PASSWORD   if the protocol is SASL_SSL
#   KAFKA_SSL_CERTIFICATE_LOCATION, KAFKA_SSL_KEY_LOCATION           if it is SSL; both are the same file
secure() {
	local login=$1 tls=$2 topic=$3 mechanism
	shift 3
	secure_start
	for mechanism in $(quick SCRAM-SHA-512 "PLAIN SCRAM-SHA-256 SCRAM-SHA-512"); do
		step "log in with $mechanism"
		is "$(password "$mechanism" alice secret "$@" "by-$mechanism")" "$(seq 5)"
		step "$mechanism: a wrong password, and an unknown user"
		has "$(password "$mechanism" alice wrong "$@" "by-$mechanism" 2>&1 || true)" "$login"
		has "$(password "$mechanism" nobody secret "$@" "by-$mechanism" 2>&1 || true)" "$login"
	done
	step "log in with a certificate"
	is "$(certificate "$@" by-certificate)" "$(seq 5)"
	step "a server with an untrusted certificate"
	has "$(KAFKA_SSL_CA_LOCATION=$WORK/other.pem password SCRAM-SHA-512 alice secret "$@" by-certificate 2>&1 || true)" "$tls"
	step "an unauthorized topic"
	has "$(password SCRAM-SHA-512 alice secret "$@" private 2>&1 || true)" "$topic"
	has "$(certificate "$@" private 2>&1 || true)" "$topic"
}

# oauth LOGIN TOKEN COMMAND… is like secure, but uses tokens from an OAuth provider. The first two arguments are regular
# expressions for the errors that the client reports when the broker rejects its token and when it cannot get a token.
# COMMAND also gets these variables:
#   KAFKA_SASL_OAUTHBEARER_TOKEN_ENDPOINT_URL, KAFKA_SASL_OAUTHBEARER_CLIENT_ID, KAFKA_SASL_OAUTHBEARER_CLIENT_SECRET
oauth() {
	local login=$1 token=$2
	shift 2
	ISSUER=http://127.0.0.1:$(free_port)
	openssl genrsa -out provider.key 2048
	python3 "$COMPAT/oauth.py" "${ISSUER##*:}" provider.key &
	secure_start
	step "log in with a token"
	is "$(bearer alice secret "$@" by-OAUTHBEARER)" "$(seq 5)"
	step "a token for another audience, and a wrong secret"
	has "$(bearer stranger secret "$@" by-OAUTHBEARER 2>&1 || true)" "$login"
	has "$(bearer alice wrong "$@" by-OAUTHBEARER 2>&1 || true)" "$token"
}

# bearer ID SECRET COMMAND… runs a client that gets tokens with this id and secret.
bearer() {
	KAFKA_BOOTSTRAP_SERVERS=127.0.0.1:$SASL_PORT KAFKA_SECURITY_PROTOCOL=SASL_SSL KAFKA_SASL_MECHANISM=OAUTHBEARER \
		KAFKA_SASL_OAUTHBEARER_METHOD=oidc KAFKA_SASL_OAUTHBEARER_TOKEN_ENDPOINT_URL=$ISSUER/token \
		KAFKA_SASL_OAUTHBEARER_CLIENT_ID=$1 KAFKA_SASL_OAUTHBEARER_CLIENT_SECRET=$2 "${@:3}"
}

# password MECHANISM USER PASSWORD COMMAND… and certificate COMMAND… run a client that logs in.
password() {
	KAFKA_BOOTSTRAP_SERVERS=127.0.0.1:$SASL_PORT KAFKA_SECURITY_PROTOCOL=SASL_SSL \
		KAFKA_SASL_MECHANISM=$1 KAFKA_SASL_USERNAME=$2 KAFKA_SASL_PASSWORD=$3 "${@:4}"
}
certificate() {
	KAFKA_BOOTSTRAP_SERVERS=127.0.0.1:$SSL_PORT KAFKA_SECURITY_PROTOCOL=SSL \
		KAFKA_SSL_CERTIFICATE_LOCATION=$WORK/alice.pem KAFKA_SSL_KEY_LOCATION=$WORK/alice.pem "$@"
}

# librdkafka_settings prints the KAFKA_ variables as settings for librdkafka.
librdkafka_settings() {
	env | awk -F= '/^KAFKA_(BOOTSTRAP|SECURITY|SSL|SASL)_/ {
		key = tolower(substr($1, 7))
		gsub("_", ".", key)
		print key substr($0, length($1) + 1)
	}'
}

# secure_start starts a broker to use in place of the test case's own broker. Clients that connect to $BOOTSTRAP need no
# login and have full access. User alice may use the by-* topics and the "readers" group, but not the "private" topic.
# If ISSUER is set, the broker accepts tokens from that OAuth provider, and clients must reauthenticate every three
# seconds.
secure_start() {
	local name key="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
	for name in ca other; do
		openssl req -x509 $key -days 2 -subj "/CN=$name" -addext keyUsage=critical,keyCertSign -keyout $name.key -out $name.pem
	done
	for name in node alice; do
		openssl req $key -keyout $name.pem -subj "/CN=$name" -addext "subjectAltName=IP:127.0.0.1,DNS:localhost" |
			openssl x509 -req -copy_extensions copy -days 2 -CA ca.pem -CAkey ca.key >>$name.pem
	done
	PORT=$(free_port) SASL_PORT=$(free_port) SSL_PORT=$(free_port)
	BOOTSTRAP=127.0.0.1:$PORT BOOTSTRAPS=127.0.0.1:$PORT
	export KAFKA_SSL_CA_LOCATION=$WORK/ca.pem
	local module=org.apache.kafka.common.security passwords=
	local mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512 provider=
	if [ -n "${ISSUER:-}" ]; then
		mechanisms+=,OAUTHBEARER provider="
sasl.oauthbearer.expected.issuer=$ISSUER
sasl.oauthbearer.expected.audience=kafka
connections.max.reauth.ms=3000"
	fi
	if [ -n "$provider" ] && [ "$AGAINST" = kafka ]; then
		export JAVA_TOOL_OPTIONS=-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=$ISSUER/keys
		provider+="
sasl.oauthbearer.jwks.endpoint.url=$ISSUER/keys
listener.name.sasl_ssl.oauthbearer.sasl.jaas.config=$module.oauthbearer.OAuthBearerLoginModule required;
listener.name.sasl_ssl.oauthbearer.sasl.server.callback.handler.class=$module.oauthbearer.OAuthBearerValidatorCallbackHandler"
	fi
	[ "$AGAINST" = gregor ] || passwords="
listener.name.sasl_ssl.plain.sasl.jaas.config=$module.plain.PlainLoginModule required user_alice=\"secret\";
listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=$module.scram.ScramLoginModule required;
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=$module.scram.ScramLoginModule required;"
	LISTENERS=SASL_SSL://127.0.0.1:$SASL_PORT,SSL://127.0.0.1:$SSL_PORT cluster "$WORK/secure" "$PORT" "$settings
ssl.keystore.type=PEM
ssl.keystore.location=$WORK/node.pem
ssl.truststore.type=PEM
ssl.truststore.location=$WORK/ca.pem
listener.name.ssl.ssl.client.auth=required
ssl.principal.mapping.rules=RULE:^CN=(.*)\$/\$1/
sasl.enabled.mechanisms=$mechanisms
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
delegation.token.secret.key=secret
super.users=User:ANONYMOUS$passwords$provider" >"$WORK/secure.log" 2>&1 &
	BROKER=$!
	for name in $PORT $SASL_PORT $SSL_PORT; do
		wait_for "$name" || { cat secure.log; die "the secure broker did not start"; }
	done
	for name in by-PLAIN by-SCRAM-SHA-256 by-SCRAM-SHA-512 by-OAUTHBEARER by-certificate private; do gregor topic create $name -p 1; done
	gregor user create alice --password-file <(echo secret)
	gregor user allow alice --produce 'by-*' --consume 'by-*' --group readers
}
