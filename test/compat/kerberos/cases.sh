# Logins with Kerberos, against MIT's KDC on loopback.

case_add kerberos mit-krb5 - quick install_kerberos kerberos_clients 500
case_add kerberos-link mit-krb5 - quick install_kerberos kerberos_link 300

install_kerberos() {
	apt_need krb5kdc krb5-kdc
	apt_need kadmin.local krb5-admin-server
	apt_need kinit krb5-user
	dpkg -s libsasl2-modules-gssapi-mit >/dev/null 2>&1 || apt_need "Cyrus's GSSAPI module" libsasl2-modules-gssapi-mit
	install_java
	install_kcat
	install_franz_go
	install_sarama
	install_gregor
}

KERBEROS_MODULE="com.sun.security.auth.module.Krb5LoginModule required"

# kdc_start creates the principals alice and kafka/localhost, their keytabs, and a ticket cache for alice.
kdc_start() {
	local address
	address=127.0.0.1:$(free_port)
	export KRB5_CONFIG=$WORK/krb5.conf KRB5_KDC_PROFILE=$WORK/krb5.conf KRB5CCNAME=FILE:$WORK/tickets
	export JDK_JAVA_OPTIONS=-Djava.security.krb5.conf=$KRB5_CONFIG
	cat >krb5.conf <<-END
		[libdefaults]
		default_realm = EXAMPLE.ORG
		dns_lookup_kdc = false
		dns_canonicalize_hostname = false
		qualify_shortname = ""
		rdns = false
		[kdcdefaults]
		kdc_listen = $address
		kdc_tcp_listen = $address
		[realms]
		EXAMPLE.ORG = {
		kdc = $address
		database_name = $WORK/principals
		key_stash_file = $WORK/stash
		}
	END
	kdb5_util create -s -P master
	kadmin.local addprinc -randkey +requires_preauth alice
	kadmin.local addprinc -randkey kafka/localhost
	kadmin.local ktadd -k alice.keytab alice
	kadmin.local ktadd -k kafka.keytab kafka/localhost
	krb5kdc -n &
	until_true 30 kinit -k -t alice.keytab alice
	SERVICE_LOGIN="$KERBEROS_MODULE useKeyTab=true storeKey=true keyTab=\"$WORK/kafka.keytab\" principal=\"kafka/localhost@EXAMPLE.ORG\";"
}

# ticket_properties PROTOCOL OPTIONS prints a Java client's settings.
ticket_properties() {
	printf '%s\n' "security.protocol=$1" sasl.kerberos.service.name=kafka "sasl.jaas.config=$KERBEROS_MODULE $2;"
	[ "$1" = SASL_PLAINTEXT ] || printf '%s\n' ssl.truststore.type=PEM "ssl.truststore.location=$WORK/ca.pem"
}

# ticket_node ID starts a node, whose ports are in the arrays open, plain and tls.
ticket_node() {
	local listeners=PLAINTEXT://localhost:${open[$1]},SASL_PLAINTEXT://localhost:${plain[$1]},SASL_SSL://localhost:${tls[$1]}
	"${BIN:-$ROOT/bin/gregor}" start --data-dir "node-$1" --http off --config server.properties --create-cluster --join "$BOOTSTRAPS" \
		--listen "${listeners//localhost/127.0.0.1}" --advertise "$listeners" 2>>"node-$1.log" &
	nodes[$1]=$!
}

kcat_with_ticket() {
	KAFKA_SASL_KERBEROS_MIN_TIME_BEFORE_RELOGIN=0 kcat_client "$1"
}

java_with_ticket() {
	local flags=(--bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic "$1" --command-config keytab.properties)
	seq 5 | tool ConsoleProducer "${flags[@]}" >/dev/null
	tool ConsoleConsumer "${flags[@]}" --group readers --from-beginning --max-messages 5 --timeout-ms 60000
}

gregor_with_ticket() {
	seq 5 | gregor produce "$1" -b "$KAFKA_BOOTSTRAP_SERVERS" --command-config keytab.properties >/dev/null
	gregor consume "$1" --from-beginning --exit-at-end -b "$KAFKA_BOOTSTRAP_SERVERS" --command-config cache.properties
}

