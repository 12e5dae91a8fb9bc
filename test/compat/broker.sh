# Starts the brokers for a case: Gregor or Apache Kafka. Sourced by test/compat/run.
#
# broker_start NAME SETTINGS COUNT starts COUNT nodes. SETTINGS contains additional settings, one key=value per line.
# The function exports:
#   BOOTSTRAP, PORT    the address (host:port) and port of the first node
#   BOOTSTRAPS, PORTS  the same for all nodes, separated by commas
#   LOG_DIR            the log directory of the first node
#   NODES_DIR          the directory that holds the control files for scripts/keep-running

BROKER=
BROKER_LOG=/dev/null

# Settings shared by all brokers.
settings=group.initial.rebalance.delay.ms=0

# The port is below the range that the kernel gives to other sockets, so it stays free while its node is down.
# It is also below the ports of the browser tests and of test/harness, which may run at the same time.
free_port() {
	python3 -c '
import random, socket
while True:
    port = random.randrange(10000, 19000)
    with socket.socket() as s:
        if s.connect_ex(("127.0.0.1", port)):
            break
print(port)'
}

broker_start() {
	PORT=$(free_port)
	BOOTSTRAP=127.0.0.1:$PORT BOOTSTRAPS=127.0.0.1:$PORT PORTS=$PORT
	BROKER_LOG=$TEMPORARY/$1.broker.log
	NODES_DIR=$TEMPORARY/$1.data
	local one _ restart=
	for _ in $(seq 2 "$3"); do
		one=$(free_port)
		PORTS=$PORTS,$one BOOTSTRAPS=$BOOTSTRAPS,127.0.0.1:$one
	done
	[ "$3" -eq 1 ] || restart=1
	LOG_DIR=$NODES_DIR/node-0/logs
	[ "$AGAINST" = gregor ] || LOG_DIR=$NODES_DIR/node-0/data
	RESTART=$restart cluster "$NODES_DIR" "$PORTS" "$settings"$'\n'"$2" >"$BROKER_LOG" 2>&1 &
	BROKER=$!
	export BOOTSTRAP BOOTSTRAPS PORT PORTS LOG_DIR BROKER_LOG NODES_DIR
	for one in ${PORTS//,/ }; do wait_for "$one" || return 1; done
}

# cluster DIR PORTS SETTINGS runs nodes in the foreground and replaces the shell, so call it in a subshell. FIRST_ID,
# RACKS, ADVERTISED, INTERNAL, LISTENERS and RESTART mean the same as for scripts/start-cluster.
cluster() {
	case $AGAINST in
	gregor) PORTS=$2 DIR=$1 CONFIG=$3 exec "$ROOT/scripts/start-cluster" ;;
	kafka) kafka_cluster "$@" ;;
	*) echo "invalid AGAINST=$AGAINST: use gregor or kafka" >&2; return 1 ;;
	esac
}

