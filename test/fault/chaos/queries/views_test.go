//go:build integration

package queries

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
)

// views has statements that PostgreSQL runs too. Their tables stand in braces.
var views = map[string]string{
	"bought":  `SELECT o.id, c.name, o.total FROM {orders} o JOIN {customers} c ON c.id = o.customer`,
	"buyers":  `SELECT c.name, o.id AS order_id, o.placed FROM {customers} c LEFT JOIN {orders} o ON o.customer = c.id`,
	"matched": `SELECT o.id, o.total, l.order_id, l.units FROM {orders} o FULL JOIN {lines} l ON l.order_id = o.id`,
	"shipped": `SELECT c.region, o.id AS order_id, l.n, l.units
		FROM {customers} c JOIN {orders} o ON o.customer = c.id JOIN {lines} l ON l.order_id = o.id`,
	"revenue": `SELECT c.region, SUM(o.total) AS total, MIN(o.total) AS least_total, MAX(o.placed) AS latest, COUNT(DISTINCT o.customer) AS buyers
		FROM {orders} o JOIN {customers} c ON c.id = o.customer GROUP BY c.region`,
	"habits": `SELECT orders, COUNT(*) AS buyers FROM (SELECT customer, COUNT(*) AS orders FROM {orders} GROUP BY customer) counts GROUP BY orders`,
	"prices": `SELECT DISTINCT placed, total FROM {orders}`,
	"largest": `SELECT customer, id, total, place FROM (SELECT customer, id, total,
		ROW_NUMBER() OVER (PARTITION BY customer ORDER BY total DESC NULLS LAST, id) AS place FROM {orders}) ranked WHERE place <= 3`,
	"newest": `SELECT customer, id, placed FROM (SELECT customer, id, placed,
		ROW_NUMBER() OVER (PARTITION BY customer ORDER BY placed DESC, id DESC) AS place FROM {orders}) ranked WHERE place = 1`,
	"mentions": `SELECT id AS customer, 'account' AS kind FROM {customers} UNION ALL SELECT customer, 'order' AS kind FROM {orders} WHERE total > 5`,
}

func TestViewsEqualPostgreSQL(t *testing.T) {
	chosen := cmp.Or(*seed, rand.Uint64())
	t.Log("seed", chosen)
	servers, judge := icebergtest.StartServers(t), icebergtest.StartPyIceberg(t)
	s := startShop(t, 3, avro)
	names := slices.Sorted(maps.Keys(views))
	for _, name := range names {
		s.Run("%s", sqlOn(s.Nodes[0], "CREATE MATERIALIZED VIEW "+name+" AS "+onTopics.Replace(views[name])))
	}
	topics := "topics=" + strings.Join(names, ",")
	s.copyToTables(topics + " auto.create=true " + avro)
	catalog := ""
	for name, value := range servers.Config() {
		catalog += " " + name + "=" + value
	}
	s.Run("gregor connector create name=lake connector.class=IcebergSink %s value.converter=Avro%s "+
		"iceberg.tables.upsert-mode-enabled=true iceberg.control.commit.interval-ms=5000", topics, catalog)

	stopChanges := s.changeAtRandom(rand.New(rand.NewPCG(chosen, 1)))
	s.disturb(rand.New(rand.NewPCG(chosen, 0)))
	stopChanges()

	for _, name := range names {
		s.awaitEqual(name, views[name], judge, servers.Table("default."+name))
	}
	s.expectTypes("prices", "placed timestamp without time zone, total numeric")
	s.expectTypes("buyers", "c_id bigint, name text, order_id bigint, placed timestamp without time zone")
}

// Records without schemas have no types, so the JDBC sink needs a table. Neither sink needs a converter.
func TestPlainViewsReachTheSinks(t *testing.T) {
	warehouse, judge := t.TempDir(), icebergtest.StartPyIceberg(t)
	s := startShop(t, 1, "", "--set", "connector.files.dir="+warehouse)
	const view = "SELECT o.customer, c.region, COUNT(*) AS n FROM {orders} o LEFT JOIN {customers} c ON c.id = o.customer GROUP BY o.customer, c.region"
	s.Run("%s", sqlOn(s.Nodes[0], "CREATE MATERIALIZED VIEW counts AS "+onTopics.Replace(view)))
	s.postgres.Run("CREATE TABLE copies.counts (customer bigint, region text, n bigint, UNIQUE (customer, region)); ALTER TABLE copies.counts REPLICA IDENTITY FULL")
	s.copyToTables("topics=counts")
	s.Run("gregor connector create name=lake connector.class=IcebergSink topics=counts iceberg.catalog.warehouse=%s "+
		"iceberg.tables.upsert-mode-enabled=true iceberg.control.commit.interval-ms=1000", warehouse)

	stopChanges := s.changeAtRandom(rand.New(rand.NewPCG(*seed, 1)))
	time.Sleep(10 * time.Second)
	stopChanges()
	s.awaitEqual("counts", view, judge, icebergtest.InDirectory(warehouse, "default.counts"))
}

// copyToTables starts a JDBC sink with the options that any topic of change events needs, and more.
func (s *shop) copyToTables(more string) {
	s.Run("gregor connector create name=tables connector.class=JdbcSinkConnector connection.url=jdbc:postgresql://127.0.0.1:%d/postgres "+
		"connection.user=postgres 'table.name.format=copies.${topic}' insert.mode=upsert pk.mode=record_key delete.enabled=true %s", s.postgres.Port, more)
}

// changeAtRandom commits transactions until its result is called.
func (s *shop) changeAtRandom(random *rand.Rand) (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	conn, count, ended := s.connect(), 0, make(chan error, 1)
	go func() {
		var err error
		for ; ctx.Err() == nil && err == nil; count++ {
			_, err = conn.Exec(s.Context(), randomTransaction(random))
			time.Sleep(50 * time.Millisecond)
		}
		ended <- err
	}()
	return func() {
		cancel()
		s.Check(<-ended)
		s.Logf("result: %d transactions", count)
	}
}

// disturb kills nodes. After a third of the time it adds a column, and after two thirds the source takes a new snapshot.
func (s *shop) disturb(random *rand.Rand) {
	pause := func(most int) { time.Sleep(time.Duration(random.IntN(most*1000)) * time.Millisecond) }
	kills, began := 0, time.Now()
	killUntil := func(thirds time.Duration) {
		for isDue := true; isDue; isDue = time.Since(began) < *duration*thirds/3 {
			pause(30)
			n := random.IntN(len(s.Nodes))
			s.Logf("%v: kill node %d", time.Since(began).Round(time.Second), n)
			s.Nodes[n].Kill()
			pause(15)
			s.Nodes[n].Start()
			s.Settle()
			kills++
		}
	}
	killUntil(1)
	s.postgres.Run("ALTER TABLE orders ADD note text DEFAULT 'none'")
	killUntil(2)
	s.Eventually("the request for a snapshot", s.Succeeds("gregor connector snapshot shop public.customers public.orders public.lines"))
	killUntil(3)
	s.Logf("result: in %v, %d kills, an added column and a snapshot", time.Since(began).Round(time.Second), kills)
}
