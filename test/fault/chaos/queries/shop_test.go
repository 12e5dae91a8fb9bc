//go:build integration

package queries

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

// There are few keys, so that rows often change twice within a commit, and groups become empty. No foreign key keeps rows matched.
const customerKeys, orderKeys, lineKeys = 20, 120, 6

const avro = "key.converter=Avro value.converter=Avro"

// shop is a PostgreSQL whose tables a source captures. Its schema copies is for sinks.
type shop struct {
	*harness.Cluster
	postgres *connecttest.Postgres
}

// startShop returns once the topics have the first row of each table.
func startShop(t *testing.T, nodes int, converters string, flags ...string) *shop {
	s := &shop{harness.StartCluster(t, *gregor, nodes, flags...), connecttest.StartPostgres(t)}
	s.Env = []string{"GREGOR_CONNECT=http://" + s.Nodes[0].HTTP + "/connect", "GREGOR_REGISTRY=http://" + s.Nodes[0].HTTP + "/registry"}
	s.postgres.Run(`CREATE SCHEMA copies;
		CREATE TABLE customers (id bigint PRIMARY KEY, name text NOT NULL, region text);
		CREATE TABLE orders (id bigint PRIMARY KEY, customer bigint, total numeric(10, 2), placed timestamp NOT NULL);
		CREATE TABLE lines (order_id bigint, n int, units int NOT NULL, PRIMARY KEY (order_id, n));
		INSERT INTO customers VALUES (1, 'first', 'r1');
		INSERT INTO orders VALUES (1, 1, 1.50, '2026-01-01');
		INSERT INTO lines VALUES (1, 1, 1)`)
	s.Run("gregor connector create name=shop connector.class=PostgresConnector database.hostname=127.0.0.1 database.port=%d "+
		"database.user=postgres database.dbname=postgres topic.prefix=shop table.include.list=public.customers,public.orders,public.lines "+
		"topic.creation.default.partitions=2 topic.creation.default.replication.factor=-1 topic.creation.default.cleanup.policy=compact %s",
		s.postgres.Port, converters)
	for _, table := range []string{"customers", "orders", "lines"} {
		s.Eventually("the snapshot", s.Succeeds(fmt.Sprintf("gregor consume shop.public.%s -e --isolation committed -f '%%o' | grep .", table)))
	}
	return s
}

// onTopics turns the tables of a statement, which stand in braces, into their topics.
var onTopics = strings.NewReplacer("{", "`shop.public.", "}", "`")

// onTables makes such a statement one for PostgreSQL.
var onTables = strings.NewReplacer("{", "", "}", "")

func (s *shop) connect() *pgx.Conn {
	s.Helper()
	conn, err := pgx.Connect(s.Context(), fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", s.postgres.Port))
	s.Check(err)
	s.Cleanup(func() { conn.Close(s.Context()) })
	return conn
}

// randomTransaction returns up to eight changes, which are sometimes rolled back.
func randomTransaction(random *rand.Rand) string {
	statements := []string{"BEGIN"}
	for range 1 + random.IntN(8) {
		statements = append(statements, randomChange(random))
	}
	end := "COMMIT"
	if random.IntN(10) == 0 {
		end = "ROLLBACK"
	}
	return strings.Join(append(statements, end), ";")
}

func randomChange(random *rand.Rand) string {
	orNull := func(format string, arguments ...any) string {
		if random.IntN(8) == 0 {
			return "NULL"
		}
		return fmt.Sprintf(format, arguments...)
	}
	customer, order, other, line := random.IntN(customerKeys), random.IntN(orderKeys), random.IntN(orderKeys), random.IntN(lineKeys)
	buyer, region := orNull("%d", random.IntN(customerKeys)), orNull("'r%d'", random.IntN(4))
	total := orNull("%d.%02d", random.IntN(20), 25*random.IntN(4))
	placed := fmt.Sprintf("'2026-01-0%d 10:00:00.%06d'", 1+random.IntN(5), random.IntN(3))
	insertOrder := fmt.Sprintf("INSERT INTO orders VALUES (%d, %s, %s, %s) ON CONFLICT DO NOTHING", order, buyer, total, placed)
	changes := []string{
		fmt.Sprintf("INSERT INTO customers VALUES (%d, 'n%d', %s) ON CONFLICT (id) DO UPDATE SET name = EXCLUDED.name", customer, other, region),
		fmt.Sprintf("UPDATE customers SET region = %s WHERE id = %d", region, customer),
		fmt.Sprintf("DELETE FROM customers WHERE id = %d AND id <> %d", customer, customer+random.IntN(2)),
		insertOrder,
		insertOrder,
		insertOrder,
		fmt.Sprintf("UPDATE orders SET customer = %s WHERE id = %d", buyer, order),
		fmt.Sprintf("UPDATE orders SET total = %s, placed = %s WHERE id = %d", total, placed, order),
		fmt.Sprintf("UPDATE orders SET customer = %s WHERE customer = %d", buyer, customer),
		fmt.Sprintf("UPDATE orders SET id = %d WHERE id = %d AND NOT EXISTS (SELECT FROM orders WHERE id = %[1]d)", other, order),
		fmt.Sprintf("DELETE FROM orders WHERE id = %d", order),
		fmt.Sprintf("INSERT INTO lines VALUES (%d, %d, %d) ON CONFLICT (order_id, n) DO UPDATE SET units = EXCLUDED.units", order, line, other),
		fmt.Sprintf("INSERT INTO lines SELECT %d, n, n FROM generate_series(0, %d) n ON CONFLICT DO NOTHING", order, line),
		fmt.Sprintf("DELETE FROM lines WHERE order_id = %d", order),
	}
	return changes[random.IntN(len(changes))]
}
