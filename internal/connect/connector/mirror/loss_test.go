package mirror_test

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// migration is a connector named old, which copies the topic orders.
type migration struct {
	t      *testing.T
	source broker
	target *gregortest.Broker
	url    string
}

// migrate returns a migration that has copied 20 records.
func migrate(t *testing.T, source broker) *migration {
	m := &migration{t: t, source: source, target: gregortest.Start(t)}
	createTopic(t, source, "orders", 1)
	produce(t, source, "orders", 1, 0, 20)
	m.url, _ = workertest.Start(t, m.target.Addr(), mirror.Plugins("1")...)
	connecttest.Create(t, m.url, "old", fast(source, "Mirror", nil))
	m.await("/offsets", `"lag":0,"offset":19`)
	return m
}

func (m *migration) call(method, path string, body any) {
	m.t.Helper()
	var err error
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if err = connecttest.Call(method, m.url+"/connectors/old"+path, body); err == nil || !strings.Contains(err.Error(), "409") {
			break
		}
	}
	if err != nil {
		m.t.Fatal(err)
	}
}

// await waits until a resource of the connector contains all parts.
func (m *migration) await(path string, parts ...string) {
	m.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		var text json.RawMessage
		err, missing := workertest.Call("GET", m.url+"/connectors/old"+path, nil, &text), ""
		for _, part := range parts {
			if !strings.Contains(string(text), part) {
				missing = part
			}
		}
		if missing == "" {
			return
		} else if time.Now().After(deadline) {
			m.t.Fatalf("%s lacks %s: %s %v", path, missing, text, err)
		}
	}
}

// stop stops the connector. Changing an offset of no importance fences its task, so that it copies nothing more.
func (m *migration) stop() {
	m.t.Helper()
	m.call("PUT", "/stop", nil)
	m.await("/status", "STOPPED")
	m.setOffset("none", nil)
}

func (m *migration) setOffset(topic string, offset map[string]any) {
	m.t.Helper()
	m.call("PATCH", "/offsets", map[string]any{"offsets": []any{
		map[string]any{"partition": map[string]any{"cluster": "old", "topic": topic, "partition": 0}, "offset": offset}}})
}

func (m *migration) trim(before int64) {
	m.t.Helper()
	plan := []admin.Trim{{Topic: "orders", After: before}}
	if done, err := admin.New(client(m.t, m.source), time.Minute).Trim(m.t.Context(), plan); err != nil || done[0].Error != "" {
		m.t.Fatal(done, err)
	}
}

// fails checks that the connector fails for a reason, and that its lag is unknown for that reason too.
func (m *migration) fails(reason string) {
	m.t.Helper()
	m.await("/status", "FAILED", reason, "set data.loss.policy=continue")
	m.await("/offsets?expand=lag", `"lag":null`, `"records":null`, reason)
}

// accept applies the remedy, and checks that the connector catches up.
func (m *migration) accept(last int) {
	m.t.Helper()
	m.call("PATCH", "/config", map[string]string{"data.loss.policy": "continue"})
	m.await("/offsets", fmt.Sprintf(`"lag":0,"offset":%d,`, last))
}

func TestRecreatedSourceTopicFails(t *testing.T) {
	t.Parallel()
	for _, stopped := range []bool{false, true} {
		t.Run(fmt.Sprint("stopped=", stopped), func(t *testing.T) {
			t.Parallel()
			m := migrate(t, gregortest.Start(t))
			if stopped {
				m.stop()
			}
			if _, err := kadm.NewClient(client(t, m.source)).DeleteTopic(t.Context(), "orders"); err != nil {
				t.Fatal(err)
			}
			createTopic(t, m.source, "orders", 1)
			produce(t, m.source, "orders", 1, 20, 100)
			m.call("PUT", "/resume", nil)
			m.fails("topic orders was deleted and created again")
			m.accept(79)
			wantOnce(t, m.target, "orders", 1, 100)
		})
	}
}

