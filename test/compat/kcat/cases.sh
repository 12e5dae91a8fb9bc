# kcat, a command-line client based on librdkafka, as packaged by Debian.

install_kcat() { apt_need kcat kcat; }
kcat_version() { dpkg-query -W -f '${Version}' kcat | sed 's/[-+].*//' >"$WORK/version"; }

case_add kcat kcat - quick install_kcat kcat_basics 120
case_add kcat-text kcat - quick install_kcat kcat_text 400
case_add kcat-cluster kcat - quick install_kcat_cluster kcat_cluster 180
case_nodes kcat-cluster 3

case_add kcat-secure kcat - full install_kcat_cluster kcat_secure
case_add kcat-secure-cluster kcat - quick install_kcat_cluster kcat_secure_cluster 120

install_kcat_cluster() { install_kcat; install_gregor; }

kcat_basics() {
	kcat_version
	step "metadata"
	has "$(kcat -b "$BOOTSTRAP" -L)" "broker 0 at $BOOTSTRAP"
	has "$(kcat -b "$BOOTSTRAP" -L -J)" '"brokers":\[\{"id":0'

	step "automatic topic creation, keys, headers and partitions"
	printf 'a:1\nb:2\nc:\n' | kcat -b "$BOOTSTRAP" -P -t basics -K: -H from=kcat -H empty= -p 0
	is "$(kcat -b "$BOOTSTRAP" -C -t basics -o beginning -e -q -f '%p %o %k=%s %h %S\n')" "0 0 a=1 from=kcat,empty= 1
0 1 b=2 from=kcat,empty= 1
0 2 c= from=kcat,empty= 0"

	step "null values"
	printf 'gone:\n' | kcat -b "$BOOTSTRAP" -P -t basics -K: -Z -p 0
	is "$(kcat -b "$BOOTSTRAP" -C -t basics -o -1 -e -q -f '%o %k %S\n')" "3 gone -1"

	step "offset ranges, last records, offsets by timestamp"
	seq 1000 | kcat -b "$BOOTSTRAP" -P -t numbers -p 0
	sleep 0.05
	local now=$(($(date +%s%N) / 1000000))
	sleep 0.05
	seq 1001 1500 | kcat -b "$BOOTSTRAP" -P -t numbers -p 0
	is "$(kcat -b "$BOOTSTRAP" -C -t numbers -o 990 -c 10 -q | paste -sd' ')" "$(seq -s ' ' 991 1000)"
	is "$(kcat -b "$BOOTSTRAP" -C -t numbers -o -3 -e -q | paste -sd' ')" "1498 1499 1500"
	is "$(kcat -b "$BOOTSTRAP" -Q -t "numbers:0:$now" | tr -d ' ')" "numbers[0]offset1000"
	is "$(kcat -b "$BOOTSTRAP" -Q -t numbers:0:-2 | tr -d ' ')" "numbers[0]offset0"
	is "$(kcat -b "$BOOTSTRAP" -Q -t numbers:0:-1 | tr -d ' ')" "numbers[0]offset1500"
	is "$(kcat -b "$BOOTSTRAP" -C -t numbers -o "s@$now" -e -q | head -n 1)" 1001

	step "all acks settings, idempotent producer"
	for acks in 0 1 all; do seq 100 | kcat -b "$BOOTSTRAP" -P -t "acks-$acks" -X acks=$acks; done
	seq 20000 | kcat -b "$BOOTSTRAP" -P -t once -p 0 -X enable.idempotence=true -X linger.ms=0
	for acks in 0 1 all; do is "$(kcat -b "$BOOTSTRAP" -C -t "acks-$acks" -o beginning -e -q | wc -l)" 100 "acks=$acks"; done
	is "$(kcat -b "$BOOTSTRAP" -C -t once -o beginning -e -q | md5sum)" "$(seq 20000 | md5sum)"

	step "group with committed offsets"
	is "$(kcat -b "$BOOTSTRAP" -G readers -c 700 -q -X auto.offset.reset=earliest numbers 2>&1 | tail -n 1)" 700
	is "$(kcat -b "$BOOTSTRAP" -G readers -c 800 -q -X auto.offset.reset=earliest numbers 2>&1 | head -n 1)" 701

	step "a record larger than max.message.bytes"
	head -c 2000000 /dev/zero | tr '\0' x >large
	has "$(kcat -b "$BOOTSTRAP" -P -t basics -p 0 -X message.max.bytes=3000000 large 2>&1 || true)" 'too large'
}

