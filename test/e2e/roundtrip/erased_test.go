//go:build integration

package roundtrip

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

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