func TestTrimmedSourceFails(t *testing.T) {
	t.Parallel()
	source := gregortest.Start(t)
	m := migrate(t, source)
	m.stop()
	produce(t, source, "orders", 1, 20, 50)
	m.trim(20) // only what has been copied
	m.await("/offsets", `"lag":30`)
	m.trim(35)
	m.call("PUT", "/resume", nil)
	m.fails("deleted offsets 20 to 34 of partition 0 of topic orders")
	m.accept(49)
}

// TestTrimWhileRunningFails holds the task back with an open transaction.
func TestTrimWhileRunningFails(t *testing.T) {
	t.Parallel()
	m := migrate(t, gregortest.Start(t))
	beginWith(t, m.source, record("orders", 0, 20))
	produce(t, m.source, "orders", 1, 21, 30)
	m.trim(25)
	m.fails("deleted offsets 20 to 24")
}

// beginWith writes records in a transaction, and returns the producer.
func beginWith(t *testing.T, b broker, records ...*kgo.Record) *kgo.Client {
	t.Helper()
	producer := client(t, b, kgo.TransactionalID("tx"), kgo.TransactionTimeout(5*time.Minute))
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	} else if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return producer
}

// TestTruncatedSourceFails restores the source from a backup, and then writes beyond the position.
func TestTruncatedSourceFails(t *testing.T) {
	t.Parallel()
	dir, backup := t.TempDir(), t.TempDir()
	source := gregortest.Start(t, gregortest.OnDisk(dir))
	m := migrate(t, source)
	source.Stop()
	if err := os.CopyFS(backup, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	source.Restart()
	source.Restart() // the records below get a leader epoch that the backup does not reach
	produce(t, source, "orders", 1, 20, 30)
	m.await("/offsets", `"offset":29`)
	m.stop()
	source.Stop()
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	} else if err := os.CopyFS(dir, os.DirFS(backup)); err != nil {
		t.Fatal(err)
	}
	source.Restart()
	produce(t, source, "orders", 1, 30, 60)
	m.call("PUT", "/resume", nil)
	m.fails("truncated on the source after it was copied up to offset 29")
}

