# Each client library reads past a segment that ends with empty batches, which compaction, an erasure or a transaction left.
#
# The clients use the command "consume TOPIC COUNT" of their drivers; see old/cases.sh.

case_add empty-batches libraries - quick install_current_readers current_readers 400
case_add empty-batches-old libraries - quick install_old_readers old_readers 400
case_settings empty-batches log.cleaner.backoff.ms=100 log.retention.check.interval.ms=300
case_settings empty-batches-old log.cleaner.backoff.ms=100 log.retention.check.interval.ms=300

install_current_readers() {
	local client
	install_new_kafkajs
	install_java
	java_reader $KAFKA_VERSION
	install_confluent_python
	install_aiokafka
	install_kafka_python
	apt_need gcc gcc libc6-dev
	WORK=kafka-go-timestamps install_new_kafka_go
	for client in franz-go sarama; do
		CGO_ENABLED=0 go build -C "$COMPAT/$client" -mod=readonly -o "$CACHE/go/$client-consume" ./consume
	done
	CGO_ENABLED=1 go build -C "$COMPAT/confluent" -mod=readonly -o "$CACHE/go/confluent-consume" ./consume
}
current_readers() {
	leave_empty_batches
	NODE_PATH=$(kafkajs_dir)/node_modules reads_past kafkajs node "$COMPAT/old/kafkajs.js"
	java_reads_past $KAFKA_VERSION
	reads_past confluent-kafka "$CACHE/python/confluent-kafka-$CONFLUENT_PYTHON/bin/python" "$COMPAT/old/confluent.py"
	reads_past aiokafka "$CACHE/python/aiokafka-$AIOKAFKA/bin/python" "$COMPAT/aiokafka/consume.py"
	reads_past kafka-python "$CACHE/python/kafka-python-$KAFKA_PYTHON/bin/python" "$COMPAT/kafka-python/consume.py"
	reads_past confluent-kafka-go "$CACHE/go/confluent-consume"
	reads_past franz-go "$CACHE/go/franz-go-consume"
	reads_past sarama "$CACHE/go/sarama-consume"
	SEES_MARKERS=1 reads_past kafka-go "$CACHE/go/kafka-go-$KAFKA_GO"
	reads_past kcat bash -c 'kcat -b "$BOOTSTRAP" -C -q -t "$2" -c "$3" -f "%o %T %s\n"' kcat
	reads_past gregor bash -c '"$0" consume "$2" -b "$BOOTSTRAP" --from-beginning -n "$3" -f "%o - %v\n"' "${BIN:-$ROOT/bin/gregor}"
}

install_old_readers() {
	local name
	install_confluent_python
	install_old_kafkajs
	install_old_java
	install_java_old
	java_reader $KAFKA_OLD_VERSION
	java_reader $OLDEST_JAVA
	for name in confluent-1.0 confluent-1.5 sarama-1.27 sarama-1.38 kafka-go-0.3; do
		WORK=$name "${setup[$name]}"
	done
	install_old_python "kafka-python-$KAFKA_PYTHON_OLD-old-python" "kafka-python==$KAFKA_PYTHON_OLD"
}
old_readers() {
	local name python=$CACHE/python/$OLDEST_PYTHON/env/bin/python
	need_old_python
	leave_empty_batches
	NODE_PATH=$CACHE/node/kafkajs-$OLDEST_KAFKAJS/node_modules:$(kafkajs_dir)/node_modules \
		reads_past kafkajs-$OLDEST_KAFKAJS node "$COMPAT/old/kafkajs.js"
	java_reads_past $KAFKA_OLD_VERSION
	java_reads_past $OLDEST_JAVA
	for name in confluent-1.0 confluent-1.5; do
		PYTHONPATH=$CACHE/python/confluent-kafka-${version[$name]} reads_past $name "$python" "$COMPAT/old/confluent.py"
	done
	PYTHONPATH=$CACHE/python/kafka-python-$KAFKA_PYTHON_OLD-old-python \
		SEES_MARKERS=1 reads_past kafka-python-$KAFKA_PYTHON_OLD "$python" "$COMPAT/kafka-python/consume.py"
	for name in sarama-1.27 sarama-1.38; do
		reads_past $name "$CACHE/go/sarama-${version[$name]}"
	done
	SEES_MARKERS=1 reads_past kafka-go-0.3 "$CACHE/go/kafka-go-${version[kafka-go-0.3]}"
}

java_reader() { javac -nowarn -d "$CACHE/java-reader-$1" -cp "$CACHE/java/$1/*" "$COMPAT/old/OldDriver.java"; }
java_reads_past() { reads_past "java-$1" java -XX:TieredStopAtLevel=1 -cp "$CACHE/java-reader-$1:$CACHE/java/$1/*" OldDriver; }

# leave_empty_batches fills the topics compacted, erased and aborted. In each, a segment ends with an empty batch, and records follow.
leave_empty_batches() {
	[ "$AGAINST" = gregor ] || skip "Kafka cannot erase a key, and KafkaJS stalls at its empty batches"
	local transaction=("$CACHE/python/confluent-kafka-$CONFLUENT_PYTHON/bin/python" "$COMPAT/empty/transaction.py") topic _
	gregor topic create compacted erased aborted -p 1 -c min.cleanable.dirty.ratio=0
	for topic in compacted erased aborted; do gregor produce $topic --key-delimiter : a:first b:second; done

	step "compaction empties the last batch of each producer, and of a transaction whose marker is in the next segment"
	for _ in $(seq 12); do gregor produce compacted keyless; done
	"${transaction[@]}" aborted
	for topic in compacted aborted; do
		gregor config set --topic $topic cleanup.policy=compact segment.ms=100
		until_true 60 has_rolled $topic
		gregor config set --topic $topic segment.ms=86400000
	done
	"${transaction[@]}"

	step "an erasure empties a batch, and appends a tombstone"
	gregor produce erased --key private secret
	gregor config set --topic erased segment.ms=100
	gregor topic erase erased --key private --yes

	for topic in compacted erased aborted; do
		until_true 60 has_trailing_empty_batch $topic
		gregor config set --topic $topic segment.ms=86400000
		gregor produce $topic --key-delimiter : c:third d:fourth
	done
}
has_rolled() { [ "$(find "$LOG_DIR/$1-0" -name '*.log' | wc -l)" -gt 1 ]; }
has_trailing_empty_batch() {
	local segment
	for segment in "$LOG_DIR/$1-0"/*.log; do
		[[ $(gregor dump "$segment" | tail -n 1) != *" records=0 "* ]] || return 0
	done
	return 1
}

# reads_past NAME DRIVER… checks the offsets that a client gets. SEES_MARKERS is for one that takes a transaction's marker for a record.
reads_past() {
	step "$1"
	gets_offsets compacted "0 1 14 15" "$@"
	gets_offsets erased "0 1 3 4 5" "$@"
	gets_offsets aborted "0 1 ${SEES_MARKERS:+3 }4 5" "$@"
}
gets_offsets() { # TOPIC OFFSETS NAME DRIVER…
	local got
	got=$(timeout 45 "${@:4}" consume "$1" "$(wc -w <<<"$2")" | tr -d '\000' | awk '{ print $1 }' | xargs) || got+=" and a failure"
	is "$got" "$2" "the offsets of $1 in $3"
	has_trailing_empty_batch "$1" || die "$1 has lost its empty batch"
	gregor group delete "$1" --if-exists --yes &>deleted || die "$(cat deleted)" # so that the next client starts over
}
