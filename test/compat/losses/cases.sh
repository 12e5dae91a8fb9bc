# The warnings about clients that lose records.

REUSING_KAFKAJS=1.16.0

case_add refusals java+librdkafka $KAFKA_VERSION full install_refusals refusals 400
case_add unnoticed java+librdkafka $KAFKA_VERSION full install_refusals unnoticed 400
case_add false-retries kafkajs $REUSING_KAFKAJS full install_false_retries false_retries

install_refusals() {
	install_gregor
	install_java
	install_confluent_python
	javac -nowarn -d "$CACHE/java-refused" -cp "$CACHE/java/$KAFKA_VERSION/*" "$COMPAT"/losses/{Refused,Unnoticed}.java
}

# Each mistake has four producers, whose client ids are the names of their topics. The values are parts of the expected causes.
declare -A mistakes=([large]='too large' [future]=timestamps [keyless]='no key' [schemaless]='schema validation'
	[Forbidden]=topic.policy.names [colliding.name]='differs from another')
makers_of() { echo "$1"-{java,rdkafka}-{all,0}; }

# refusal_lines prints the sentence, the cause and the command of each warning, separated by tabs.
refusal_lines() {
	gregor status -o json | python3 -c '
import json, sys
for p in json.load(sys.stdin)["details"]:
    if p["kind"] == "records_refused":
        print(p["sentence"], p["cause"], p["remedies"][-1].get("command", ""), sep="\t")'
}
has_refusals() { sleep 2 && refusal_lines >warnings && [ "$(wc -l <warnings)" -eq "$1" ]; }

refusals() {
	[ "$AGAINST" = gregor ] || skip "Kafka has no such warning"
	local mistake name began
	gregor topic create $(makers_of large) -c max.message.bytes=1000
	gregor topic create $(makers_of future) $(makers_of colliding_name)
	gregor topic create $(makers_of keyless) -c cleanup.policy=compact
	gregor topic create $(makers_of schemaless) -c confluent.value.schema.validation=true
	gregor config set --broker-defaults 'topic.policy.names=[a-z].*'
	java -XX:TieredStopAtLevel=1 -cp "$CACHE/java-refused:$CACHE/java/$KAFKA_VERSION/*" Refused "${!mistakes[@]}" >java.log 2>&1 &
	"$CACHE/python/confluent-kafka-$CONFLUENT_PYTHON/bin/python" "$COMPAT/losses/refused.py" "${!mistakes[@]}" >rdkafka.log 2>&1 &

	until_true 90 grep -q ^large-java-all: java.log # the JVM has started
	began=$SECONDS
	until_true 60 has_refusals $((4 * ${#mistakes[@]}))
	step "all producers are named after $((SECONDS - began)) s"
	gregor status
	gregor flow | tee flow
	for mistake in "${!mistakes[@]}"; do
		for name in $(makers_of "$mistake"); do
			has "$(cat warnings)" "client \"$name\" at 127.0.0.1 for $name are rejected.*${mistakes[$mistake]}"
			has "$(cat flow)" "$name \(records refused\)"
		done
	done

	eval "$(cut -f3 warnings)"
	touch corrected
	gregor config set --broker-defaults 'topic.policy.exempt=Forbidden.*'
	gregor topic delete $(makers_of colliding_name) --yes
	began=$SECONDS
	until_true 150 has_refusals 0
	step "the warnings have ended $((SECONDS - began)) s after the remedies"
	for mistake in "${!mistakes[@]}"; do
		for name in $(makers_of "$mistake"); do
			[ "$(stored_in "$name")" -gt 0 ] || die "$name has no records"
		done
	done
}

# unnoticed runs producers with timestamps in seconds against a retention that is set, and producers with a wrong password.
unnoticed() {
	[ "$AGAINST" = gregor ] || skip "Kafka has no such warning"
	local name began settings="$settings
log.retention.hours=168
log.retention.check.interval.ms=2000
trash.retention.ms=3600000"
	secure_start
	gregor topic create by-{seconds,password}-{java,rdkafka} -p 1
	export SASL_PORT
	java -XX:TieredStopAtLevel=1 -cp "$CACHE/java-refused:$CACHE/java/$KAFKA_VERSION/*" Unnoticed >java.log 2>&1 &
	"$CACHE/python/confluent-kafka-$CONFLUENT_PYTHON/bin/python" "$COMPAT/losses/unnoticed.py" >rdkafka.log 2>&1 &

	until_true 90 grep -q ^by-password-java: java.log # the JVM has started
	began=$SECONDS
	until_true 60 names_producers 4
	step "all producers are named after $((SECONDS - began)) s"
	cat status
	gregor trash list | tee trash
	has "$(cat status)" '^status +healthy, with [0-9] warnings'
	for name in java rdkafka; do
		has "$(grep -A1 "for by-seconds-$name are expiring on arrival" status)" 'timestamps are in seconds'
		has "$(cat status)" "\"by-password-$name\" \(user \"alice\"\) at 127.0.0.1 .*keeps failing"
		is "$(grep -cE "by-seconds-$name +expired" trash)" 1 "the entries in the trash"
	done

	eval "$(grep 'gregor topic alter by-seconds-java' status)" # the other producers are corrected
	touch corrected
	began=$SECONDS
	until_true 150 names_only_deletions
	is "$(grep -c 'expired on arrival and were deleted' status)" 2 "the warnings that outlast the corrections"
	eval "$(grep 'gregor trash restore' status)"
	until_true 20 names_producers 0
	step "the warnings have ended $((SECONDS - began)) s after the remedies"
	for name in by-{seconds,password}-{java,rdkafka}; do
		[ "$(stored_in "$name")" -gt 0 ] || die "$name has no records"
	done
}
names_only_deletions() { names_producers 2 && ! grep -q 'are expiring' status; }
names_producers() { sleep 2 && gregor status >status && [ "$(grep -oE '"by-[a-z-]+"' status | sort -u | wc -l)" -eq "$1" ]; }

stored_in() { gregor consume "$1" --from-beginning -e | wc -l; }

install_false_retries() {
	install_gregor
	install_kafkajs
	once "node/kafkajs-$REUSING_KAFKAJS" npm install --no-audit --no-fund --loglevel=error "kafkajs@$REUSING_KAFKAJS" --prefix
}

false_retries() {
	[ "$AGAINST" = gregor ] || skip "Kafka has no such warning"
	gregor topic create old new -p 1
	NODE_PATH=$(kafkajs_dir)/node_modules node "$COMPAT/losses/concurrent.js" new
	NODE_PATH=$CACHE/node/kafkajs-$REUSING_KAFKAJS/node_modules node "$COMPAT/losses/concurrent.js" old
	is "$(stored_in new)" 21 "the records of the current version"
	step "21 records are acknowledged, and $(stored_in old) stored"
	until_true 10 names_old_kafkajs
	hasnt "$(gregor status)" 'client "new"'
}
names_old_kafkajs() { gregor status | grep -A2 'client "old" at 127.0.0.1 for old are acknowledged but dropped'; }
