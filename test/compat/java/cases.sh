# Apache Kafka's own clients and tools, in the latest version and in 2.8.

case_add java-tools kafka-tools $KAFKA_VERSION full install_java java_tools_new 400
case_add java-tools-old kafka-tools $KAFKA_OLD_VERSION full install_java_old java_tools_old 400
case_add java-perf kafka-tools $KAFKA_VERSION full install_java java_perf_new 400
case_add java-perf-old kafka-tools $KAFKA_OLD_VERSION full install_java_old java_perf_old 400
case_add java java-clients $KAFKA_VERSION quick install_java_program java_program_new 120
case_add java-old java-clients $KAFKA_OLD_VERSION full install_java_program_old java_program_old 120
case_add java-secure kafka-tools $KAFKA_VERSION full install_java java_secure_new 600
case_add java-users kafka-tools $KAFKA_VERSION full install_java java_users_new 200
case_add java-users-old kafka-tools $KAFKA_OLD_VERSION full install_java_old java_users_old 200
case_add java-telemetry kafka-tools $KAFKA_VERSION quick install_java java_telemetry 200
case_add java-oauth kafka-tools $KAFKA_VERSION full install_java java_oauth 300
case_add java-tokens kafka-tools $KAFKA_VERSION full install_java java_tokens 300
case_add java-secure-old kafka-tools $KAFKA_OLD_VERSION full install_java_secure_old java_secure_old 600

