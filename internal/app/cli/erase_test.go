package cli

// These tests erase a key where it has other bytes, or is in another topic.

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
)

// produceWithKeySchema registers the next version of t-key, a record with some fields, and produces lines of the form "KEY VALUE".
func (sh queryShell) produceWithKeySchema(fields string, lines ...string) {
	sh.t.Helper()
	sh.says("topic create --if-not-exists -p 1 t")
	sh.must(`{"type":"record","name":"Key","fields":[`+fields+`]}`, "schema", "register", "t-key", "-", "--type", "avro")
	sh.must(strings.Join(lines, "\n")+"\n", "produce", "t", "--key-delimiter", " ", "--key-schema", "t-key")
}

// keeps checks the values of a topic, apart from its tombstones.
func (sh queryShell) keeps(topic, want string) {
	sh.t.Helper()
	values := sh.must("", "consume", topic, "-e", "-f", "%v ")
	if got := strings.Join(strings.Fields(values), " "); got != want {
		sh.t.Errorf("%s has %q, want %q", topic, got, want)
	}
}

const idField = `{"name":"id","type":"int"}`

func TestEraseCoversAllVersionsOfTheKeySchema(t *testing.T) {
	sh := newQueryShell(t)
	sh.produceWithKeySchema(idField, `{"id":7} first`, `{"id":8} kept`)
	sh.produceWithKeySchema(idField+`,{"name":"region","type":"string","default":"eu"}`,
		`{"id":7,"region":"eu"} second`, `{"id":7,"region":"us"} other`, `{"id":8,"region":"us"} third`)
	sh.says("schema delete t-key --version 1 --yes")
	sh.says(`topic erase t --key '{"id":7,"region":"eu"}' --key-schema t-key --yes`, "erased the key from topic t")
	sh.keeps("t", "kept other third")

	// The first version's {"id":8} is read with the region eu, so it is another key.
	sh.exits(command.StatusUnchecked, `topic erase t --key '{"id":8,"region":"us"}' --key-schema t-key --yes`, "version 1 of t-key")
	sh.keeps("t", "kept other")
}

func TestEraseFailsIfTheKeyDoesNotFitAVersion(t *testing.T) {
	sh := newQueryShell(t)
	sh.produceWithKeySchema(idField+`,{"name":"shop","type":"string"}`, `{"id":7,"shop":"a"} first`)
	sh.produceWithKeySchema(idField, `{"id":7} second`)
	const erase = `topic erase t --key '{"id":7}' --key-schema t-key --yes`
	r := sh.exits(command.StatusUnchecked, erase, "not reached: the keys of version 1 of t-key", "shop")
	sh.keeps("t", "first")
	sh.says(erase + " --allow-unchecked")
	sh.says(`topic erase t --key '{"id":7,"shop":"a"}' --yes ` + sh.printed(`--key-schema \S+`, r.stdout))
	sh.keeps("t", "")
}

// rejectAll makes a share group reject the records of some topics, and waits for its n dead letters.
func (sh queryShell) rejectAll(group string, n int, topics ...string) {
	sh.t.Helper()
	sh.says("config set --group " + group + " share.auto.offset.reset=earliest errors.deadletterqueue.topic.name=dlq." + group +
		" errors.deadletterqueue.copy.record.enable=true")
	worker := clientNamed(sh.t, sh.node.Addresses()[0].String(), "worker", kgo.ShareGroup(group), kgo.ConsumeTopics(topics...))
	for left := n; left > 0; {
		for _, r := range worker.PollFetches(sh.t.Context()).Records() {
			r.Ack(kgo.AckReject)
			left--
		}
	}
	if err := worker.FlushAcks(sh.t.Context()); err != nil {
		sh.t.Fatal(err)
	}
	sh.untilOutput(strings.Repeat("x", n), "consume", "dlq."+group, "-e", "-f", "x")
}

