package postgres

import (
	"net"
	"testing"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// pipe returns a connection and its server end.
func pipe(t *testing.T) (*pgconn.PgConn, net.Conn) {
	t.Helper()
	config, err := pgconn.ParseConfig("postgres://localhost/shop?sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	client, server := net.Pipe()
	t.Cleanup(func() { client.Close() })
	conn, err := pgconn.Construct(&pgconn.HijackedConn{Conn: client, Config: config})
	if err != nil {
		t.Fatal(err)
	}
	return conn, server
}

// newTestSource returns a source that knows the type int4.
func newTestSource(t *testing.T, conn *pgconn.PgConn) *source {
	t.Helper()
	config := connect.Config{"topic.prefix": "p"}
	filter, err := debezium.NewFilter(config, "schema")
	if err != nil {
		t.Fatal(err)
	}
	s := &source{
		config: config, changes: debezium.NewChanges(config, "postgresql", originFields...), filter: filter, batch: debezium.NewBatch(config),
		catalog: &catalog{conn: conn, types: map[uint32]pgType{23: {name: "int4", kind: 'b'}}},
	}
	s.watch = s.newWatch(t.Context(), func(map[string]any) map[string]any { return nil })
	return s
}

// TestReportDuringFirstTransaction checks that the connector answers the database's keepalive messages even if it has
// not read a whole transaction yet.
func TestReportDuringFirstTransaction(t *testing.T) {
	conn, server := pipe(t)
	answer := make(chan pgproto3.FrontendMessage)
	go func() {
		defer close(answer)
		if m, err := pgproto3.NewBackend(server, server).Receive(); err == nil {
			answer <- m
		}
	}()

	s := &stream{source: &source{replication: conn, batch: debezium.NewBatch(connect.Config{})}, transaction: &pglogrepl.BeginMessage{}}
	request := make([]byte, 18)
	request[0], request[17] = pglogrepl.PrimaryKeepaliveMessageByteID, 1
	if err := s.receive(t.Context(), request); err != nil {
		t.Fatal(err)
	}
	conn.Conn().Close()
	if m, ok := (<-answer).(*pgproto3.CopyData); !ok || m.Data[0] != pglogrepl.StandbyStatusUpdateByteID {
		t.Error("the connector did not answer")
	}
}

// TestNullBeforeNotNull reads a row with a NULL that was written before the column became NOT NULL.
func TestNullBeforeNotNull(t *testing.T) {
	from := newTestSource(t, nil)
	orders, err := from.newTable(t.Context(), relation{schema: "public", name: "orders"}, []definition{{name: "id", typeID: 23, notNull: true}, {name: "price", typeID: 23, notNull: true}}, []string{"id"})
	if err != nil {
		t.Fatal(err)
	}
	s := &stream{source: from, tables: map[uint32]*table{1: orders}, transaction: &pglogrepl.BeginMessage{}}
	row := &pglogrepl.TupleData{Columns: []*pglogrepl.TupleDataColumn{{DataType: pglogrepl.TupleDataTypeText, Data: []byte("7")}, {DataType: pglogrepl.TupleDataTypeNull}}}
	if err := s.change(t.Context(), 1, 1, "c", "INSERT", 0, nil, row); err != nil {
		t.Fatal(err)
	}
	r := from.batch.Take()[0]
	if _, err := convert.NewPlain().Encode(r.ValueSchema, r.Value); err != nil {
		t.Errorf("the record is invalid: %v", err)
	}
	if id := r.KeySchema.Fields[0].Schema; id.Optional {
		t.Error("the primary key is optional")
	}
}

// TestDroppedTableHasKey reads the definition of a table that is no longer in the catalog.
func TestDroppedTableHasKey(t *testing.T) {
	conn, server := pipe(t)
	go func() { // answers each query with no rows
		backend := pgproto3.NewBackend(server, server)
		for {
			if _, err := backend.Receive(); err != nil {
				return
			}
			backend.Send(&pgproto3.CommandComplete{CommandTag: []byte("SELECT 0")})
			backend.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
			if backend.Flush() != nil {
				return
			}
		}
	}()
	s := &stream{source: newTestSource(t, conn), tables: map[uint32]*table{}}
	id, price := &pglogrepl.RelationMessageColumn{Name: "id", DataType: 23, Flags: 1}, &pglogrepl.RelationMessageColumn{Name: "price", DataType: 23}
	m := &pglogrepl.RelationMessage{RelationID: 1, Namespace: "public", RelationName: "orders", ReplicaIdentity: 'd', Columns: []*pglogrepl.RelationMessageColumn{id, price}}
	if err := s.define(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	if row := connect.NewStruct(s.tables[1].Row).Set("id", int32(7)); s.tables[1].Key(row) == nil {
		t.Error("the table has no primary key")
	}
}