install_java_program() { install_java; java_compile $KAFKA_VERSION "$COMPAT"/java/*.java; }
install_java_program_old() { install_java_old; java_compile $KAFKA_OLD_VERSION "$COMPAT/java/Scenario.java"; }
java_compile() { # VERSION SOURCE…
	rm -rf "$CACHE/java-program-$1"
	javac -nowarn -d "$CACHE/java-program-$1" -cp "$CACHE/java/$1/*" "${@:2}"
}
java_program() { java -Xmx512m $(java_logging) -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$CACHE/java-program-$java_version:$CACHE/java/$java_version/*" Scenario "$BOOTSTRAP"; }
java_program_new() { java_new; java_program; }
java_program_old() { java_old; java_program; }

java_new() { java_version=$KAFKA_VERSION; }
java_old() { java_version=$KAFKA_OLD_VERSION; }

# tool CLASS ARGUMENT… runs one of Kafka's tools. java_tool adds the package, which depends on the version.
tool() { (tool_exec "$@"); }

# tool_exec does the same, but replaces the shell. For a tool in the background, $! is then the process id of the tool.
tool_exec() {
	local class=$1
	shift
	exec java -Xmx512m -XX:TieredStopAtLevel=1 $(java_logging) -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$CACHE/java/$java_version/*" "$(java_tool "$class")" "$@"
}

java_logging() { [ "$java_version" != $KAFKA_OLD_VERSION ] || echo "-Dlog4j.configuration=file:$COMPAT/java/log4j.properties"; }

java_tool() {
	case $java_version.$1 in
	$KAFKA_VERSION.ConfigCommand) echo kafka.admin.ConfigCommand ;;
	$KAFKA_VERSION.ConsoleConsumer) echo org.apache.kafka.tools.consumer.ConsoleConsumer ;;
	$KAFKA_VERSION.ConsumerGroupCommand) echo org.apache.kafka.tools.consumer.group.ConsumerGroupCommand ;;
	$KAFKA_VERSION.ConsoleShareConsumer) echo org.apache.kafka.tools.consumer.ConsoleShareConsumer ;;
	$KAFKA_VERSION.ShareGroupCommand) echo org.apache.kafka.tools.consumer.group.ShareGroupCommand ;;
	$KAFKA_VERSION.StreamsGroupCommand) echo org.apache.kafka.tools.streams.StreamsGroupCommand ;;
	$KAFKA_VERSION.ReassignPartitionsCommand) echo org.apache.kafka.tools.reassign.ReassignPartitionsCommand ;;
	$KAFKA_VERSION.* | *.ProducerPerformance | *.Verifiable*) echo "org.apache.kafka.tools.$1" ;;
	*Command) echo "kafka.admin.$1" ;;
	*) echo "kafka.tools.$1" ;;
	esac
}

java_tools_new() { java_new; java_tools; java_tools_only_new; }
java_tools_old() { java_old; java_tools; }
java_perf_new() { java_new; java_perf; }
java_perf_old() { java_old; java_perf; }
java_secure_new() { java_new; java_secure; }
# Kafka 2.8's SASL calls Subject.getSubject, which fails from Java 24 on.
install_java_secure_old() { install_java_old; once jdk-17 micromamba create -y -q -c conda-forge openjdk=17 -p; }
java_secure_old() { java_old; PATH=$CACHE/jdk-17/bin:$PATH; java_secure; }

java_users_new() { java_new; java_users; }
java_users_old() { java_old; java_users; }

java_users() {
	local b="--bootstrap-server $BOOTSTRAP --entity-type users" out
	step "kafka-configs: create users"
	tool ConfigCommand $b --alter --entity-name alice --add-config 'SCRAM-SHA-256=[password=secret]'
	tool ConfigCommand $b --alter --entity-name bob --add-config 'SCRAM-SHA-512=[iterations=8192,password=secret]'

	step "kafka-configs: describe users"
	out=$(tool ConfigCommand $b --describe)
	has "$out" "'alice' are SCRAM-SHA-256=iterations=4096"
	has "$out" "'bob' are SCRAM-SHA-512=iterations=8192"
	hasnt "$out" 'Quota'
	out=$(tool ConfigCommand $b --describe --entity-name bob)
	has "$out" "'bob' are SCRAM-SHA-512=iterations=8192"
	hasnt "$out" 'alice'

	step "kafka-configs: change and delete passwords"
	tool ConfigCommand $b --alter --entity-name bob --add-config 'SCRAM-SHA-512=[iterations=4096,password=other]'
	has "$(tool ConfigCommand $b --describe --entity-name bob)" 'SCRAM-SHA-512=iterations=4096'
	tool ConfigCommand $b --alter --entity-name bob --delete-config SCRAM-SHA-512
	hasnt "$(tool ConfigCommand $b --describe)" 'bob'
	out=$(tool ConfigCommand $b --alter --entity-name bob --delete-config SCRAM-SHA-512 2>&1 || true)
	has "$out" 'ResourceNotFound'

	step "kafka-configs: set, describe and delete quotas"
	tool ConfigCommand $b --alter --entity-name alice --add-config producer_byte_rate=1000,request_percentage=12.5
	tool ConfigCommand $b --alter --entity-default --entity-type clients --entity-name app --add-config consumer_byte_rate=2000
	has "$(tool ConfigCommand $b --describe --entity-name alice)" 'producer_byte_rate=1000.0'
	has "$(tool ConfigCommand $b --describe --entity-default --entity-type clients --entity-name app)" 'consumer_byte_rate=2000.0'
	tool ConfigCommand $b --alter --entity-name alice --delete-config producer_byte_rate,request_percentage
	hasnt "$(tool ConfigCommand $b --describe --entity-name alice)" 'Quota'
}

java_telemetry() {
	[ "$AGAINST" = gregor ] || skip "Kafka needs a plugin to export client metrics"
	java_new
	http_node # a node without an HTTP port accepts no client metrics
	local b="--bootstrap-server $BOOTSTRAP" out

	step "kafka-client-metrics"
	tool ClientMetricsCommand $b --alter --name producers --metrics org.apache.kafka.producer. --interval 500 --match client_id=pusher
	is "$(tool ClientMetricsCommand $b --list)" producers
	out=$(tool ClientMetricsCommand $b --describe --name producers)
	has "$out" 'interval.ms=500'
	has "$out" 'match=client_id=pusher'

	step "a producer's metrics appear in /metrics"
	tool_exec ProducerPerformance --topic pushed --num-records 10000 --record-size 10 --throughput 50 \
		--producer-props "bootstrap.servers=$BOOTSTRAP" client.id=pusher >/dev/null &
	local producer=$!
	until_true 60 exports '^gregor_client_metric.*client_id="pusher".*name="org.apache.kafka.producer.record.send.total"\} [1-9]'
	kill $producer

	tool ClientMetricsCommand $b --delete --name producers
	hasnt "$(tool ClientMetricsCommand $b --list)" producers
}
exports() { curl -s "$HTTP/metrics" | grep -E "$1"; }

java_secure() {
	secure SaslAuthenticationException 'SSL handshake failed' TopicAuthorizationException java_client
	local b="--bootstrap-server $BOOTSTRAP" out

	step "kafka-configs: users"
	tool ConfigCommand $b --alter --entity-type users --entity-name bob --add-config 'SCRAM-SHA-512=[iterations=8192,password=secret]'

	step "kafka-acls"
	tool AclCommand $b --add --allow-principal User:bob --producer --topic private
	tool AclCommand $b --add --allow-principal User:bob --consumer --topic private --group readers
	out=$(tool AclCommand $b --list --topic private)
	has "$out" 'principal=User:bob, host=\*, operation=WRITE, permissionType=ALLOW'
	has "$out" 'principal=User:bob, host=\*, operation=READ, permissionType=ALLOW'
	is "$(password SCRAM-SHA-512 bob secret java_client private)" "$(seq 5)"
	tool AclCommand $b --remove --force --allow-principal User:bob --producer --topic private
	hasnt "$(tool AclCommand $b --list --topic private)" 'operation=WRITE'
	has "$(password SCRAM-SHA-512 bob secret java_client private 2>&1 || true)" AuthorizationException

	step "kafka-configs: delete a user's password"
	tool ConfigCommand $b --alter --entity-type users --entity-name bob --delete-config SCRAM-SHA-512
	has "$(password SCRAM-SHA-512 bob secret java_client private 2>&1 || true)" SaslAuthenticationException
}

java_tokens() {
	java_new
	secure_start
	local b="--bootstrap-server 127.0.0.1:$SASL_PORT --command-config alice.properties" out id hmac
	has "$(password SCRAM-SHA-512 alice secret java_client by-PLAIN)" '^5$' # writes client.properties
	cp client.properties alice.properties
	step "kafka-delegation-tokens --create"
	out=$(tool DelegationTokenCommand $b --create --max-life-time-period -1 --renewer-principal User:bob | tail -n 1)
	has "$out" 'User:alice.*User:bob'
	read -r id hmac _ <<<"$out"
	is "$(TOKEN=true password SCRAM-SHA-512 "$id" "$hmac" java_client by-certificate)" "$(seq 5)"
	has "$(TOKEN=true password SCRAM-SHA-512 "$id" wrong java_client by-certificate 2>&1 || true)" SaslAuthenticationException
	step "kafka-delegation-tokens --renew, --describe and --expire"
	has "$(tool DelegationTokenCommand $b --renew --renew-time-period -1 --hmac "$hmac")" 'Completed renew'
	has "$(tool DelegationTokenCommand $b --describe --owner-principal User:alice)" "$id"
	has "$(tool DelegationTokenCommand $b --expire --expiry-time-period -1 --hmac "$hmac")" 'Completed expire'
	hasnt "$(tool DelegationTokenCommand $b --describe)" "$id"
	has "$(TOKEN=true password SCRAM-SHA-512 "$id" "$hmac" java_client by-certificate 2>&1 || true)" SaslAuthenticationException
}

java_oauth() {
	java_new
	oauth SaslAuthenticationException 'KafkaException.*|LoginException|IOException' java_client
	step "log in with a token from a file"
	curl -fsS --noproxy '*' -u alice:secret -d '' "$ISSUER/token" |
		python3 -c 'import json, sys; print(json.load(sys.stdin)["access_token"], end="")' >token
	from_file() { KAFKA_SASL_OAUTHBEARER_TOKEN_ENDPOINT_URL=file://$PWD/token "$@"; }
	is "$(bearer nobody wrong from_file java_client by-SCRAM-SHA-256)" "$(seq 5)"
	step "reauthenticate while producing"
	bearer alice secret java_client by-PLAIN >/dev/null # writes client.properties
	local out
	out=$(tool ProducerPerformance --topic by-PLAIN --num-records 900 --record-size 10 --throughput 100 --print-metrics \
		--producer-props "bootstrap.servers=127.0.0.1:$SASL_PORT" --producer.config client.properties)
	has "$out" '^900 records sent'
	has "$out" 'successful-reauthentication-total:.* : [1-9]'
	has "$out" 'failed-reauthentication-total:.* : 0'
}

# java_client uses the console tools as the client for test/compat/secure.sh.
java_client() { # TOPIC
	local b="--bootstrap-server $KAFKA_BOOTSTRAP_SERVERS --topic $1" module=scram.Scram
	local produce=--command-config consume=--command-config
	[ "$java_version" != "$KAFKA_OLD_VERSION" ] || produce=--producer.config consume=--consumer.config
	[ "${KAFKA_SASL_MECHANISM:-}" != PLAIN ] || module=plain.Plain
	cat >client.properties <<-END
		security.protocol=$KAFKA_SECURITY_PROTOCOL
		ssl.truststore.type=PEM
		ssl.truststore.location=$KAFKA_SSL_CA_LOCATION
	END
	if [ "$KAFKA_SECURITY_PROTOCOL" = SSL ] && [ "$java_version" = "$KAFKA_OLD_VERSION" ]; then
		# This version cannot read a PEM file that contains an unencrypted key.
		openssl pkcs12 -export -in "$KAFKA_SSL_CERTIFICATE_LOCATION" -passout pass:secret -out client.p12
		printf '%s\n' ssl.keystore.type=PKCS12 ssl.keystore.location=client.p12 ssl.keystore.password=secret
	elif [ "$KAFKA_SECURITY_PROTOCOL" = SSL ]; then
		printf '%s\n' ssl.keystore.type=PEM "ssl.keystore.location=$KAFKA_SSL_CERTIFICATE_LOCATION"
	elif [ "$KAFKA_SASL_MECHANISM" = OAUTHBEARER ]; then
		export JAVA_TOOL_OPTIONS=-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=$KAFKA_SASL_OAUTHBEARER_TOKEN_ENDPOINT_URL
		cat <<-END
			sasl.mechanism=OAUTHBEARER
			sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;
			sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler
			sasl.oauthbearer.token.endpoint.url=$KAFKA_SASL_OAUTHBEARER_TOKEN_ENDPOINT_URL
			sasl.oauthbearer.client.credentials.client.id=$KAFKA_SASL_OAUTHBEARER_CLIENT_ID
			sasl.oauthbearer.client.credentials.client.secret=$KAFKA_SASL_OAUTHBEARER_CLIENT_SECRET
		END
	else
		echo "sasl.mechanism=$KAFKA_SASL_MECHANISM"
		echo "sasl.jaas.config=org.apache.kafka.common.security.${module}LoginModule required username=\"$KAFKA_SASL_USERNAME\" password=\"$KAFKA_SASL_PASSWORD\"${TOKEN:+ tokenauth=\"true\"};"
	fi >>client.properties
	seq 5 | tool ConsoleProducer $b $produce client.properties 2>&1 | tee produced | grep -v '^>*$' >&2 || true
	! grep -q Exception produced || return 1
	tool ConsoleConsumer $b $consume client.properties --group readers --from-beginning --max-messages 5 2>consumed || { cat consumed; return 1; }
}

java_tools() {
	local b="--bootstrap-server $BOOTSTRAP" out newest= print=--property
	[ "$java_version" = "$KAFKA_OLD_VERSION" ] || newest=yes
	[ -z "$newest" ] || print=--formatter-property

	step "kafka-broker-api-versions"
	has "$(tool BrokerApiVersionsCommand $b)" 'Fetch\(1\)'

	step "kafka-topics"
	tool TopicCommand $b --create --topic orders --partitions 3 --replication-factor 1 --config retention.ms=3600000
	out=$(tool TopicCommand $b --create --topic orders --partitions 3 --replication-factor 1 2>&1 || true)
	has "$out" 'already exists'
	out=$(tool TopicCommand $b --create --topic 'bad name' --partitions 1 --replication-factor 1 2>&1 || true)
	has "$out" 'illegal|one or more characters'
	out=$(tool TopicCommand $b --create --topic wide --partitions 1 --replication-factor 3 2>&1 || true)
	has "$out" '[Rr]eplication factor'
	has "$(tool TopicCommand $b --list)" '^orders$'
	out=$(tool TopicCommand $b --describe --topic orders)
	has "$out" 'Topic: orders.*PartitionCount: 3.*ReplicationFactor: 1.*Configs: .*retention.ms=3600000'
	has "$out" 'Partition: 2.*Leader: 0.*Replicas: 0.*Isr: 0'
	tool TopicCommand $b --alter --topic orders --partitions 4
	has "$(tool TopicCommand $b --describe --topic orders)" 'PartitionCount: 4'
	is "$(tool TopicCommand $b --describe --under-replicated-partitions)" ""
	is "$(tool TopicCommand $b --describe --unavailable-partitions)" ""
	has "$(tool TopicCommand $b --describe --topics-with-overrides)" 'Topic: orders'

	step "kafka-configs: a topic"
	tool ConfigCommand $b --alter --entity-type topics --entity-name orders --add-config max.message.bytes=2000000,cleanup.policy=[compact,delete]
	out=$(tool ConfigCommand $b --describe --entity-type topics --entity-name orders)
	has "$out" 'max.message.bytes=2000000.*TOPIC_CONFIG|DYNAMIC_TOPIC_CONFIG:max.message.bytes=2000000'
	has "$out" 'cleanup.policy=compact,delete'
	has "$out" 'retention.ms=3600000'
	tool ConfigCommand $b --alter --entity-type topics --entity-name orders --delete-config max.message.bytes,cleanup.policy
	out=$(tool ConfigCommand $b --describe --entity-type topics --entity-name orders)
	hasnt "$out" 'max.message.bytes'
	has "$out" 'retention.ms=3600000'
	out=$(tool ConfigCommand $b --describe --all --entity-type topics --entity-name orders)
	has "$out" 'segment.bytes=1073741824 sensitive=false synonyms=\{DEFAULT_CONFIG:log.segment.bytes=1073741824\}'
	out=$(tool ConfigCommand $b --alter --entity-type topics --entity-name orders --add-config no.such.key=1 2>&1 || true)
	has "$out" '[Uu]nknown (topic )?config'
	out=$(tool ConfigCommand $b --alter --entity-type topics --entity-name orders --add-config retention.ms=soon 2>&1 || true)
	has "$out" 'InvalidConfiguration'

	step "kafka-configs: the broker"
	has "$(tool ConfigCommand $b --describe --all --entity-type brokers --entity-name 0)" 'log.retention.hours|log.segment.bytes'
	tool ConfigCommand $b --alter --entity-type brokers --entity-default --add-config log.retention.ms=7200000
	has "$(tool ConfigCommand $b --describe --entity-type brokers --entity-default)" 'log.retention.ms=7200000'
	tool ConfigCommand $b --alter --entity-type brokers --entity-default --delete-config log.retention.ms
	hasnt "$(tool ConfigCommand $b --describe --entity-type brokers --entity-default)" 'log.retention.ms'

	step "kafka-console-producer and -consumer"
	tool TopicCommand $b --create --topic lines --partitions 1 --replication-factor 1
	text text 2000000
	local codec
	for codec in $(quick zstd "none gzip snappy lz4 zstd"); do
		tool ConsoleProducer $b --topic lines --compression-codec $codec <text 2>&1 | grep -v '^>*$' || true
	done
	local codecs=$(quick 1 5) n
	n=$(wc -l <text)
	tool ConsoleConsumer $b --topic lines --from-beginning --max-messages $((n * codecs)) --timeout-ms 30000 >back 2>err || { cat err; die "only $(wc -l <back) lines came back"; }
	for _ in $(seq "$codecs"); do cat text; done >want
	same want back
	printf 'k1\tv1\nk2\tv2\n' | tool ConsoleProducer $b --topic orders --property parse.key=true >/dev/null
	is "$(tool ConsoleConsumer $b --topic orders --from-beginning --max-messages 2 --timeout-ms 20000 $print print.key=true 2>/dev/null | sort | paste -sd' ')" "k1	v1 k2	v2"
	is "$(tool ConsoleConsumer $b --topic lines --partition 0 --offset 5 --max-messages 1 --timeout-ms 20000 2>/dev/null)" "$(sed -n 6p text)"

	step "kafka-get-offsets"
	local list=--broker-list
	[ -z "$newest" ] || list=--bootstrap-server
	is "$(tool GetOffsetShell $list "$BOOTSTRAP" --topic lines)" "lines:0:$((n * codecs))"
	is "$(tool GetOffsetShell $list "$BOOTSTRAP" --topic lines --time -2)" "lines:0:0"
	is "$(tool GetOffsetShell $list "$BOOTSTRAP" --topic lines --time 1000)" "lines:0:0"

	step "kafka-consumer-groups"
	tool ConsoleConsumer $b --topic lines --group readers --from-beginning --max-messages 100 --timeout-ms 20000 >/dev/null 2>&1
	has "$(tool ConsumerGroupCommand $b --list)" '^readers$'
	has "$(tool ConsumerGroupCommand $b --list --state)" 'readers +(Classic +)?Empty'
	out=$(tool ConsumerGroupCommand $b --describe --group readers)
	has "$out" "^ *readers +lines +0 +(-1 +|- +)?100 +$((n * codecs)) +$((n * codecs - 100)) +- "
	has "$(tool ConsumerGroupCommand $b --describe --group readers --state)" 'readers .*Empty +0'
	out=$(tool ConsumerGroupCommand $b --reset-offsets --group readers --topic lines --to-offset 7 --execute)
	has "$out" 'readers +lines +0 +7'
	out=$(tool ConsumerGroupCommand $b --reset-offsets --group readers --topic lines --to-datetime 2020-01-01T00:00:00.000 --dry-run)
	has "$out" 'readers +lines +0 +0'
	is "$(tool ConsoleConsumer $b --topic lines --group readers --max-messages 1 --timeout-ms 20000 2>/dev/null)" "$(sed -n 8p text)"
	# Start a consumer that keeps running, to test how its membership is reported.
	tool_exec ConsoleConsumer $b --topic lines --group stays >/dev/null 2>&1 &
	local consumer=$!
	for _ in $(seq 20); do
		out=$(tool ConsumerGroupCommand $b --describe --group stays --members --verbose 2>&1)
		! grep -q 'lines' <<<"$out" || break
	done
	has "$out" 'stays +(console-)?consumer-.* /127.0.0.1 .*(lines\(0\)|lines:0)'
	has "$(tool ConsumerGroupCommand $b --describe --group stays --state)" 'stays .*range +Stable +1'
	out=$(tool ConsumerGroupCommand $b --delete --group stays 2>&1 || true)
	has "$out" 'not empty|NonEmpty|GroupNotEmpty'
	kill $consumer
	wait $consumer || true
	out=$(tool ConsumerGroupCommand $b --delete-offsets --group readers --topic lines)
	has "$out" 'lines +0 +Successful'
	has "$(tool ConsumerGroupCommand $b --delete --group readers)" 'successful'
	hasnt "$(tool ConsumerGroupCommand $b --list)" '^readers$'

	step "kafka-delete-records"
	echo '{"version":1,"partitions":[{"topic":"lines","partition":0,"offset":50}]}' >delete.json
	has "$(tool DeleteRecordsCommand $b --offset-json-file delete.json)" 'low_watermark: 50'
	is "$(tool GetOffsetShell $list "$BOOTSTRAP" --topic lines --time -2)" "lines:0:50"
	is "$(tool ConsoleConsumer $b --topic lines --from-beginning --max-messages 1 --timeout-ms 20000 2>/dev/null)" "$(sed -n 51p text)"

	step "kafka-log-dirs"
	out=$(tool LogDirsCommand $b --describe --topic-list lines)
	has "$out" '"partition":"lines-0","size":[1-9][0-9]*,"offsetLag":0,"isFuture":false'

	step "kafka-dump-log"
	out=$(tool DumpLogSegments --files "$LOG_DIR/lines-0/00000000000000000000.log" --deep-iteration --print-data-log)
	has "$out" 'baseOffset: 0 '
	is "$(grep -c '| offset: ' <<<"$out")" $((n * codecs)) "records in the dump"
	hasnt "$out" 'isvalid: false'
	# The active segment's indexes are incomplete on disk, so check a closed segment instead.
	tool TopicCommand $b --create --topic rolled --partitions 1 --replication-factor 1 --config segment.bytes=1048576
	tool ConsoleProducer $b --topic rolled <text >/dev/null
	tool ConsoleProducer $b --topic rolled <text >/dev/null
	local file
	for file in index timeindex; do
		[ -s "$LOG_DIR/rolled-0/00000000000000000000.$file" ] || die "the closed segment has no $file"
		out=$(tool DumpLogSegments --files "$LOG_DIR/rolled-0/00000000000000000000.$file" --index-sanity-check 2>&1)
		has "$out" 'passed sanity check'
		out=$(tool DumpLogSegments --files "$LOG_DIR/rolled-0/00000000000000000000.$file" --verify-index-only 2>&1)
		hasnt "$out" '[Mm]ismatches|not found|Exception'
	done
	# Kafka 2.8's tools cannot read Kafka 4's offsets topic.
	if [ "$AGAINST$newest" != kafka ]; then
		out=$(tool DumpLogSegments --files "$(ls "$LOG_DIR"/__consumer_offsets-*/*.log | paste -sd,)" --offsets-decoder 2>&1)
		hasnt "$out" 'Exception'
		has "$out" 'offset_commit::group=readers|"group":"readers"'
		has "$out" 'group_metadata::group=stays|"group":"stays"'
	fi

	step "kafka-topics --delete"
	tool TopicCommand $b --delete --topic lines
	hasnt "$(tool TopicCommand $b --list)" '^lines$'
	out=$(tool TopicCommand $b --delete --topic lines 2>&1 || true)
	has "$out" 'does not exist'
}