# all_with_tickets ROUND runs each client with and without TLS.
all_with_tickets() {
	local listener program topic
	for listener in "SASL_PLAINTEXT:${plain[0]}" "SASL_SSL:${tls[1]}"; do
		ticket_properties "${listener%:*}" 'useKeyTab=true keyTab="alice.keytab" principal="alice"' >keytab.properties
		ticket_properties "${listener%:*}" useTicketCache=true >cache.properties
		for program in {gregor,kcat,java}_with_ticket "$CACHE"/go/{franz-go,sarama}; do
			topic=by-${program##*/}-${listener%:*}-$1
			step "$topic"
			gregor topic create "$topic" -p 1
			is "$(KAFKA_BOOTSTRAP_SERVERS=localhost:${listener#*:} KAFKA_SECURITY_PROTOCOL=${listener%:*} KAFKA_SASL_MECHANISM=GSSAPI \
				KAFKA_SSL_CA_LOCATION=ca.pem "$program" "$topic")" "$(seq 5)"
		done
	done
}

kerberos_clients() {
	java_new
	kdc_start
	local id open=() plain=() tls=() nodes=() steady
	for id in 0 1 2; do open[id]=$(free_port) plain[id]=$(free_port) tls[id]=$(free_port); done
	BOOTSTRAPS=localhost:${open[0]},localhost:${open[1]},localhost:${open[2]}
	openssl req -x509 -newkey rsa:2048 -nodes -days 90 -subj /CN=node -addext subjectAltName=DNS:localhost -keyout node.pem -out ca.pem
	cat ca.pem >>node.pem
	echo "KafkaServer { $SERVICE_LOGIN };" >jaas.conf
	printf '%s\n' "$settings" sasl.enabled.mechanisms=GSSAPI sasl.kerberos.service.name=kafka connections.max.reauth.ms=10000 \
		java.security.auth.login.config=jaas.conf ssl.keystore.location=node.pem super.users=User:ANONYMOUS audit.log.max.bytes=1000000 \
		authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer >server.properties
	for id in 0 1 2; do ticket_node $id; done
	until_true 60 serving 3
	gregor user allow alice --produce 'by-*' --consume 'by-*' --group readers
	all_with_tickets first
	has "$(gregor topic create private -b "localhost:${tls[0]}" --command-config cache.properties 2>&1 || true)" '[Aa]uthoriz|may not'
	until_true 30 grep -q 'User:alice' node-?/audit.log

	step "a producer runs through a new key and a rolling restart"
	gregor topic create by-steady -p 1
	cp keytab.properties steady.properties
	until [ -e enough ]; do date +%s%N && sleep 0.1; done | tee sent |
		tool ConsoleProducer --bootstrap-server "localhost:${tls[0]}" --topic by-steady --command-config steady.properties \
			--command-property retries=1000 >/dev/null &
	steady=$!
	gregor consume by-steady --from-beginning -n 1
	kadmin.local addprinc -randkey +requires_preauth bob
	kadmin.local ktadd -e aes256-sha2:normal -k bob.keytab bob
	sed s/alice/bob/g keytab.properties >bob.properties
	has "$(gregor user whoami -b "localhost:${tls[0]}" --command-config bob.properties)" bob
	kadmin.local ktadd -k kafka.keytab kafka/localhost
	for id in 0 1 2; do until_true 30 gregor user whoami -b "localhost:${tls[id]}" --command-config keytab.properties; done
	all_with_tickets rotated # the cache still has a ticket for the old key
	for id in 0 1 2; do
		kill "${nodes[id]}"
		wait "${nodes[id]}"
		ticket_node $id
		until_true 90 gregor status
	done
	all_with_tickets restarted
	touch enough
	wait $steady
	gregor consume by-steady --from-beginning --exit-at-end >back
	same sent back
}

kerberos_link() {
	kdc_start
	local old controller jars="$CACHE/java/$KAFKA_VERSION/*"
	old=localhost:$(free_port) controller=localhost:$(free_port)
	printf '%s\n' node.id=1 process.roles=broker,controller "listeners=SASL_PLAINTEXT://$old,CONTROLLER://$controller" \
		listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT controller.listener.names=CONTROLLER \
		"controller.quorum.voters=1@$controller" security.inter.broker.protocol=SASL_PLAINTEXT "log.dirs=$WORK/kafka" \
		offsets.topic.replication.factor=1 sasl.kerberos.service.name=kafka \
		"listener.name.sasl_plaintext.gssapi.sasl.jaas.config=$SERVICE_LOGIN" >kafka.properties
	java -cp "$jars" kafka.tools.StorageTool format -t AAAAAAAAQACAAAAAAAAAAA -c kafka.properties
	java -Xmx512m -XX:TieredStopAtLevel=1 -cp "$jars" kafka.Kafka kafka.properties >kafka.log 2>&1 &
	http_node
	ticket_properties SASL_PLAINTEXT useTicketCache=true >cache.properties
	ticket_properties SASL_PLAINTEXT "useKeyTab=true keyTab=\"$WORK/alice.keytab\" principal=\"alice\"" >outside.properties
	sed 's|/alice.keytab|/files&|' outside.properties >keytab.properties
	cp alice.keytab files
	until_true 120 gregor topic create orders -p 1 --if-not-exists -b "$old" --command-config cache.properties
	seq 1000 | gregor produce orders -b "$old" --command-config keytab.properties

	step "a link uses only its own files"
	has "$(gregor link create old --from "$old" --source-config cache.properties 2>&1 || true)" 'own ticket cache'
	has "$(gregor link create old --from "$old" --source-config outside.properties 2>&1 || true)" 'may only use files in'
	gregor link create old --from "$old" --source-config keytab.properties
	until_true 60 gregor link promote old
	has_orders orders

	step "so does the mirror"
	has "$(mirror_with outside.properties 2>&1 || true)" 'may only use files in'
	mirror_with keytab.properties
	until_true 60 has_orders source.orders
	kill $(jobs -p)
	wait
}

has_orders() { [ "$(gregor consume "$1" --from-beginning --exit-at-end)" = "$(seq 1000)" ]; }

mirror_with() {
	local login
	mapfile -t login <"$1"
	gregor connector create --connect "$HTTP/connect" name=mirror connector.class=MirrorSourceConnector topics=orders \
		"source.cluster.bootstrap.servers=$old" "${login[@]/#/source.cluster.}"
}
