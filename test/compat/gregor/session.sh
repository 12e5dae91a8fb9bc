# Runs the terminal session that docs/secure/start.md shows, with each machine in its own network namespace. Sourced by
# cases.sh.

case_add gregor-session gregor - quick install_session gregor_session 300

install_session() {
	install_gregor
	install_java
	install_confluent_python
	apt_need ip iproute2
}

# on MACHINE COMMAND… runs a command on one of the machines, each of which has its own home directory.
on() {
	local machine=$1
	shift
	(cd "$WORK/$machine" && exec env -u XDG_DATA_HOME HOME="$WORK/$machine" PATH="$WORK/bin:$PATH" nsenter -n -t "${machines[$machine]}" "$@")
}

# start_machines starts node1 to node3 with the addresses 10.0.0.1 to 10.0.0.3. node1 also hosts the bridge that
# connects them.
start_machines() {
	local n
	for n in 1 2 3; do
		mkdir -p "$WORK/node$n"
		unshare -n sleep infinity &
		machines[node$n]=$!
		until_true 10 different_network $!
		on node$n ip link set lo up
	done
	on node1 ip link add network type bridge
	on node1 ip address add 10.0.0.1/24 dev network
	on node1 ip link set network up
	for n in 2 3; do
		on node1 ip link add "to$n" master network type veth peer name network netns "${machines[node$n]}"
		on node1 ip link set "to$n" up
		on node$n ip address add 10.0.0.$n/24 dev network
		on node$n ip link set network up
	done
}
different_network() { [ "$(readlink "/proc/$1/ns/net")" != "$(readlink /proc/self/ns/net)" ]; }

gregor_session() {
	[ "$AGAINST" = gregor ] || skip "it starts a secure cluster with gregor"
	unshare -n true 2>/dev/null || skip "it needs permission to create network namespaces"
	local -A machines
	local line machine command output= invitation= commands=0
	mkdir bin
	ln -s "${BIN:-$ROOT/bin/gregor}" bin/gregor
	start_machines
	while read -r line <&3; do
		step "$line"
		machine=${line%%\$ *} command=${line#*\$ } commands=$((commands + 1))
		command=${command/INVITATION/$invitation}
		case $command in
		"gregor start"*)
			on "$machine" $command >"$machine.log" 2>&1 &
			until_true 60 on "$machine" gregor health 2>/dev/null
			;;
		*)
			output=$(on "$machine" $command)
			echo "$output"
			invitation=$(grep -o 'gregor1-[^ ]*' <<<"$output" || echo "$invitation")
			;;
		esac
		[[ $command != "gregor user allow"* ]] || session_clients
	done 3< <(grep -E '^node[1-3]\$ ' "$ROOT/docs/secure/start.md")
	has "$output" 'denied'
	[ "$commands" -gt 5 ] && [ "$commands" -le 10 ] || die "the session has $commands commands"
}

# session_clients runs Java and Python clients with the settings that "gregor user create" has written.
session_clients() {
	local python=$CACHE/python/confluent-kafka-$CONFLUENT_PYTHON/bin/python
	local java="java -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp $CACHE/java/$KAFKA_VERSION/* org.apache.kafka.tools"
	local options="--bootstrap-server 10.0.0.1:9092 --topic orders --command-config shop/java.properties"
	step "Java"
	set -f # the class path contains a *
	seq 5 | on node1 $java.ConsoleProducer $options
	is "$(on node1 $java.consumer.ConsoleConsumer $options --group readers --from-beginning --max-messages 5 | sort)" "$(seq 5)"
	set +f
	step "Python"
	is "$(grep -v '^#' node1/shop/librdkafka.conf | on node1 "$python" "$COMPAT/confluent/secure.py" orders | sort)" "$(seq 5)"
	step "an unauthorized topic"
	has "$(grep -v '^#' node1/shop/librdkafka.conf | on node1 "$python" "$COMPAT/confluent/secure.py" payments 2>&1 || true)" TOPIC_AUTHORIZATION_FAILED
}
