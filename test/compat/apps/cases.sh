# Tests frameworks that process records exactly once: Kafka Streams, Kafka Connect, MirrorMaker, Flink and Spark. The
# tests kill their processes at random times.

FLINK_VERSION=$(sed -n 's:.*<flink.version>\(.*\)</flink.version>.*:\1:p' "$COMPAT/apps/pom-flink.xml")
SPARK_VERSION=$(sed -n 's:.*<spark.version>\(.*\)</spark.version>.*:\1:p' "$COMPAT/apps/pom-spark.xml")
SPRING_VERSION=$(sed -n 's:.*<spring.version>\(.*\)</spring.version>.*:\1:p' "$COMPAT/apps/pom-spring.xml")

case_add spring-boot spring-boot $SPRING_VERSION quick install_spring spring_boot 300
case_add streams-exactly-once kafka-streams $KAFKA_VERSION quick install_apps streams_exactly_once 240
case_add streams-exactly-once-cluster kafka-streams $KAFKA_VERSION full install_apps_cluster streams_exactly_once_cluster 240
case_nodes streams-exactly-once-cluster 3
case_add streams-groups kafka-streams $KAFKA_VERSION full install_apps streams_groups 600
case_add streams-groups-cluster kafka-streams $KAFKA_VERSION full install_apps_cluster streams_groups_cluster 500
case_nodes streams-groups-cluster 3
for name in streams-groups streams-groups-cluster; do
	case_settings $name group.streams.{min.,}session.timeout.ms=6000 group.streams.{min.,}heartbeat.interval.ms=300 \
		group.streams.num.standby.replicas=1
done
case_add connect-exactly-once kafka-connect $KAFKA_VERSION full install_apps connect_exactly_once 400
case_add mirror-exactly-once mirrormaker $KAFKA_VERSION full install_apps mirror_exactly_once 400
case_add flink-exactly-once flink $FLINK_VERSION full install_flink flink_exactly_once 400
case_add spark-exactly-once spark $SPARK_VERSION full install_spark spark_exactly_once 600

install_apps() {
	install_java
	once "java/apps-$KAFKA_VERSION" java_jars "$COMPAT/apps/pom.xml"
	rm -rf "$CACHE/java-program-apps"
	javac -nowarn -d "$CACHE/java-program-apps" -cp "$CACHE/java/apps-$KAFKA_VERSION/*" "$COMPAT/apps/StreamsExactlyOnce.java"
}
install_apps_cluster() { install_apps; install_gregor; }
install_flink() {
	install_java
	once "java/flink-$FLINK_VERSION" java_jars "$COMPAT/apps/pom-flink.xml"
	rm -rf "$CACHE/java-program-flink"
	javac -nowarn -d "$CACHE/java-program-flink" -cp "$CACHE/java/flink-$FLINK_VERSION/*" "$COMPAT/apps/FlinkExactlyOnce.java"
}
install_spark() {
	install_java_program
	once "java/spark-$SPARK_VERSION" java_jars "$COMPAT/apps/pom-spark.xml"
	rm -rf "$CACHE/java-program-spark"
	javac -nowarn -d "$CACHE/java-program-spark" -cp "$CACHE/java/spark-$SPARK_VERSION/*" "$COMPAT/apps/SparkExactlyOnce.java"
}