# kafka_cluster does the same with Apache Kafka. Each node is a broker and a controller.
kafka_cluster() {
	local dir=$1 ports=(${2//,/ }) internal advertised racks
	local first=${FIRST_ID:-0} jars="$CACHE/java/$KAFKA_VERSION/*" count=${#ports[@]} voters= n controllers=()
	[ -e "$CACHE/java/$KAFKA_VERSION/.done" ] || return 1
	mkdir -p "$dir"
	IFS=, read -ra internal <<<"${INTERNAL:-}"
	IFS=, read -ra advertised <<<"${ADVERTISED:-}"
	IFS=, read -ra racks <<<"${RACKS:-}"
	local copies=$((count < 3 ? count : 3))
	for n in "${!ports[@]}"; do
		controllers+=("$(free_port)")
		voters=$voters,$((first + n))@127.0.0.1:${controllers[n]}
	done
	local nodes=()
	for n in "${!ports[@]}"; do
		local id=$((first + n)) file=$dir/node-$((first + n)).properties
		cat >"$file" <<-END
			node.id=$id
			process.roles=broker,controller
			listeners=PLAINTEXT://127.0.0.1:${ports[n]},CONTROLLER://127.0.0.1:${controllers[n]}${internal[n]:+,INTERNAL://127.0.0.1:${internal[n]:-}}${LISTENERS:+,$LISTENERS}
			advertised.listeners=PLAINTEXT://${advertised[n]:-127.0.0.1:${ports[n]}}${internal[n]:+,INTERNAL://127.0.0.1:${internal[n]:-}}${LISTENERS:+,$LISTENERS}
			listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL
			${internal[n]:+inter.broker.listener.name=INTERNAL}
			controller.listener.names=CONTROLLER
			controller.quorum.voters=${voters#,}
			log.dirs=$dir/node-$id/data
			${racks[n]:+broker.rack=${racks[n]}}
			default.replication.factor=$copies
			offsets.topic.replication.factor=$copies
			transaction.state.log.replication.factor=$copies
			transaction.state.log.min.isr=1
			share.coordinator.state.topic.replication.factor=$copies
			share.coordinator.state.topic.min.isr=1
			$3
		END
		java -cp "$jars" kafka.tools.StorageTool format -t AAAAAAAAQACAAAAAAAAAAA -c "$file" || return 1
		${RESTART:+"$ROOT/scripts/keep-running" "$dir/node-$id"} java -Xmx1g -cp "$jars" kafka.Kafka "$file" &
		nodes+=($!)
	done
	trap 'kill -TERM "${nodes[@]}"; wait; exit' TERM INT HUP
	wait -n
	# Without RESTART, stop all nodes when one exits.
	kill -TERM "${nodes[@]}" 2>/dev/null
	wait
}

# wait_for PORT waits until a process listens on the port. It fails after a minute, or if the broker exits.
wait_for() {
	local _
	for _ in $(seq 600); do
		(exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null && return 0
		broker_alive || return 1
		sleep 0.1
	done
	return 1
}

broker_alive() { [ -n "$BROKER" ] && kill -0 "$BROKER" 2>/dev/null; }

broker_stop() {
	[ -n "$BROKER" ] || return 0
	kill -TERM "$BROKER" 2>/dev/null
	for _ in $(seq 200); do
		kill -0 "$BROKER" 2>/dev/null || break
		sleep 0.1
	done
	kill -KILL "$BROKER" 2>/dev/null
	wait "$BROKER" 2>/dev/null
	BROKER=
	# The data can be large, and the logs are enough to explain a failure.
	[ -n "${KEEP:-}" ] || rm -rf "$NODES_DIR"
}

# The functions below are for cases with several nodes.

# node_port ID prints the port of a node.
node_port() { echo "$PORTS" | cut -d, -f$(($1 - ${FIRST_ID:-0} + 1)); }

# node_down ID [SIGNAL] stops a node, which stays down until node_up starts it again. The default signal is KILL.
node_down() {
	local process _
	process=$(cat "$NODES_DIR/node-$1.pid")
	touch "$NODES_DIR/node-$1.down"
	kill "-${2:-KILL}" "$process"
	for _ in $(seq 600); do
		kill -0 "$process" 2>/dev/null || return 0
		sleep 0.05
	done
	die "node $1 did not stop within 30 seconds"
}

# node_up ID starts a node that is down, and waits until it accepts connections.
node_up() {
	local _
	rm -f "$NODES_DIR/node-$1.down"
	for _ in $(seq 600); do
		(exec 3<>"/dev/tcp/127.0.0.1/$(node_port "$1")") 2>/dev/null && return 0
		sleep 0.1
	done
	die "node $1 did not accept connections within 60 seconds"
}

# kill_nodes kills each of three nodes in turn and restarts it after two seconds.
kill_nodes() {
	local id
	for id in 0 1 2; do
		node_down $id
		sleep 2
		node_up $id
		until_true 60 serving 3
		sleep 2
	done
}

# until_true SECONDS COMMAND… retries a command until it succeeds. It fails the case after SECONDS.
until_true() {
	local end=$((SECONDS + $1))
	while ! "${@:2}"; do
		[ "$SECONDS" -lt "$end" ] || die "still failing after $1 s: ${*:2}"
		sleep 0.3
	done
}

# serving COUNT succeeds if COUNT nodes are running and the metadata quorum has at least three voters, so that one node
# can be killed.
serving() {
	gregor cluster describe -o json | python3 -c '
import json, sys
d = json.load(sys.stdin)
nodes = sum(not b["fenced"] for b in d["brokers"])
voters = sum(m["role"] != "observer" for m in d["quorum"]["members"])
sys.exit(nodes != int(sys.argv[1]) or voters < 3)' "$1"
}

# in_sync TOPIC succeeds if all replicas of a topic are in sync.
in_sync() {
	gregor topic describe "$1" -o json | python3 -c 'import json, sys; sys.exit(any(len(p["isr"]) < len(p["replicas"]) for p in json.load(sys.stdin)[0]["partition_list"]))'
}

# led_by ID TOPIC [FLAG…] prints the number of the topic's first partition whose leader is node ID.
led_by() {
	gregor topic describe "$2" "${@:3}" -o json | python3 -c '
import json, sys
print(*[p["partition"] for p in json.load(sys.stdin)[0]["partition_list"] if p["leader"] == int(sys.argv[1])][:1])' "$1"
}