java_tools_only_new() {
	local b="--bootstrap-server $BOOTSTRAP" out
	step "kafka-groups, kafka-metadata-quorum, kafka-features, kafka-cluster, kafka-leader-election, kafka-reassign-partitions, kafka-transactions"
	has "$(tool GroupsCommand $b --list)" 'stays +Classic +consumer'
	has "$(tool MetadataQuorumCommand $b describe --status)" 'LeaderId: +0'
	has "$(tool MetadataQuorumCommand $b describe --replication)" '^0 .*Leader'
	has "$(tool FeatureCommand $b describe)" 'Feature: metadata.version'
	has "$(tool ClusterTool cluster-id $b)" 'Cluster ID: .{22}$'
	has "$(tool ClusterTool list-endpoints $b)" '^0 +127.0.0.1'
	out=$(tool LeaderElectionCommand $b --election-type preferred --all-topic-partitions 2>&1)
	hasnt "$out" 'Exception|[Ee]rror'
	is "$(tool ReassignPartitionsCommand $b --list)" "No partition reassignments found."
	printf 'once\n' | tool ConsoleProducer $b --topic orders --producer-property enable.idempotence=true >/dev/null
	has "$(tool TransactionsCommand $b describe-producers --topic orders --partition 0)" 'ProducerId'
	has "$(tool ConfigCommand $b --describe --entity-type topics)" 'orders'
}

