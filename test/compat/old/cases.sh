# The oldest versions of the clients that the manual names, with compression and timestamps out of order.
#
# Each client has a driver, which connects to $BOOTSTRAP and has two commands:
#   produce TOPIC CODEC TIME…   sends one batch with a record for each time; its value is the time, repeated 20 times
#   consume TOPIC COUNT         reads in a group named after the topic, prints "OFFSET TIME VALUE", and commits

OLDEST_JAVA=2.1.1
OLDEST_KAFKAJS=1.12.0
OLDEST_KAFKA_PYTHON=1.4.2
OLDEST_PYTHON=3.6.15 # kafka-python 1.4.2 has a module named async, which is a keyword from 3.7 on
ALL_CODECS="none gzip snappy lz4 zstd"

# old_case is like case_add. Its functions find the client's version with old_version.
old_case() {
	case_add "$@"
	case_settings "$1" log.retention.check.interval.ms=300
}
old_version() { echo "${version[${WORK##*/}]}"; }

old_case java-2.1 java-clients $OLDEST_JAVA full install_old_java old_java
old_case confluent-1.0 confluent-kafka 1.0.1 full install_old_confluent old_confluent
old_case confluent-1.5 confluent-kafka 1.5.0 full install_old_confluent old_confluent
old_case sarama-1.27 sarama v1.27.2 full install_old_sarama old_sarama
old_case sarama-1.38 sarama v1.38.1 full install_old_sarama old_sarama
old_case kafka-go-0.3 kafka-go v0.3.10 full install_old_kafka_go old_kafka_go
old_case kafka-go-timestamps kafka-go $KAFKA_GO full install_new_kafka_go old_kafka_go
old_case kafkajs-1.12 kafkajs $OLDEST_KAFKAJS full install_old_kafkajs old_kafkajs
old_case kafkajs-timestamps kafkajs 2.2.4 quick install_new_kafkajs new_kafkajs
old_case kafka-python-lz4 kafka-python $OLDEST_KAFKA_PYTHON full install_linked_lz4 linked_lz4

# disorder PREFIX CODECS DRIVER… checks records, lookups by time, retention and commits. Each batch starts and ends with
# a record that is past the topic's retention, because some clients take the batch's largest time from there. LAST_TIME
# replaces the time of the last record.
disorder() {
	local prefix=$1 codecs=$2 now=$((EPOCHSECONDS * 1000)) codec topic
	shift 2
	local old=$((now - 8 * 86400000))
	local times=("$old" $((now - 5000)) $((now - 1000)) $((now - 9000)) "${LAST_TIME:-$((old + 1000))}")
	for codec in $codecs; do
		step "$prefix: produce with $codec"
		gregor topic create "$prefix-$codec" -p 1 -c retention.ms=$((7 * 86400000))
		"$@" produce "$prefix-$codec" "$codec" "${times[@]}"
	done
	await_retention "$prefix"
	for codec in $codecs; do
		topic=$prefix-$codec
		step "$topic: retention, lookups by time and records"
		is "$(offset_at "$topic" -2)" 0 "the first offset after retention"
		is "$(offset_at "$topic" "$old")" 0 "the offset of 8 days ago"
		is "$(offset_at "$topic" $((now - 9000)))" 1 "the offset of 9 s ago"
		is "$(offset_at "$topic" $((now - 1500)))" 2 "the offset of 1.5 s ago"
		is "$(offset_at "$topic" "$now")" -1 "the offset after the newest record"
		is "$("$@" consume "$topic" 5)" "$(timed_records 0 "${times[@]}")" records
	done
	step "$topic: the group resumes at its commit"
	"$@" produce "$topic" "$codec" "$now"
	is "$("$@" consume "$topic" 1)" "$(timed_records 5 "$now")" records
	hasnt "$(gregor status)" "too old"
}

# timed_records OFFSET TIME… prints what a driver prints for these records.
timed_records() {
	local offset=$1 time
	for time in "${@:2}"; do echo "$((offset++)) $time $(printf -- "$time%.0s" {1..20})"; done
}

# offset_at TOPIC TIME prints the result of ListOffsets. The time -2 stands for the first offset.
offset_at() { command kcat -b "$BOOTSTRAP" -Q -t "$1:0:$2" | awk '{ print $NF }'; }
starts_at() { [ "$(offset_at "$1" -2)" = "$2" ]; }

# await_retention PREFIX returns after a retention check that began after the call has ended. Three checks in turn must
# delete a record: the first may have begun earlier, and the third proves that the second has ended.
await_retention() {
	local n
	gregor topic create "$1-expires" -p 1
	gregor config set --topic "$1-expires" retention.ms=1
	for n in 1 2 3; do
		echo record | gregor produce "$1-expires"
		until_true 90 starts_at "$1-expires" $n
	done
}

install_old_tools() {
	install_gregor
	apt_need kcat kcat
}

install_old_java() {
	install_old_tools
	install_java
	once "java/$OLDEST_JAVA" java_jars "$COMPAT/old/pom.xml"
	java_compile $OLDEST_JAVA "$COMPAT/old/OldDriver.java"
}
old_java() { disorder java "$ALL_CODECS" java -XX:TieredStopAtLevel=1 -cp "$CACHE/java-program-$OLDEST_JAVA:$CACHE/java/$OLDEST_JAVA/*" OldDriver; }

