# Test cases for Gregor's own client commands. Run them with AGAINST=kafka to check that the commands also work with
# Apache Kafka.

case_add gregor gregor - quick install_gregor gregor_commands 120
case_add gregor-connect gregor - quick install_gregor gregor_connect 240

install_gregor() { [ -n "${BIN:-}" ] || [ -x "$ROOT/bin/gregor" ] || make -s -C "$ROOT" build; }
gregor() { GREGOR_BOOTSTRAP=$BOOTSTRAPS "${BIN:-$ROOT/bin/gregor}" "$@"; }

# http_node starts a second node, because the case's own node does not serve HTTP. It sets HTTP to the new node's URL,
# and points BOOTSTRAP and the gregor function at that node. Connectors on the node may use the "files" directory.
http_node() {
	BOOTSTRAP=127.0.0.1:$(free_port) HTTP=http://127.0.0.1:$(free_port)
	BOOTSTRAPS=$BOOTSTRAP
	mkdir files
	"${BIN:-$ROOT/bin/gregor}" start --data-dir "$WORK/node" --listen "$BOOTSTRAP" --http "${HTTP#http://}" --set connector.files.dir="$WORK/files" 2>node.log &
	until_true 60 curl -fsS "$HTTP/readyz"
}

gregor_commands() {
	gregor version | awk 'NR == 1 { print $2 }' >"$WORK/version"
	local codec
	text text "$(quick 2000000 20000000)"
	for codec in none gzip snappy lz4 zstd; do
		step "produce and consume with $codec"
		gregor topic create "text-$codec" -p 1
		gregor produce "text-$codec" -z $codec <text
		gregor consume "text-$codec" -e >back
		same text back
	done

	step "keys, headers, null values and partitions"
	gregor topic create people -p 3
	printf 'ann\t1\tfrom=here\nbob\t\tfrom=there\n' | gregor produce people -p 2 -Z -f '%k\t%v\t%h\n'
	is "$(gregor consume people -e -f '%p %o %k=%v %h\n' --null-value NULL)" "2 0 ann=1 from=here
2 1 bob=NULL from=there"
	gregor consume people -e -o json | gregor produce people --json
	is "$(gregor consume people -e -f '%k\n' | sort | paste -sd' ')" "ann ann bob bob"

	step "consumer group: lag and reset"
	gregor consume text-lz4 -g readers -n 10 >part
	same part <(head -n 10 text)
	has "$(gregor group list)" '^readers +Empty +consumer'
	has "$(gregor group describe readers)" "^text-lz4 +0 +10 +$(wc -l <text) "
	has "$(gregor group reset readers --to 5)" '^text-lz4 +0 +10 +5 +-5'
	is "$(gregor consume text-lz4 -g readers -n 1)" "$(sed -n 6p text)"
	gregor group delete readers
	hasnt "$(gregor group list)" readers

	step "records as arguments, topic patterns, offset ranges and record deletion"
	gregor topic create --bootstrap-server "$BOOTSTRAP" --topic args --partitions 1 --replication-factor 1
	gregor produce args one 'two words' three
	is "$(gregor consume --topic args --from-beginning --max-messages 1)" one
	is "$(gregor consume --regex 'arg.' --offset 1 --until 2)" "two words"
	has "$(gregor topic trim args --before 2)" '^args +0 +0 +2 +2'
	is "$(gregor consume args -e)" three

	step "health, partitions and leaders"
	gregor health -b "$BOOTSTRAP"
	has "$(gregor status)" '^status +healthy'
	has "$(gregor partition list args)" '^args +0 +0 +0 +0'
	gregor partition elect args
	is "$(gregor partition moves -o json)" '[]'

	step "settings, cluster description and topic deletion"
	gregor config set --topic people retention.ms=3600000
	has "$(gregor config get --topic people retention.ms)" '3600000 +topic'
	gregor topic alter people -p 5
	has "$(gregor topic describe people)" '^partitions +5$'
	has "$(gregor cluster describe)" "^ +0 +$BOOTSTRAP"
	gregor topic delete people
	hasnt "$(gregor topic list)" people
	has "$(gregor consume people -e 2>&1 || true)" 'topic "people" does not exist'
	gregor bench produce --records 20000 --size 100 >/dev/null
}

# gregor_connect uses "gregor connect" to copy a growing file to a topic, and from there to another file. It kills the
# worker three times while the source is writing. The topic must contain each line exactly once. The sink may duplicate
# lines, but must not lose any.
gregor_connect() {
	gregor version | awk 'NR == 1 { print $2 }' >"$WORK/version"
	local round worker size=0 lines=20000
	export GREGOR_CONNECT=http://127.0.0.1:$(free_port)
	cat >worker.properties <<-END
		bootstrap.servers=$BOOTSTRAPS
		listeners=$GREGOR_CONNECT
		key.converter=org.apache.kafka.connect.storage.StringConverter
		value.converter=org.apache.kafka.connect.storage.StringConverter
		session.timeout.ms=6000
		heartbeat.interval.ms=500
		scheduled.rebalance.max.delay.ms=0
	END
	gregor topic create lines -p 1
	for round in 0 1 2 3; do
		seq $((round * lines + 1)) $(((round + 1) * lines)) >>in
		"${BIN:-$ROOT/bin/gregor}" connect --config worker.properties 2>>worker.log &
		worker=$!
		if [ $round = 0 ]; then
			until_true 60 curl -fs -o /dev/null "$GREGOR_CONNECT/health"
			gregor connector create name=write connector.class=FileStreamSink file="$PWD/out" topics=lines
			gregor connector create name=read connector.class=FileStreamSource file="$PWD/in" topic=lines batch.size=100 exactly.once.support=required
		fi
		[ $round -lt 3 ] || break
		until_true 60 more_lines "$size"
		kill -KILL $worker
		wait $worker || true
		size=$(gregor consume lines -e | wc -l)
		step "killed the worker after $size records"
	done
	until_true 120 grep -qsx $((4 * lines)) out
	gregor connector list
	gregor consume lines -e --isolation committed >back
	same in back
	same in <(sort -nu out)
}
more_lines() { [ "$(gregor consume lines -e | wc -l)" -gt "$1" ]; }

source "$COMPAT/gregor/session.sh"
