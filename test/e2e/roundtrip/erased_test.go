//go:build integration

package roundtrip

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func TestVerificationRestoresNoErasedKey(t *testing.T) {
	t.Parallel()
	r := startCopyRun(t, startPostgres(t), "shop", plainJSON, 5, nil, nil)
	r.gregor("gregor topic erase " + r.topic + ` --key {"id":2} --yes --allow-unchecked`)
	r.awaitCopy(4)
	r.execute("DELETE FROM " + r.copy + " WHERE id = 3")
	v := r.verifyTable("t", "sink", true)
	if !v.Equal || v.Resent != 1 || !strings.Contains(fmt.Sprint(v.Copies[0].Notes), "erased") {
		t.Errorf("got %+v, want one row again, and a note", v)
	}
	r.awaitCopy(4)
}

func TestVerificationAwaitsNoSinkWithoutAWarning(t *testing.T) {
	t.Parallel()
	r := startCopyRun(t, startPostgres(t), "shop", plainJSON, 5, nil, nil)
	r.connector("other", r.login(r.group), map[string]string{
		"connector.class": "JdbcSinkConnector", "topics": r.topic, "table.name.format": r.copy + "2",
	})
	r.execute("ALTER TABLE t ADD c int NOT NULL DEFAULT 7")
	r.await("source", func() bool {
		var repaired int
		_ = r.db.QueryRow("SELECT count(*) FROM " + r.copy + "2 WHERE c = 7").Scan(&repaired) // the sink adds the column
		return repaired == 5 && len(r.status("source").Repairs) == 0
	})
	if v := r.verifyTable("t", "sink", false); !v.Equal || v.LeavesOut != nil {
		t.Errorf("got %+v", v)
	}
}

// The tombstone of an erasure has no header with types, and can be the first record that a task reads.
func TestErasureReachesACopyOfPlainJSON(t *testing.T) {
	t.Parallel()
	s, plain := startPostgres(t), converter{"JsonConverter", map[string]string{"schemas.enable": "false"}}
	g, other := &group{server: s, name: "shop", zone: "UTC", converter: plain}, &group{server: s, name: "reports", zone: "UTC"}
	copies := s.create(t, other)
	r := &trip{group: g, T: t, db: s.create(t, g), broker: gregortest.Start(t).Addr(), log: &errorLog{}}
	r.start()
	r.execute("CREATE TABLE t (id decimal(10,2) PRIMARY KEY)", "INSERT INTO t VALUES (19.95), (1.50)")
	strict, topic := map[string]string{"errors.tolerance": "none"}, "db."+s.schema(g)+".t"
	r.connector("source", strict, r.capture(g), map[string]string{"topic.prefix": "db"})
	r.connector("sink", strict, map[string]string{"connector.class": "JdbcSinkConnector", "topics": topic}, r.login(other))
	r.await("sink", func() bool { return rowsAsText(copies, "id") == "[1.50 19.95] <nil>" })
	r.check(workertest.Call("POST", r.url+"/connectors/sink/tasks/0/restart", nil, nil))

	client, err := kgo.NewClient(kgo.SeedBrokers(r.broker))
	r.check(err)
	defer client.Close()
	_, err = admin.New(client, time.Minute).Erase(t.Context(), topic, []byte(`{"id":"B8s="}`), func(wire.Erased) {})
	r.check(err)
	r.await("sink", func() bool { return rowsAsText(copies, "id") == "[1.50] <nil>" })
}