// TestOffsetsOfTheFirstRelease stores positions without an epoch, which stop before a transaction marker.
func TestOffsetsOfTheFirstRelease(t *testing.T) {
	t.Parallel()
	m := migrate(t, gregortest.Start(t))
	if err := beginWith(t, m.source, record("orders", 0, 20)).EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	m.await("/offsets", `"offset":21`)
	m.stop()
	topics, err := admin.New(client(t, m.source), time.Minute).Topics(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	m.setOffset("orders", map[string]any{"offset": 90, "lag": 0, "topic_id": topics[0].ID})
	m.await("/offsets?expand=lag", `"lag":null`, "truncated on the source")
	m.setOffset("orders", map[string]any{"offset": 20, "lag": 1, "topic_id": topics[0].ID})
	m.await("/offsets", `"lag":0,"offset":20`)
	m.trim(22) // the marker is no loss
	produce(t, m.source, "orders", 1, 21, 30)
	m.call("PUT", "/resume", nil)
	wantOnce(t, m.target, "orders", 1, 30)
}

// TestHiddenTopicMakesLagUnknown takes rights away, so that the source no longer lists topics that have records to copy.
func TestHiddenTopicMakesLagUnknown(t *testing.T) {
	t.Parallel()
	m := migrate(t, gregortest.Start(t, gregortest.With("allow.everyone.if.no.acl.found", "true"),
		gregortest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")))
	m.stop()
	produce(t, m.source, "orders", 1, 20, 30)
	createTopic(t, m.source, "payments", 1)
	for _, topic := range []string{"orders", "payments"} {
		deny := auth.ACL{Type: auth.Topic, Pattern: auth.Literal, Name: topic, Principal: "User:*", Host: "*", Operation: auth.AllOperations, Permission: auth.Deny}
		if err := admin.New(client(t, m.source), time.Minute).Access.CreateACLs(t.Context(), []auth.ACL{deny}); err != nil {
			t.Fatal(err)
		}
	}
	m.await("/offsets?expand=lag", `"records":null`, "does not let the connector describe topic orders")
	m.call("PATCH", "/config", map[string]string{"topics": "payments"})
	m.await("/offsets?expand=lag", `"records":null`, "does not let the connector describe topic payments")
	m.call("PATCH", "/config", map[string]string{"topics": "later"}) // a topic that does not exist has nothing to copy
	m.await("/offsets?expand=lag", `"records":0`)
}

// An upgrade of a Gregor source hides the state of its queries from a user who has only wildcards.
func TestMirrorContinuesWithoutTheStateOfAQuery(t *testing.T) {
	t.Parallel()
	const changelog = "sql-totals-n0123456789ab-group-1-changelog"
	m := migrate(t, gregortest.Start(t, gregortest.With("allow.everyone.if.no.acl.found", "true"),
		gregortest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")))
	createTopic(t, m.source, changelog, 1)
	produce(t, m.source, changelog, 1, 0, 5)
	wantOnce(t, m.target, changelog, 1, 5)
	m.call("PATCH", "/config", map[string]string{"refresh.topics.interval.seconds": "3600"}) // so that a fetch meets the refusal
	produce(t, m.source, changelog, 1, 5, 10)
	wantOnce(t, m.target, changelog, 1, 10)

	deny := auth.ACL{Type: auth.Topic, Pattern: auth.Literal, Name: changelog, Principal: "User:*", Host: "*",
		Operation: auth.AllOperations, Permission: auth.Deny}
	if err := admin.New(client(t, m.source), time.Minute).Access.CreateACLs(t.Context(), []auth.ACL{deny}); err != nil {
		t.Fatal(err)
	}
	for end := 21; end < 25; end++ { // each takes another fetch
		produce(t, m.source, "orders", 1, end-1, end)
		wantOnce(t, m.target, "orders", 1, end)
	}
	m.await("/offsets?expand=lag", `"records":null`, "does not let the connector describe topic "+changelog)
}

func TestClashingSchemasFail(t *testing.T) {
	t.Parallel()
	register := func(b broker, subject string, id int, schema string) {
		t.Helper()
		r := &kgo.Record{Topic: "_schemas", Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject)}
		if id > 0 {
			r.Value = fmt.Appendf(nil, `{"subject":%q,"version":1,"id":%d,"schema":"\"%s\"","deleted":false}`, subject, id, schema)
		}
		if err := client(t, b).ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	m := migrate(t, gregortest.Start(t))
	for _, b := range []broker{m.target, m.source} {
		createTopic(t, b, "_schemas", 1, "cleanup.policy", "compact")
	}
	register(m.target, "shared-value", 1, "int")
	register(m.target, "sample-value", 2, "string")
	register(m.target, "users-value", 9, "bytes")
	register(m.source, "shared-value", 1, "int")
	register(m.source, ":.other:orders-value", 2, "long")
	m.await("/offsets", `"lag":0,"offset":1,`)

	register(m.source, "orders-value", 2, "long")
	m.await("/status", "FAILED", "schema id 2 is version 1 of orders-value on the source, but a different schema here, version 1 of sample-value", "topics.exclude")
	m.await("/offsets", `"lag":1,"offset":1,`)
	register(m.target, "sample-value", 0, "")
	m.call("POST", "/restart?includeTasks=true", nil)
	m.await("/offsets", `"lag":0,"offset":2,`)

	register(m.source, "users-value", 3, "bytes")
	m.await("/status", "FAILED", "version 1 of users-value has schema id 3 on the source, but id 9 here")
}

func TestDeletedCopyFailsTheTask(t *testing.T) {
	t.Parallel()
	m := migrate(t, gregortest.Start(t))
	m.stop()
	if _, err := kadm.NewClient(client(t, m.target)).DeleteTopic(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	m.call("PUT", "/resume", nil)
	m.await("/status", "FAILED", "deleted and created again on the target", "data.loss.policy=continue")
}