kcat_text() {
	kcat_version
	text text 52428800
	for codec in none gzip snappy lz4 zstd; do
		step "$codec: $(stat -c %s text) bytes"
		kcat -b "$BOOTSTRAP" -P -t "text-$codec" -p 0 -z $codec -l text
		kcat -b "$BOOTSTRAP" -C -t "text-$codec" -p 0 -o beginning -e -q >back
		same text back
	done
}

# kcat_cluster kills three nodes in turn, each while it leads the partition that kcat produces to. A consumer that runs
# during the kill, and another that starts afterward, must both get each line once and in order. kcat may exit once it
# has lost its connection to every node, even if it lost the connections at different times. The test therefore starts a
# new consumer for each kill.
kcat_cluster() {
	kcat_version
	local id partition lines reader
	until_true 30 serving 3
	gregor topic create lines -p 3 -r 3 -c min.insync.replicas=2
	text text "$(quick 6000000 30000000)"
	split -n l/3 -d -a 1 text part-
	lines=$(wc -l <text)
	for id in 0 1 2; do
		partition=$(led_by $id lines)
		step "kill -9 of node $id, the leader of partition $partition, while kcat produces"
		[ -n "$partition" ] || die "node $id leads no partition"
		: >reading
		kcat -b "$BOOTSTRAPS" -C -t lines -p "$partition" -o beginning -q -u >reading 2>reading.log &
		reader=$!
		{
			head -n $((lines / 6)) part-$id
			until_true 30 test -s reading >&2 # kcat exits if the node dies during its first request for metadata
			node_down $id
			tail -n +$((lines / 6 + 1)) part-$id
		} | tee -a "want-$partition" | kcat -b "$BOOTSTRAPS" -P -t lines -p "$partition" -X enable.idempotence=true -X linger.ms=5
		# Read from the other nodes while this one is down.
		kcat -b "$BOOTSTRAPS" -C -t lines -p "$partition" -o beginning -e -q >back
		same "want-$partition" back
		until_true 30 cmp -s "want-$partition" reading
		kill $reader
		node_up $id
		until_true 120 in_sync lines
	done
	step "read everything from all nodes"
	for partition in 0 1 2; do
		kcat -b "$BOOTSTRAPS" -C -t lines -p $partition -o beginning -e -q
	done | LC_ALL=C sort >back
	same <(LC_ALL=C sort text) back
}

# kcat_secure_cluster starts its own cluster of three secure nodes, and uses the settings that gregor writes for a user.
kcat_secure_cluster() {
	[ "$AGAINST" = gregor ] || skip "it starts a secure cluster with gregor"
	kcat_version
	local program=${BIN:-$ROOT/bin/gregor} how=--secure node
	# on_node ID COMMAND… runs a command as the admin on a node's machine.
	on_node() { HOME=$WORK GREGOR_DATA_DIR=$WORK/secure-$1 "$program" "${@:2}"; }
	for node in 0 1 2; do
		step "start node $node"
		# shellcheck disable=SC2086
		on_node $node start --listen "127.0.0.1:$(free_port)" --http off $how >"secure-$node.log" 2>&1 &
		until_true 30 on_node $node health
		how="--join $(on_node 0 cluster invite -o json | python3 -c 'import json, sys; print(json.load(sys.stdin)["invitation"])')"
	done
	on_node 2 topic create lines -r 3 -c min.insync.replicas=3
	on_node 1 user create shop
	has "$(kcat -F shop/librdkafka.conf -P -t lines <<<refused 2>&1 || true)" 'authorization failed|Unknown topic'
	on_node 1 user allow shop --produce lines --consume lines --group readers
	step "produce and consume"
	seq 1000 | kcat -F shop/librdkafka.conf -P -t lines -p 0
	is "$(kcat -F shop/librdkafka.conf -C -t lines -o beginning -e -q | md5sum)" "$(seq 1000 | md5sum)"
	is "$(kcat -F shop/librdkafka.conf -G readers -c 1000 -q -X auto.offset.reset=earliest lines | tail -n 1)" 1000
	step "a wrong password, and no TLS"
	has "$(kcat -F shop/librdkafka.conf -X sasl.password=wrong -L -m 5 2>&1 || true)" 'invalid credentials'
	has "$(kcat -F shop/librdkafka.conf -X security.protocol=sasl_plaintext -L -m 5 2>&1 || true)" ERROR
}

kcat_secure() {
	kcat_version
	secure "Local: Authentication failure" "certificate verify failed" "Broker: Topic authorization failed" kcat_client
}
kcat_client() { # TOPIC
	librdkafka_settings >client.conf
	seq 5 | kcat -F client.conf -P -t "$1" && kcat -F client.conf -G readers -c 5 -q -X auto.offset.reset=earliest "$1"
}