java_perf() {
	local b="--bootstrap-server $BOOTSTRAP" out records
	records=$(quick 100000 1000000)
	tool TopicCommand $b --create --topic perf --partitions 6 --replication-factor 1

	step "ProducerPerformance and ConsumerPerformance"
	local one
	for one in acks=all acks=1 "acks=all compression.type=lz4"; do
		out=$(tool ProducerPerformance --topic perf --num-records $records --record-size 100 --throughput -1 \
			--producer-props bootstrap.servers=$BOOTSTRAP $one 2>&1)
		has "$out" "^$records records sent"
	done
	local list=--broker-list
	[ "$java_version" = "$KAFKA_OLD_VERSION" ] || list=--bootstrap-server
	out=$(tool ConsumerPerformance $b --topic perf --messages $((3 * records)) --timeout 60000 2>&1)
	is "$(tail -n 1 <<<"$out" | cut -d, -f5 | tr -d ' ')" $((3 * records)) "records that ConsumerPerformance read"
	is "$(tool GetOffsetShell $list "$BOOTSTRAP" --topic perf | awk -F: '{ n += $3 } END { print n }')" $((3 * records))

	step "VerifiableProducer and VerifiableConsumer"
	tool TopicCommand $b --create --topic verified --partitions 3 --replication-factor 1
	tool VerifiableProducer $b --topic verified --max-messages $records --acks -1 >produced
	is "$(grep -c '"name":"producer_send_success"' produced)" "$records"
	has "$(tail -n 1 produced)" "\"name\":\"tool_data\".*|shutdown_complete"
	local k
	for k in 1 2; do
		tool_exec VerifiableConsumer $b --topic verified --group-id verifiers --max-messages $records --reset-policy earliest >consumed-$k &
		eval "consumer$k=$!"
	done
	local i
	for i in $(seq 120); do
		k=$(consumed)
		[ "$k" -lt "$records" ] || break
		sleep 0.5
	done
	sleep 1
	kill $consumer1 $consumer2 2>/dev/null || true
	wait $consumer1 $consumer2 || true
	is "$(consumed)" "$records" "records that the two consumers read"
	has "$(cat consumed-1)" '"name":"partitions_assigned"'
	has "$(cat consumed-2)" '"name":"partitions_assigned"'
	has "$(tool ConsumerGroupCommand $b --describe --group verifiers)" 'verifiers +verified'
	is "$(tool ConsumerGroupCommand $b --describe --group verifiers | awk '$2 == "verified" { n += $(NF-3) } END { print n + 0 }')" 0 "the lag"
}

# consumed prints how many records the two VerifiableConsumers have read in total.
consumed() {
	cat consumed-1 consumed-2 | python3 -c '
import json, sys
print(sum(e["count"] for e in map(json.loads, sys.stdin) if e["name"] == "records_consumed"))'
}

source "$COMPAT/java/cluster.sh"
source "$COMPAT/java/transactions.sh"
source "$COMPAT/java/shares.sh"
