# Tests transactions and the consumer protocol (KIP-848) with the latest Java clients and tools.

case_add java-copier java-clients $KAFKA_VERSION quick install_java_program java_copier 300
case_add java-copier-cluster java-clients $KAFKA_VERSION full install_java_copier_cluster java_copier_cluster 300
case_add java-consumer-protocol java-clients $KAFKA_VERSION quick install_java_program java_consumer_protocol 120
case_add java-transactions kafka-tools $KAFKA_VERSION full install_java_transactions java_transactions 240
# Without verification, a client can write records in a transaction that the coordinator does not know about.
case_settings java-transactions transaction.partition.verification.enable=false
# Heartbeats every 0.3 seconds make rebalances short.
case_settings java-consumer-protocol group.consumer.min.heartbeat.interval.ms=300 group.consumer.heartbeat.interval.ms=300
case_nodes java-copier-cluster 3
# The coordinator removes a killed member after six seconds.
copier_settings=(group.consumer.min.heartbeat.interval.ms=300 group.consumer.heartbeat.interval.ms=300 \
	group.consumer.min.session.timeout.ms=3000 group.consumer.session.timeout.ms=6000)
case_settings java-copier "${copier_settings[@]}"
case_settings java-copier-cluster "${copier_settings[@]}"

install_java_copier_cluster() { install_java_program; install_gregor; }
install_java_transactions() { install_java_program; install_franz_go; }