# install_old_python NAME REQUIREMENT… installs packages for old_python. Without micromamba, their cases are skipped.
install_old_python() {
	command -v micromamba >/dev/null || return 0
	once "python/$OLDEST_PYTHON" conda_python
	once "python/$1" "$CACHE/python/$OLDEST_PYTHON/env/bin/python" -m pip install -q "${@:2}" --target
}
conda_python() { micromamba create -q -y -p "$1/env" -c conda-forge "python=$OLDEST_PYTHON" pip; }
need_old_python() { command -v micromamba >/dev/null || skip "it needs micromamba to install Python $OLDEST_PYTHON"; }
old_python() { PYTHONPATH=$CACHE/python/$1 "$CACHE/python/$OLDEST_PYTHON/env/bin/python" "${@:2}"; }

install_old_confluent() {
	install_old_tools
	install_old_python "confluent-kafka-$(old_version)" "confluent-kafka==$(old_version)"
}
old_confluent() {
	local mechanism
	need_old_python
	disorder confluent "$ALL_CODECS" old_python "confluent-kafka-$(old_version)" "$COMPAT/old/confluent.py"
	secure_start
	for mechanism in SCRAM-SHA-256 SCRAM-SHA-512; do
		step "log in with $mechanism"
		is "$(password $mechanism alice secret old_confluent_client by-$mechanism)" "$(seq 5)"
	done
}
old_confluent_client() { librdkafka_settings | old_python "confluent-kafka-$(old_version)" "$COMPAT/confluent/secure.py" "$1"; }

# old_go_driver CLIENT MODFILE builds a driver with the versions in a module file.
old_go_driver() {
	install_old_tools
	CGO_ENABLED=0 go build -C "$COMPAT/old/$1" -mod=readonly -modfile="$2" -o "$CACHE/go/$1-$(old_version)" .
}

install_old_sarama() {
	case $(old_version) in
	v1.27.*) old_go_driver sarama go.mod ;;
	v1.38.*) old_go_driver sarama v1.38.mod ;;
	esac
}
old_sarama() {
	local driver=$CACHE/go/sarama-$(old_version)
	step "administration with the default Version"
	is "$("$driver" describe described)" "retention.ms=60000 partitions=2"
	disorder default "none gzip snappy lz4" "$driver"
	disorder 2.1 zstd "$driver" -version 2.1.0

	step "a Version from before Kafka 0.11 is a problem until it is raised"
	! "$driver" -version 0.10.2.0 produce default-none none 1 || die "the broker accepted an old message format"
	has "$(gregor status)" 'Client "sarama" at 127.0.0.1 is too old'
	has "$(cat "$WORK.broker.log")" 'remote=127.0.0.1.*sarama.*version 2 of Produce'
	"$driver" -version 2.1.0 produce default-none none 1
	hasnt "$(gregor status)" "too old"
}

install_old_kafka_go() { old_go_driver kafka-go go.mod; }
install_new_kafka_go() { old_go_driver kafka-go "$COMPAT/kafka-go/go.mod"; }
old_kafka_go() {
	local driver=$CACHE/go/kafka-go-$(old_version)
	step "create and delete a topic"
	"$driver" create passing
	has "$(gregor topic list)" passing
	"$driver" delete passing
	hasnt "$(gregor topic list)" passing
	disorder conn "$ALL_CODECS" "$driver" -conn
	disorder writer "$ALL_CODECS" "$driver"
}

install_new_kafkajs() {
	install_old_tools
	install_kafkajs
}
install_old_kafkajs() {
	install_new_kafkajs # for its codecs
	once "node/kafkajs-$OLDEST_KAFKAJS" npm install --no-audit --no-fund --loglevel=error "kafkajs@$OLDEST_KAFKAJS" --prefix
}
new_kafkajs() { kafkajs_disorder "$(kafkajs_dir)" "$(quick gzip "none gzip snappy lz4")"; }
old_kafkajs() { kafkajs_disorder "$CACHE/node/kafkajs-$OLDEST_KAFKAJS" "none gzip snappy lz4"; }

# KafkaJS sorts times as text, so it takes one in 1999 for the largest.
kafkajs_disorder() { # DIR CODECS
	local driver=(node "$COMPAT/old/kafkajs.js") times=($((EPOCHSECONDS * 1000)) -86400000) codec
	export NODE_PATH=$1/node_modules:$(kafkajs_dir)/node_modules KAFKAJS_NO_PARTITIONER_WARNING=1
	LAST_TIME=915148800000 disorder kafkajs "$2" "${driver[@]}"
	for codec in none gzip; do
		step "a time in 1969 with $codec"
		gregor topic create "1969-$codec" -p 1
		"${driver[@]}" produce "1969-$codec" $codec "${times[@]}"
		is "$("${driver[@]}" consume "1969-$codec" 2)" "$(timed_records 0 "${times[@]}")" records
	done
}

install_linked_lz4() {
	install_gregor
	install_java
	install_old_python kafka-python-$OLDEST_KAFKA_PYTHON kafka-python==$OLDEST_KAFKA_PYTHON lz4==3.1.0
}
linked_lz4() {
	need_old_python
	gregor topic create linked -p 1
	old_python kafka-python-$OLDEST_KAFKA_PYTHON "$COMPAT/old/linked_lz4.py" linked >sent
	java_new
	tool ConsoleConsumer --bootstrap-server "$BOOTSTRAP" --topic linked --from-beginning --max-messages 3 >back
	same sent back
}