apps_exec() { exec java -Xmx512m -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$CACHE/java-program-apps:$CACHE/java/apps-$KAFKA_VERSION/*" "$@"; }

streams_exactly_once() { (apps_exec StreamsExactlyOnce run "$BOOTSTRAP" "$(quick 20000 40000)"); }
streams_exactly_once_cluster() {
	until_true 60 serving 3
	(apps_exec StreamsExactlyOnce run "$BOOTSTRAPS" 40000) &
	local streams=$!
	sleep 12
	kill_nodes
	kill_nodes
	wait $streams
}

streams_groups_cluster() { PROTOCOL=streams streams_exactly_once_cluster; }

streams_groups() {
	java_new
	export PROTOCOL=streams
	local b="--bootstrap-server $BOOTSTRAP" out i instances=()
	step "three instances with standbys are killed at random"
	streams_exactly_once

	step "kafka-streams-groups --list and --describe"
	for i in 0 1; do
		apps_exec StreamsExactlyOnce app "$BOOTSTRAP" "$PWD/state-$i" &
		instances+=($!)
	done
	until_true 90 streams_group_is 'Stable +4'
	has "$(tool StreamsGroupCommand $b --list --state)" '^sums +Stable'
	has "$(tool GroupsCommand $b --list)" '^sums +Streams +streams'
	# A member has two active tasks. The order of joining decides whether they belong to the same subtopology.
	has "$(tool StreamsGroupCommand $b --describe --group sums --members)" \
		'ACTIVE: +(0:\[[0-3]\]; 1:\[[0-3]\]|[01]:\[[0-3],[0-3]\]); +STANDBY: +1:\[[0-3]\]'
	has "$(tool StreamsGroupCommand $b --describe --group sums)" '^sums +numbers +3 +0'
	has "$(tool StreamsGroupCommand $b --delete --group sums 2>&1 || true)" 'not EMPTY|GroupNotEmpty'
	kill -KILL "${instances[@]}"
	until_true 60 streams_group_is 'Empty +0'

	step "kafka-dump-log decodes the group's records"
	out=$(tool DumpLogSegments --offsets-decoder \
		--files "$(find "$LOG_DIR"/__consumer_offsets-* -name '*.log' -size +0 | paste -sd,)" | grep '"type":"\(17\|19\|2.\)"')
	hasnt "$out" 'Error at offset'
	has "$out" '"validatedTopologyEpoch":0,"lastAssignmentConfigs":\[\{"key":"num.standby.replicas","value":"1"'
	has "$out" '"userEndpoint":\{"host":"state-0","port":80\}'
	has "$out" '"type":"21".*"standbyTasks":\[\{"subtopologyId":"1","partitions":\[[0-3]'
	has "$out" '"type":"22".*"activeTasks":\[\{"subtopologyId":"0","partitions":\[[0-3,]+\],"assignmentEpochs":\[[1-9]'
	has "$out" '"stateChangelogTopics":\[\{"name":"sums-[^"]*-changelog","partitions":0,.*"key":"cleanup.policy"'

	step "kafka-streams-groups --reset-offsets and --delete"
	out=$(tool StreamsGroupCommand $b --reset-offsets --group sums --input-topic numbers --to-earliest --execute)
	has "$out" '^sums +numbers +3 +0'
	has "$(tool TopicCommand $b --list)" '^sums-.*-changelog'
	has "$(tool StreamsGroupCommand $b --delete --group sums --delete-all-internal-topics)" 'was successful'
	hasnt "$(tool TopicCommand $b --list)" '^sums-'
	hasnt "$(tool GroupsCommand $b --list)" '^sums'
}

# streams_group_is PATTERN succeeds if the streams group's state and member count match PATTERN.
streams_group_is() {
	tool StreamsGroupCommand --bootstrap-server "$BOOTSTRAP" --describe --group sums --state | grep -E " $1\b"
}

# slowly FILE prints the lines of a file over at least fifty seconds. It holds back each quarter until with_kills has
# started another process. Otherwise, on a slow machine, the input could run out before the last kill.
slowly() {
	local part n=0
	split -n l/100 -a 3 "$1" slow.
	for part in slow.*; do
		until_true 300 test -e "started.$((n++ / 25 + 1))"
		cat "$part"
		rm "$part"
		sleep 0.5
	done
}

# produce TOPIC FILE writes the lines of a file to a topic over about fifty seconds.
produce() { slowly "$2" | tool ConsoleProducer --bootstrap-server "$BOOTSTRAP" --topic "$1" --reader-property ignore.error=false >/dev/null; }

# with_kills TOPIC COMMAND… runs a command that writes to a topic. It kills the command with SIGKILL three times while
# the topic grows, and restarts it. It leaves the last process running, and sets $last to its process id.
with_kills() {
	local i topic=$1 size
	shift
	for i in 1 2 3 4; do
		size=$(end_offset "$topic")
		("$@") >>worker.log 2>&1 &
		last=$!
		touch "started.$i"
		[ "$i" -lt 4 ] || return 0
		until_true 120 grown "$topic" "$size"
		sleep "0.$((RANDOM % 10))"
		kill -KILL $last || { tail -n 40 worker.log; die "the process exited"; }
		wait $last || true
	done
}
grown() { [ "$(end_offset "$1")" -gt "$2" ]; }
# end_offset TOPIC prints the sum of the end offsets of a topic's partitions, or 0 if the topic does not exist.
end_offset() { { tool GetOffsetShell --bootstrap-server "$BOOTSTRAP" --topic "$1" 2>/dev/null || true; } | awk -F: '{ n += $3 } END { print n + 0 }'; }

# copied TOPIC FILE waits until a topic with one partition has as many committed records as a file has lines. It stops
# process $last, and compares the records with the lines.
copied() {
	until_true 90 enough "$1" "$(wc -l <"$2")"
	kill "$last"
	same "$2" back
}
# enough TOPIC N writes the committed records of a topic to the file "back". It succeeds if there are at least N.
enough() {
	# The consumer does not stop after N records, but after five idle seconds, so it also picks up any extra records.
	tool ConsoleConsumer --bootstrap-server "$BOOTSTRAP" --topic "$1" --partition 0 --offset earliest \
		--isolation-level read_committed --timeout-ms 5000 >back 2>/dev/null || true
	[ "$(wc -l <back)" -ge "$2" ]
}

create_topic() { tool TopicCommand --bootstrap-server "$BOOTSTRAP" --create --topic "$1" --partitions 1; }

connect_exactly_once() {
	java_new
	local rest last
	rest=http://127.0.0.1:$(free_port)
	cat >worker.properties <<-END
		bootstrap.servers=$BOOTSTRAP
		group.id=connect
		exactly.once.source.support=enabled
		key.converter=org.apache.kafka.connect.storage.StringConverter
		value.converter=org.apache.kafka.connect.storage.StringConverter
		config.storage.topic=connect-configs
		offset.storage.topic=connect-offsets
		status.storage.topic=connect-status
		config.storage.replication.factor=-1
		offset.storage.replication.factor=-1
		status.storage.replication.factor=-1
		listeners=$rest
		session.timeout.ms=6000
		heartbeat.interval.ms=500
		scheduled.rebalance.max.delay.ms=0
		plugin.discovery=only_scan
	END
	text lines 2000000
	# The connector stores its position as a count of characters, but treats it as a count of bytes when it restarts.
	# With non-ASCII text, it would read some lines twice.
	LC_ALL=C sed -i '/[^ -~\t]/d' lines
	: >input
	create_topic lines
	{
		until curl -sf -o /dev/null -X PUT -H 'Content-Type: application/json' "$rest/connectors/file/config" -d "{
			\"connector.class\": \"org.apache.kafka.connect.file.FileStreamSourceConnector\", \"exactly.once.support\": \"required\",
			\"file\": \"$PWD/input\", \"topic\": \"lines\", \"batch.size\": 100}"; do sleep 0.3; done
		slowly lines >>input
	} &
	with_kills lines apps_exec org.apache.kafka.connect.cli.ConnectDistributed worker.properties
	copied lines lines
}

mirror_exactly_once() {
	java_new
	local last
	cat >mirror.properties <<-END
		clusters=a,b
		a.bootstrap.servers=$BOOTSTRAP
		b.bootstrap.servers=$BOOTSTRAP
		a->b.enabled=true
		b->a.enabled=false
		topics=lines
		b.exactly.once.source.support=enabled
		dedicated.mode.enable.internal.rest=true
		listeners=http://127.0.0.1:$(free_port)
		replication.factor=-1
		offset-syncs.topic.replication.factor=-1
		offset.storage.replication.factor=-1
		status.storage.replication.factor=-1
		config.storage.replication.factor=-1
		session.timeout.ms=6000
		heartbeat.interval.ms=500
		scheduled.rebalance.max.delay.ms=0
		refresh.topics.interval.seconds=5
		emit.checkpoints.enabled=false
		emit.heartbeats.enabled=false
	END
	text lines 2000000
	create_topic lines
	produce lines lines &
	with_kills a.lines apps_exec org.apache.kafka.connect.mirror.MirrorMaker mirror.properties
	copied a.lines lines
}

flink_exactly_once() {
	java_new
	local last
	text lines 2000000
	create_topic lines
	create_topic copy
	produce lines lines &
	with_kills copy flink_exec "$BOOTSTRAP" lines copy checkpoints
	copied copy lines
	is "$(grep -c 'starting from Optional\[' worker.log)" 3 "restarts from a checkpoint"
}
flink_exec() {
	exec java -Xmx700m --add-opens java.base/java.util=ALL-UNNAMED --add-opens java.base/java.lang=ALL-UNNAMED -Dorg.slf4j.simpleLogger.defaultLogLevel=error \
		-cp "$CACHE/java-program-flink:$CACHE/java/flink-$FLINK_VERSION/*" FlinkExactlyOnce "$@"
}

# spark_exactly_once reads a topic with committed and aborted records. The committed ones are consecutive numbers
# starting at 0.
spark_exactly_once() {
	java_new
	local i last records=20000
	mkdir -p out/batches
	java_class Copier run "$BOOTSTRAP" classic spark $records
	for i in 1 2 3 4; do
		(spark_exec "$BOOTSTRAP" source-spark out) >>worker.log 2>&1 &
		last=$!
		if [ "$i" -lt 4 ]; then
			until_true 180 more_batches "$(batches)"
			kill -KILL $last || { tail -n 40 worker.log; die "the process exited"; }
			wait $last || true
		fi
	done
	until_true 180 spark_has $records
	kill $last
	cat out/batches/* | sort -n >got
	seq 0 $((records - 1)) >want
	same want got
}
batches() { find out/batches -type f | wc -l; }
more_batches() { [ "$(batches)" -gt "$1" ]; }
spark_has() { [ "$(cat out/batches/* | wc -l)" -ge "$1" ]; }
spark_exec() {
	local opens=() package
	for package in java.lang java.lang.invoke java.lang.reflect java.io java.net java.nio java.util java.util.concurrent java.util.concurrent.atomic \
		sun.nio.ch sun.nio.cs sun.security.action sun.util.calendar; do opens+=(--add-opens "java.base/$package=ALL-UNNAMED"); done
	exec java -Xmx700m "${opens[@]}" -cp "$CACHE/java-program-spark:$CACHE/java/spark-$SPARK_VERSION/*" SparkExactlyOnce "$@"
}

install_spring() {
	install_java
	once "java/spring-$SPRING_VERSION" java_jars "$COMPAT/apps/pom-spring.xml"
	javac -nowarn -d "$CACHE/java-program-spring" -cp "$CACHE/java/spring-$SPRING_VERSION/*" "$COMPAT/apps/SpringShop.java"
}

spring_boot() {
	java_new
	local last
	seq 100 >orders
	grep '0$' orders >letters
	grep -v '0$' orders >receipts
	tool ConsoleProducer --bootstrap-server "$BOOTSTRAP" --topic orders <orders >/dev/null
	spring_exec billing --spring.kafka.producer.transaction-id-prefix=billing- &
	last=$!
	step "transactions that roll back leave each record once"
	copied payments orders
	spring_exec mail &
	last=$!
	step "failed records pass the retry topics, and become dead letters"
	until_true 90 enough payments-dlt 10
	same letters back
	copied receipts receipts
}
spring_exec() {
	exec java -Xmx256m -XX:TieredStopAtLevel=1 -cp "$CACHE/java-program-spring:$CACHE/java/spring-$SPRING_VERSION/*" shop.SpringShop "$@" \
		--spring.application.name="$1" --spring.kafka.bootstrap-servers="$BOOTSTRAP" --spring.kafka.consumer.group-id="$1" \
		--spring.kafka.consumer.auto-offset-reset=earliest --spring.kafka.consumer.isolation-level=read_committed >"$1.log" 2>&1
}