java_class() { java -Xmx512m -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$CACHE/java-program-$KAFKA_VERSION:$CACHE/java/$KAFKA_VERSION/*" "$@"; }

java_consumer_protocol() { java_class ConsumerProtocolScenario "$BOOTSTRAP"; }

# java_copier copies records with both group protocols, and while transaction.version changes.
java_copier() {
	java_new
	local records feature="FeatureCommand --bootstrap-server $BOOTSTRAP" level
	records=$(quick 10000 20000)
	has "$(tool $feature describe)" 'transaction.version.*FinalizedVersionLevel: 2'
	if [ -z "$QUICK" ]; then
		step "copy with classic groups"
		java_class Copier run "$BOOTSTRAP" classic classic "$records"
		step "copy with the consumer protocol"
		java_class Copier run "$BOOTSTRAP" consumer consumer "$records"
	fi
	step "copy while transaction.version changes"
	tool $feature downgrade --feature transaction.version=0
	java_class Copier run "$BOOTSTRAP" consumer versions "$records" &
	for level in 2 0 2; do
		sleep 6
		tool $feature "$([ $level = 0 ] && echo downgrade || echo upgrade)" --feature transaction.version=$level
	done
	wait $!
}

# java_copier_cluster copies records while nodes are killed.
java_copier_cluster() {
	until_true 60 serving 3
	local protocol copier
	for protocol in classic consumer; do
		step "copy with group.protocol=$protocol while nodes are killed"
		java_class Copier run "$BOOTSTRAPS" $protocol $protocol 20000 &
		copier=$!
		sleep 8
		kill_nodes
		wait $copier
	done
}

java_transactions() {
	java_new
	local b="--bootstrap-server $BOOTSTRAP" out start
	tool TopicCommand $b --create --topic open --partitions 2 --replication-factor 1
	tool TopicCommand $b --create --topic hanging --partitions 1 --replication-factor 1

	step "kafka-transactions list, describe, describe-producers"
	java_class OpenTransaction "$BOOTSTRAP" open-1 open >producer 2>&1 &
	local producer=$!
	until_true 20 grep -q '^open$' producer
	has "$(tool TransactionsCommand $b list)" '^open-1\s+0\s+[0-9]+\s+Ongoing'
	has "$(tool TransactionsCommand $b list --transactional-id-pattern 'open.*')" '^open-1'
	hasnt "$(tool TransactionsCommand $b list --transactional-id-pattern 'closed.*')" '^open-1'
	hasnt "$(tool TransactionsCommand $b list --duration-filter 3600000)" '^open-1'
	has "$(tool TransactionsCommand $b describe --transactional-id open-1)" '^0\s+open-1\s+[0-9]+\s+0\s+Ongoing\s+60000\s.*open-0'
	out=$(tool TransactionsCommand $b describe --transactional-id unknown 2>&1 || true)
	has "$out" 'could not be found'
	has "$(tool TransactionsCommand $b describe-producers --topic open --partition 0)" '^[0-9]+\s+0\s+(-1\s+)?0\s.*\s0\s*$'

	step "kafka-transactions find-hanging, abort"
	# The topics "open" and "hanging" each contain an open transaction. The coordinator does not know about the one in
	# "hanging". The records in both are an hour old, because find-hanging ignores recent transactions.
	tool ConsoleProducer $b --topic hanging <<<"before" >/dev/null
	"$CACHE/go/franz-go" "$BOOTSTRAP" hanging
	tool ConsoleProducer $b --topic hanging <<<"after" >/dev/null
	out=$(tool TransactionsCommand $b find-hanging --broker-id 0)
	has "$out" '^hanging\s+0\s'
	hasnt "$out" '^open\s'
	is "$(committed_lines hanging)" "before" "committed records while a transaction is hanging"
	start=$(awk '$1 == "hanging" { print $6 }' <<<"$out")
	is "$start" 1 "the first offset of the hanging transaction"
	tool TransactionsCommand $b abort --topic hanging --partition 0 --start-offset "$start"
	is "$(committed_lines hanging)" "before
after" "committed records"
	hasnt "$(tool TransactionsCommand $b find-hanging --topic hanging)" '^hanging\s'

	step "kafka-transactions forceTerminateTransaction"
	tool TransactionsCommand $b forceTerminateTransaction --transactionalId open-1
	hasnt "$(tool TransactionsCommand $b list)" 'Ongoing'
	echo >go-on
	wait $producer || true
	has "$(cat producer)" 'fenced'
	is "$(committed_lines open)" "" "committed records of an aborted transaction"

	step "kafka-consumer-groups with groups of both protocols"
	tool TopicCommand $b --create --topic grouped --partitions 2 --replication-factor 1
	seq 100 | tool ConsoleProducer $b --topic grouped >/dev/null
	local protocol state type
	for protocol in classic consumer; do
		tool_exec ConsoleConsumer $b --topic grouped --group "g-$protocol" --from-beginning --command-property group.protocol=$protocol >"read-$protocol" 2>/dev/null &
		local consumer=$!
		until_true 30 lines "read-$protocol" 100
		is "$(sort -n "read-$protocol" | paste -sd,)" "$(seq 100 | paste -sd,)" "records"
		type=${protocol^}
		has "$(tool ConsumerGroupCommand $b --list --type "$protocol")" "^g-$protocol *"
		has "$(tool ConsumerGroupCommand $b --list --state stable)" "^g-$protocol +Stable"
		has "$(tool GroupsCommand $b --list)" "^g-$protocol +$type +consumer"
		has "$(tool ConsumerGroupCommand $b --describe --group "g-$protocol")" "^g-$protocol +grouped +1 .*console-consumer"
		has "$(tool ConsumerGroupCommand $b --describe --group "g-$protocol" --members --verbose)" "^g-$protocol .*grouped:0,1"
		has "$(tool ConsumerGroupCommand $b --describe --group "g-$protocol" --state --verbose)" "^g-$protocol .*(range|uniform) +Stable .*1 *$"
		out=$(tool ConsumerGroupCommand $b --reset-offsets --group "g-$protocol" --topic grouped --to-earliest --execute 2>&1 || true)
		has "$out" "inactive|current state is Stable"
		kill $consumer
		wait $consumer || true
		is "$(lag "g-$protocol")" 0 "lag"
		has "$(tool ConsumerGroupCommand $b --reset-offsets --group "g-$protocol" --topic grouped --to-earliest --execute)" "g-$protocol +grouped +1 +0"
		is "$(lag "g-$protocol")" 100 "lag after the reset"
		has "$(tool ConsumerGroupCommand $b --delete-offsets --group "g-$protocol" --topic grouped:1)" 'grouped +1 +Successful'
		has "$(tool ConsumerGroupCommand $b --delete --group "g-$protocol")" 'successful'
		hasnt "$(tool ConsumerGroupCommand $b --list)" "^g-$protocol"
	done
}

lines() { [ "$(wc -l <"$1")" -ge "$2" ]; }

# lag GROUP prints a group's lag on the "grouped" topic.
lag() { tool ConsumerGroupCommand --bootstrap-server "$BOOTSTRAP" --describe --group "$1" 2>/dev/null | awk '$2 == "grouped" { n += $(NF-3) } END { print n + 0 }'; }

# committed_lines TOPIC prints the committed records in a topic's first partition.
committed_lines() {
	tool ConsoleConsumer --bootstrap-server "$BOOTSTRAP" --topic "$1" --partition 0 --offset earliest --isolation-level read_committed --timeout-ms 5000 2>/dev/null || true
}
