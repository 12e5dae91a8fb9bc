# sarama: its own functional tests and our test program.

SARAMA=v1.63.0
TOXIPROXY=v2.12.0

# See test/compat/SKIPPED.md.
# The test below produces with acks=1 and immediately reads the latest offset. In Gregor, that offset includes a record
# only when all in-sync replicas have it on disk, which is a few milliseconds later than in Kafka.
SARAMA_HASTE='^TestFuncAdminListOffsets$'

case_add sarama sarama $SARAMA quick install_sarama sarama 180
case_add sarama-secure sarama $SARAMA full install_sarama sarama_secure
case_add sarama-functional sarama $SARAMA full install_sarama_functional sarama_functional 1200

install_sarama() { go_program sarama; }
sarama() { "$CACHE/go/sarama" "$BOOTSTRAP"; }
sarama_secure() { secure "SASL Authentication failed" "failed to verify certificate" "not authorized to access this topic" "$CACHE/go/sarama"; }

install_sarama_functional() {
	install_java
	install_gregor
	once sarama-tests/$SARAMA go_module "github.com/IBM/sarama@$SARAMA"
	once toxiproxy/$TOXIPROXY go_module "github.com/Shopify/toxiproxy/v2@$TOXIPROXY"
	[ -x "$CACHE/go/toxiproxy" ] || (cd "$CACHE/toxiproxy/$TOXIPROXY" && go build -o "$CACHE/go/toxiproxy" ./cmd/server)
	(cd "$CACHE/sarama-tests/$SARAMA" && go test -c -tags functional -o "$CACHE/go/sarama.test" .)
}

# The tests use docker compose to start five brokers behind a proxy that breaks connections, to stop and start
# brokers, and to run Kafka's tools in the containers. Here, this function starts five nodes and the proxy, and the
# sarama/docker script stands in for docker. Network and mount namespaces provide the names, ports and paths of the
# containers.
sarama_functional() {
	{ unshare -n -m true && command -v ip; } >/dev/null 2>&1 || skip "it needs permission to create network namespaces"
	export SARAMA
	# The case does not use the node that test/compat/run has started. It starts its own nodes in new namespaces.
	[ -n "${INSIDE:-}" ] || exec unshare -n -m env INSIDE=1 bash "$COMPAT/run" --one=sarama-functional
	ip link set lo up
	export FIRST_ID=1 RESTART=1 RACKS=1,2,3,4,5 NODES_DIR=$WORK/nodes PORTS=19091,19092,19093,19094,19095 INTERNAL=9091,9191,9291,9391,9491
	export ADVERTISED=localhost:29091,localhost:29092,localhost:29093,localhost:29094,localhost:29095
	BROKER_LOG=$WORK/nodes.log BOOTSTRAP=127.0.0.1:19091 BOOTSTRAPS=127.0.0.1:19091
	export BROKER_LOG
	sarama_places
	# The same settings as in the tests' docker-compose.yml and Kafka's server.properties.
	cluster "$NODES_DIR" "$PORTS" "$settings"'
auto.create.topics.enable=false
default.replication.factor=2
offsets.topic.replication.factor=2
transaction.state.log.replication.factor=2
transaction.state.log.min.isr=1
replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector' >"$BROKER_LOG" 2>&1 &
	BROKER=$!
	python3 -c 'import json; print(json.dumps([{"name": "kafka%d" % i, "listen": "0.0.0.0:%d" % (29090 + i), "upstream": "127.0.0.1:%d" % (19090 + i), "enabled": True} for i in range(1, 6)]))' >proxies.json
	"$CACHE/go/toxiproxy" -host 127.0.0.1 -port 8474 -config proxies.json >toxiproxy.log 2>&1 &
	local proxy=$! status=0 port ran
	for port in ${PORTS//,/ } 8474; do wait_for "$port" || die "nothing listens on port $port"; done
	until_true 60 serving 5
	cd "$CACHE/sarama-tests/$SARAMA"
	sarama_tests -test.skip "$SARAMA_HASTE" ${SARAMA_RUN:+-test.run "$SARAMA_RUN"} || status=$?
	# With this setting, the latest offset advances without waiting for the disks. Kafka behaves like this, too.
	[ "$AGAINST" = kafka ] || gregor config set --broker-defaults log.ack.durability=memory
	[ -n "${SARAMA_RUN:-}" ] || sarama_tests -test.run "$SARAMA_HASTE" || status=$?
	kill $proxy "$BROKER" 2>/dev/null
	wait
	grep -E '^ *--- SKIP' "$WORK/out" || true
	[ $status -eq 0 ] || { grep -E -A 25 '^ *--- FAIL|^panic:|Error Trace' "$WORK/out" | cut -c1-300 | tail -n 100; return 1; }
	ran=$(grep -c '^--- PASS' "$WORK/out")
	echo "$ran tests passed"
	[ -n "${SARAMA_RUN:-}" ] || [ "$ran" -ge 60 ] || die "only $ran tests ran"
}

sarama_tests() {
	PATH=$COMPAT/sarama:$PATH KAFKA_VERSION=$KAFKA_VERSION "$CACHE/go/sarama.test" -test.v -test.timeout 18m ${SARAMA_COUNT:+-test.count=$SARAMA_COUNT} "$@" >>"$WORK/out" 2>&1
}

# sarama_places creates what the tests expect in the containers: Kafka's tools in /opt/kafka-VERSION/bin, and the host
# names kafka-1 to kafka-5.
sarama_places() {
	local tool class
	mkdir -p "$WORK/opt/kafka-$KAFKA_VERSION/bin"
	for tool in console-producer=org.apache.kafka.tools.ConsoleProducer console-consumer=org.apache.kafka.tools.consumer.ConsoleConsumer \
		verifiable-consumer=org.apache.kafka.tools.VerifiableConsumer; do
		class=${tool#*=}
		printf '#!/bin/sh\nexec java -Xmx256m -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "%s/java/%s/*" %s "$@"\n' "$CACHE" "$KAFKA_VERSION" "$class" \
			>"$WORK/opt/kafka-$KAFKA_VERSION/bin/kafka-${tool%%=*}.sh"
	done
	chmod +x "$WORK/opt/kafka-$KAFKA_VERSION/bin/"*.sh
	mount --bind "$WORK/opt" /opt
	{ cat /etc/hosts; echo "127.0.0.1 kafka-1 kafka-2 kafka-3 kafka-4 kafka-5"; } >"$WORK/hosts"
	mount --bind "$WORK/hosts" /etc/hosts
}
