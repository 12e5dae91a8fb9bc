# Topic policies, with the example of the manual.

case_add policies java-tools $KAFKA_VERSION quick install_policies policies 300

install_policies() {
	install_java
	install_kcat
	install_gregor
	mkdir -p "$CACHE/go"
	go build -C "$ROOT" -o "$CACHE/go/wordcount" ./examples/wordcount
}

# breaks PATTERN COMMAND… checks the message of a refusal.
breaks() { has "$("${@:2}" 2>&1 || true)" "$1"; }

policies() {
	java_new
	mkdir bucket
	GREGOR_BUCKET=file://$WORK/bucket http_node
	local b="--bootstrap-server $BOOTSTRAP" id
	gregor topic create Old -c retention.ms=-1
	gregor topic create orders
	breaks 'no range' gregor config set --broker-defaults topic.policy.partitions=many
	eval "$(grep -E '^(gregor config set|  .?topic[.]policy)' "$ROOT/docs/operate/policies.md")"
	gregor export >before.yaml

	step "each way is refused, and changes nothing"
	breaks 'PolicyViolation.*partitions is 65.*=\.\.64' tool TopicCommand $b --create --topic wide --partitions 65
	breaks 'partitions is 65' tool TopicCommand $b --alter --topic orders --partitions 65
	breaks 'retention.ms is -1' tool ConfigCommand $b --alter --topic orders --add-config retention.ms=-1
	breaks 'Policy violation' kcat -b "$BOOTSTRAP" -L -t Automatic
	breaks 'topic.policy.names' curl -s "$HTTP/v1/topics" --json '{"name": "Console"}'
	id=$(gregor status | awk '$1 == "cluster" { print $2 }')
	breaks 'topic.policy.names' curl -s "$HTTP/rest/v3/clusters/$id/topics" --json '{"topic_name": "Gateway"}'
	breaks 'topic.policy.names' gregor topic create Disguised -c restore.in.progress=true
	gregor export >after.yaml
	same before.yaml after.yaml

	step "an older topic keeps working"
	gregor produce Old kept
	gregor config set --topic Old segment.ms=3600000
	gregor backup start
	gregor backup now
	gregor restore --from "file://$WORK/bucket" --topic Old --as Restored
	gregor topic delete Old --yes
	gregor trash restore "$(gregor trash list | awk '/Old/ { print $1; exit }')"
	breaks 'topic Old: the name is Old.*; retention.ms is -1' gregor doctor --data-dir "$WORK/node" --console "$HTTP"

	step "apply carries the policy"
	gregor config unset --broker-defaults topic.policy.names
	gregor apply -f before.yaml --yes
	breaks 'topic.policy.names' gregor topic create New

	step "a connector feeds a stream application"
	gregor connector create --connect "$HTTP/connect" name=write topics=orders \
		connector.class=FileStreamSink "file=$WORK/files/out" errors.tolerance=all errors.deadletterqueue.topic.name=Dead
	until_true 60 refuses_letters
	echo "policy policy" >files/in
	gregor connector create --connect "$HTTP/connect" name=read connector.class=FileStreamSource "file=$WORK/files/in" topic=lines \
		value.converter=org.apache.kafka.connect.storage.StringConverter
	until_true 60 gregor consume lines --from-beginning -n 1
	"$CACHE/go/wordcount" -brokers "$BOOTSTRAP" -for 0 >wordcount.log 2>&1 &
	until_true 90 has_counted
}

# The example writes without a pause, so "kcat -e" may never see the end of the topic.
has_counted() { grep -m 1 -x policy <(timeout 10 kcat -b "$BOOTSTRAP" -C -u -q -t word-counts -f '%k\n'); }

refuses_letters() { curl -s "$HTTP/connect/connectors/write/status" | grep "dead letter queue Dead.*topic.policy.names"; }