func TestEraseCoversTheDeadLettersOfItsTopic(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("jobs", `ann {"n":"secret"}`, `bob {"n":"kept"}`)
	sh.send("other", "ann unrelated")
	sh.rejectAll("workers", 2, "jobs")
	sh.rejectAll("strangers", 1, "other")
	sh.sql("SET 'errors.tolerance' = 'all'; SET 'errors.deadletterqueue.topic.name' = 'bad'; " +
		"CREATE TABLE numbers AS SELECT CAST(n AS INT) AS n FROM jobs")
	sh.eventually("kept", "consume", "bad", "-e")

	sh.says("topic erase jobs --key ann --dry-run", "topic dlq.workers would lose", "topic bad would lose")
	sh.says("topic erase jobs --key ann --yes", "erased its dead letters from topic bad", "erased its dead letters from topic dlq.workers")
	for _, topic := range []string{"jobs", "dlq.workers", "bad"} {
		sh.keeps(topic, `{"n":"kept"}`)
	}
	sh.keeps("dlq.strangers", "unrelated")
	sh.says("topic erase jobs --key ann --yes")
	sh.says("group redrive workers --dry-run")
}

func TestEraseLeavesDeadLettersThatShareTheirKeyWithAnotherTopic(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("jobs", "7 secret")
	sh.send("other", "7 unrelated")
	sh.rejectAll("workers", 2, "jobs", "other")
	r := sh.exits(command.StatusUnchecked, "topic erase jobs --key 7 --yes", "not reached: the dead letters in topic dlq.workers")
	sh.says("consume dlq.workers -e", "unrelated")
	sh.says(strings.TrimPrefix(sh.printed(`gregor topic erase dlq.workers .*`, r.stdout), "gregor ") + " --yes")
	sh.keeps("dlq.workers", "")
}

func TestEraseKeepsAnEarlierTopicUnlessItHasTheKey(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("accounts", "bob earlier")
	sh.says("topic delete accounts --yes")
	sh.send("accounts", "ann secret")
	sh.says("topic erase accounts --key ann --yes", "1 entry of an earlier topic, but only if that has the key")
	id := sh.entries()[0].ID
	sh.says("trash restore " + id + " --as earlier")
	sh.keeps("earlier", "earlier")

	r := sh.says("topic erase accounts --key bob --yes", "an earlier topic accounts had the key", "discarded its entry "+id)
	if strings.Contains(r.stdout, "not found") {
		t.Errorf("the key was found, but the command says:\n%s", r.stdout)
	}
	sh.exits(1, "trash restore "+id+" --as again", "was erased")
}

func TestEraseSearchesTheObjectsOfAnEarlierTopic(t *testing.T) {
	t.Parallel()
	b, _ := apptest.StartTiered(t, "old")
	sh := newShell(t)
	sh.set("GREGOR_BOOTSTRAP", b.Daemon.Addresses()[0].String())
	sh.says("topic delete old --yes")
	sh.says("topic create old -p 1")
	restore := "trash restore " + sh.entries()[0].ID + " --as earlier --dry-run"
	sh.says("topic erase old --key stranger --yes")
	sh.says(restore)
	sh.says("topic erase old --key k0 --yes") // only the bucket has it
	sh.exits(1, restore, "was erased")
}

func TestEraseFailsIfItMayNotSearchTheDeadLetters(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	g.start()
	g.addUser("ann")
	g.do("topic create pay bad -p 1", "produce pay -k bob secret", "user allow ann --consume pay --produce pay --right delete=pay",
		"user allow ann --right describe=cluster")
	const erase = "topic erase pay --key bob --yes -o json"
	g.want("ann", erase, 0, `"done": true`) // the cluster has no connectors

	g.do("connector create name=copy connector.class=FileStreamSink topics=pay errors.tolerance=all " +
		"errors.deadletterqueue.topic.name=bad file=" + filepath.Join(g.dir, "copy"))
	g.want("ann", erase, command.StatusUnchecked, `"done": false`, "the dead letters in topic bad")
	g.want(host.AdminUser, erase, 0, `"done": true`)

	g.do("user revoke ann --right describe=cluster")
	g.want("ann", erase, command.StatusUnchecked, `"done": false`, "the dead letters of sinks and queries")
	g.want("ann", erase+" --allow-unchecked", 0, `"done": false`)
}
