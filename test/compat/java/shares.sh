# Share groups (KIP-932) with Java's share consumer and Kafka's tools.

case_add java-shares java-clients $KAFKA_VERSION full install_java_program java_shares 300
case_add java-shares-cluster java-clients $KAFKA_VERSION full install_java_program java_shares_cluster 400
case_nodes java-shares-cluster 3

java_shares() {
	java_new
	local b="--bootstrap-server $BOOTSTRAP" out
	step "KafkaShareConsumer"
	java -Xmx512m -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$CACHE/java-program-$java_version:$CACHE/java/$java_version/*" \
		ShareScenario "$BOOTSTRAP" "$AGAINST"

	step "kafka-share-groups --list and --describe"
	has "$(tool ShareGroupCommand $b --list --state)" '^implicit +Empty'
	has "$(tool GroupsCommand $b --list)" '^implicit +Share +share'
	has "$(tool ShareGroupCommand $b --describe --group implicit)" 'implicit +implicit +0 +1000 +0'

	step "kafka-share-groups --reset-offsets, and kafka-console-share-consumer"
	tool ShareGroupCommand $b --reset-offsets --group implicit --topic implicit --to-earliest --execute
	has "$(tool ShareGroupCommand $b --describe --group implicit)" 'implicit +implicit +0 +0 +1000'
	is "$(tool ConsoleShareConsumer $b --group implicit --topic implicit --max-messages 1000 --timeout-ms 30000 | sort -n)" "$(seq 0 999)"

	step "Kafka's formatters read the internal topics"
	out=$(share_records __share_group_state ShareGroupStateMessageFormatter)
	has "$out" '"groupId":"implicit".*"stateEpoch":[0-9]+.*"startOffset":0'
	has "$out" '"deliveryState":0,"deliveryCount":1'
	out=$(share_records __consumer_offsets ShareGroupMessageFormatter)
	has "$out" '"initializedTopics":\[\{"topicId":"[^"]+","topicName":"implicit","partitions":\[0\]'
	has "$out" '"subscribedTopicNames":\["limited"\]'
	has "$out" '"memberEpoch":[0-9]+.*"assignedPartitions":\[\{'

	step "kafka-share-groups --delete-offsets and --delete"
	has "$(tool ShareGroupCommand $b --delete-offsets --group implicit --topic implicit)" 'implicit +Successful'
	has "$(tool ShareGroupCommand $b --describe --group implicit)" 'no offset information'
	has "$(tool ShareGroupCommand $b --delete --group implicit --group limited)" 'was successful'
	hasnt "$(tool ShareGroupCommand $b --list)" '^(implicit|limited)'
}

java_shares_cluster() {
	until_true 60 serving 3
	java_shares
}

share_records() { # TOPIC FORMATTER
	local package=org.apache.kafka.tools.consumer
	[ "$2" = ShareGroupMessageFormatter ] || package=$package.group.share
	tool ConsoleConsumer --bootstrap-server "$BOOTSTRAP" --topic "$1" --from-beginning --timeout-ms 15000 \
		--formatter "$package.$2" || true
}
