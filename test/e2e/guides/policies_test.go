//go:build integration && linux

package guides

import (
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// setPolicy sets the manual's example of a topic policy, under which all of Gregor's features must work.
func (r *reader) setPolicy() {
	r.run("(PATH=$PWD/bin:$PATH\n"+r.fencedBlocks("docs/operate/policies.md", "sh")[0]+")", `^(all brokers: set [^\n]*\n)+$`)
}

// expect is like run, but the test goes on after a failure.
func (r *reader) expect(text, want string) {
	r.Helper()
	if err := r.try(text, want); err != nil {
		r.Error(err)
	}
}

func TestPoliciesGuide(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	r.follow([]string{"docs/operate/policies.md"}, nil)
	r.expect("! gregor topic create wide -p 65", `partitions is 65.*topic.policy.exempt.*Ask the platform team`)
	r.expect("! gregor topic create accounts -c key.index.enable=true", `would delete its events.*topic.policy.exempt`)
	r.expect("gregor topic create prices -c cleanup.policy=compact; gregor doctor || true", `topic prices: with cleanup.policy=compact`)

	r.run("gregor export | sed 's/2592000000/30d/; s/8388608/8MiB/' | tee units.yaml", `30d.*8MiB`)
	r.expect("gregor apply -f units.yaml --dry-run > plan; ! grep topic.policy plan", "")

	const set, broken = "gregor config set --broker-defaults ", `the defaults break the policy.*retention.ms\s+is\s+604800000`
	r.expect(set+"topic.policy.configs=retention.ms=..259200000 --dry-run", broken)
	r.expect(set+"topic.policy.configs=retention.ms=..259200000", broken)
	r.expect("gregor doctor || true", broken)
	r.expect(set+"topic.policy.configs=retention.ms=..2d log.retention.ms=86400000", `^(all brokers: set [^\n]*\n)+$`)
	r.expect(set+"topic.policy.replicas=3..", `the defaults break the policy.*replicas is 1`)
}

func TestFeaturesWorkUnderTheManualsPolicy(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	r.setPolicy()
	r.run("gregor topic create accounts -c key.index.enable=true", "created")
	r.captureAndRepair()

	r.open("old", "gregor start --data-dir old --listen 127.0.0.2:9092 --http off", serving)
	r.run("gregor topic create invoices -c retention.ms=-1 -b old:9092; seq 30 | gregor produce invoices -b old:9092", "")
	r.run("gregor consume invoices -g billing --from-beginning -e -b old:9092", "30")
	r.run("gregor connector create name=old connector.class=Mirror source.cluster.bootstrap.servers=old:9092", "")
	r.until("gregor consume invoices -e | wc -l", "30")
	r.until("gregor group describe billing", "invoices")
}

// captureAndRepair follows a table with a capital in its name, with heartbeats, and repairs a row that another program has overwritten.
func (r *reader) captureAndRepair() {
	db := connecttest.StartPostgres(r)
	db.Run("CREATE DATABASE crm")
	r.forward(5432, db.Port)
	r.env = append(r.env, "PGHOST=localhost", "PGUSER=postgres")
	r.run(`psql crm -c 'CREATE TABLE "User" (id int PRIMARY KEY, age int); INSERT INTO "User" VALUES (1, 30)'`, "")
	r.run("gregor connector create name=crm connector.class=PostgresConnector topic.prefix=crm heartbeat.interval.ms=200 "+
		"database.hostname=localhost database.dbname=crm database.user=postgres", "")
	r.until("gregor consume crm.public.User -e --isolation committed", "age")
	r.until("gregor consume __debezium-heartbeat.crm -e", "ts_ms")
	r.run(`gregor produce crm.public.User -k '{"id":1}' '{"id":1,"age":31}'`, "")

	const repair = "gregor connector verify crm public.User --repair --yes"
	r.run("gregor config unset --broker-defaults topic.policy.exempt", "")
	r.expect("! "+repair+" > refusal 2>&1; cat refusal; test $(grep -c no-save refusal) = 0", "topic.policy.exempt")
	r.setPolicy()
	r.run(repair, "gregor-repairs.crm.public.User")
}

// The test's network has only a loopback interface, also for 0.0.0.0.
func TestImportedUserLogsInWithPlainWithoutTLS(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	const key = "sasl.plain.allow.unencrypted"
	const start = "gregor start --set listeners=PLAINTEXT://127.0.0.1:9092,SASL_PLAINTEXT://0.0.0.0:9094 " +
		"--set advertised.listeners=PLAINTEXT://127.0.0.1:9092,SASL_PLAINTEXT://127.0.0.1:9094"
	const onlyPlain = start + " --set sasl.enabled.mechanisms=PLAIN"
	const logIn = "kcat -L -b 127.0.0.1:9094 -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN " +
		"-X sasl.username=alice -X sasl.password=wonderland"
	r.expect("! "+onlyPlain, key)
	r.open("node", start, serving)
	r.write("jaas.conf", `KafkaServer { PlainLoginModule required user_alice="wonderland"; };`)
	r.expect("gregor user import jaas.conf", key)
	r.until("! "+logIn+" -m 1", "Unsupported SASL mechanism")
	r.stop("node", syscall.SIGINT)

	r.open("node", onlyPlain+" --set listener.name.sasl_plaintext."+key+"=true", serving)
	r.until(logIn, "1 brokers")
	r.run("gregor status", "accepts unencrypted passwords.*SASL_PLAINTEXT")
}
