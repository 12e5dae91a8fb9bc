# kafka-go: its own tests and our test program.

KAFKA_GO=v0.4.51

# See test/compat/SKIPPED.md. KAFKA_GO_SKIP lists the tests to skip, and KAFKA_GO_BELOW the subtests. A test with
# skipped subtests runs separately.
KAFKA_GO_SKIP='UserScramCredentials|^TestReaderReadCompactedMessage$'
KAFKA_GO_BELOW='TestConn/^nettest
TestReaderConsumerGroup/^(verify_offset_committed|consumer_group_commits_on_close|consumer_group_rebalance$)'

case_add kafka-go kafka-go $KAFKA_GO quick install_kafka_go kafka_go 180
case_add kafka-go-tests kafka-go $KAFKA_GO full install_kafka_go_tests kafka_go_tests 500

install_kafka_go() { go_program kafka-go; }
kafka_go() { "$CACHE/go/kafka-go" "$BOOTSTRAP"; }

install_kafka_go_tests() { once kafka-go-tests/$KAFKA_GO go_module "github.com/segmentio/kafka-go@$KAFKA_GO"; }

# The tests need a broker with id 1 at localhost:9092. The broker and the tests run in their own network namespace, in
# which this port is always free.
kafka_go_tests() {
	[ "$AGAINST" = gregor ] || skip "it needs a Gregor node in a network namespace"
	{ unshare -n true && command -v ip; } >/dev/null 2>&1 || skip "it needs permission to create network namespaces"
	# kafka-go's go.mod lacks indirect dependencies. -mod=mod adds them to our copy of it.
	(cd "$CACHE/kafka-go-tests/$KAFKA_GO" && go test -mod=mod -c -o "$WORK/test" .)
	(cd "$CACHE/kafka-go-tests/$KAFKA_GO" && go test -mod=mod -c -o "$WORK/test-sasl" ./sasl)
	export KAFKA_GO_SKIP KAFKA_GO_BELOW KAFKA_GO
	export -f gregor
	unshare -n bash -c '
		ip link set lo up
		CONFIG="message.max.bytes=200000000
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
allow.everyone.if.no.acl.found=true
super.users=User:ANONYMOUS"
		export CONFIG LISTENERS=SASL_PLAINTEXT://127.0.0.1:9093 BOOTSTRAPS=localhost:9092
		FIRST_ID=1 PORTS=9092 ADVERTISED=PLAINTEXT://localhost:9092 DIR=$WORK/data "$ROOT/scripts/start-cluster" >"$WORK/broker.log" 2>&1 &
		broker=$!
		trap "kill $broker; wait $broker" EXIT
		for _ in $(seq 100); do (exec 3<>/dev/tcp/127.0.0.1/9092) 2>/dev/null && break; sleep 0.1; done
		gregor user create adminplain --password-file <(echo admin-secret)
		gregor user create adminscram256 --password-file <(echo admin-secret-256)
		gregor user create adminscram512 --password-file <(echo admin-secret-512)
		gregor topic create test-writer-0
		cd "$CACHE/kafka-go-tests/$KAFKA_GO"
		run() { KAFKA_VERSION=3.7.0 "$WORK/test" -test.v -test.timeout 400s "$@" >>"$WORK/out" 2>&1 || status=1; }
		status=0 above=
		while read -r below; do
			run -test.run "^${below%%/*}$" -test.skip "^${below%%/*}$/${below#*/}"
			above="$above|^${below%%/*}$"
		done <<<"$KAFKA_GO_BELOW"
		run -test.skip "$KAFKA_GO_SKIP$above"
		KAFKA_VERSION=4.0.0 "$WORK/test-sasl" -test.v >>"$WORK/out" 2>&1 || status=1
		exit $status
	' || { grep -E -B 6 '^ *--- FAIL|^panic:' "$WORK/out" | tail -n 60; return 1; }
	[ "$(grep -c '^--- PASS' "$WORK/out")" -ge 120 ] || die "fewer than 120 tests passed"
}
