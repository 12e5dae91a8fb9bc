package pgwire

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	p "github.com/jackc/pgx/v5/pgproto3"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/test/harness"
)

// exchange sends messages and a Sync, and describes the answers.
func (n *node) exchange(conn *pgx.Conn, messages ...p.FrontendMessage) string {
	f := conn.PgConn().Frontend()
	for _, m := range append(messages, &p.Sync{}) {
		f.Send(m)
	}
	n.must(f.Flush())
	var parts []string
	for {
		answer, err := f.Receive()
		n.must(err)
		switch m := answer.(type) {
		case *p.ReadyForQuery:
			return strings.Join(append(parts, string(m.TxStatus)), " ")
		case *p.ErrorResponse:
			parts = append(parts, m.Code)
		case *p.DataRow:
			parts = append(parts, fmt.Sprintf("%q", m.Values))
		case *p.CommandComplete:
			parts = append(parts, string(m.CommandTag))
		case *p.ParameterDescription:
			parts = append(parts, fmt.Sprint(m.ParameterOIDs))
		case *p.RowDescription:
			parts = append(parts, fmt.Sprintf("%s:%d:%d", m.Fields[0].Name, m.Fields[0].DataTypeOID, m.Fields[0].Format))
		default:
			parts = append(parts, strings.TrimPrefix(fmt.Sprintf("%T", m), "*pgproto3."))
		}
	}
}

func texts(all ...string) (parameters [][]byte) {
	for _, text := range all {
		parameters = append(parameters, []byte(text))
	}
	return parameters
}

type messages = []p.FrontendMessage

// exchanges follow each other in one session. PostgreSQL must give the same answers.
var exchanges = []struct {
	sent messages
	want string
}{
	{messages{&p.Parse{}, &p.Bind{}, &p.Describe{ObjectType: 'P'}, &p.Execute{}}, "ParseComplete BindComplete NoData EmptyQueryResponse I"},
	{messages{&p.Parse{Name: "s", Query: "SELECT id FROM t WHERE id > $1 ORDER BY id LIMIT $2"}, &p.Describe{ObjectType: 'S', Name: "s"}},
		"ParseComplete [1700 20] id:1700:0 I"},
	{messages{&p.Parse{Name: "s", Query: "SELECT 1"}, &p.Parse{Query: "SELECT 2"}}, "42P05 I"},
	{messages{&p.Parse{Query: "SELECT 1; SELECT 2"}}, "42601 I"},
	{messages{&p.Bind{PreparedStatement: "s", Parameters: texts("1")}}, "08P01 I"},
	{messages{&p.Bind{PreparedStatement: "s", Parameters: texts("one", "2")}}, "22P02 I"},
	{messages{&p.Bind{PreparedStatement: "other"}}, "26000 I"},
	{messages{&p.Bind{PreparedStatement: "s", Parameters: texts("0", "9")}, &p.Execute{MaxRows: 2}, &p.Execute{MaxRows: 2}, &p.Execute{}},
		`BindComplete ["1"] ["2"] PortalSuspended ["3"] SELECT 1 SELECT 0 I`},
	{messages{&p.Execute{}}, "34000 I"},
	{messages{&p.Parse{Query: "BEGIN"}, &p.Bind{}, &p.Execute{},
		&p.Bind{DestinationPortal: "c", PreparedStatement: "s", Parameters: texts("0", "9")}, &p.Execute{Portal: "c", MaxRows: 1}},
		`ParseComplete BindComplete BEGIN BindComplete ["1"] PortalSuspended T`},
	{messages{&p.Execute{Portal: "c", MaxRows: 1}, &p.Close{ObjectType: 'P', Name: "c"}}, `["2"] PortalSuspended CloseComplete T`},
	{messages{&p.Parse{Query: "DECLARE d CURSOR FOR SELECT id::int FROM t WHERE id = $1"}, &p.Bind{Parameters: texts("2")}, &p.Execute{},
		&p.Parse{Query: "FETCH 5 d"}, &p.Bind{ResultFormatCodes: []int16{1}}, &p.Describe{ObjectType: 'P'}, &p.Execute{}},
		`ParseComplete BindComplete DECLARE CURSOR ParseComplete BindComplete id:23:1 ["\x00\x00\x00\x02"] FETCH 1 T`},
	{messages{&p.Parse{Query: "SELECT nope FROM t"}, &p.Bind{}, &p.Execute{}}, "42703 E"},
	{messages{&p.Bind{PreparedStatement: "s", Parameters: texts("0", "9")}}, "25P02 E"},
	{messages{&p.Parse{Query: "ROLLBACK"}, &p.Bind{}, &p.Execute{}, &p.Close{ObjectType: 'S', Name: "s"}, &p.Describe{ObjectType: 'S', Name: "s"}},
		"ParseComplete BindComplete ROLLBACK CloseComplete 26000 I"},
	{messages{&p.Parse{Query: "SET application_name = a"}, &p.Bind{}, &p.Execute{}}, "ParseComplete BindComplete SET ParameterStatus I"},
}

func (n *node) checkExchanges(conn *pgx.Conn) {
	for i, e := range exchanges {
		if got := n.exchange(conn, e.sent...); got != e.want {
			n.Errorf("exchange %d:\n got %s\nwant %s", i, got, e.want)
		}
	}
}

func TestExtendedProtocol(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"id": 1}`, `{"id": 2}`, `{"id": 3}`)
	conn := n.connect()
	n.checkExchanges(conn)
	n.must(conn.Close(t.Context()))
	harness.Eventually(t, "the session has given back its memory", func() bool { return n.Memory.Used() == 0 })
}

func TestPreparedStatementNoticesOtherColumns(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"id": 1}`)
	conn := n.connect()
	var id any
	read := func() error { return conn.QueryRow(t.Context(), "SELECT * FROM t").Scan(&id) }
	n.must(read())
	_, err := kadm.NewClient(n.client).DeleteTopic(t.Context(), "t")
	n.must(err)
	n.client.PurgeTopicsFromClient("t")
	n.topic("t", "", `{"id": "one"}`)
	if refusal, _ := read().(*pgconn.PgError); refusal == nil || refusal.Code != "0A000" || refusal.Routine != "RevalidateCachedQuery" {
		t.Fatalf("got %v and %+v", id, refusal)
	}
	if n.must(read()); id != "one" {
		t.Errorf("after the driver has prepared it again: %v", id)
	}
}

// noCluster is a Reader whose brokers are all gone.
type noCluster struct{}

func (noCluster) Cluster(context.Context) (*tables.Cluster, error) { return nil, io.ErrClosedPipe }

func (noCluster) Feed(context.Context, string, bool) (sql.Feed, error) {
	return sql.Feed{}, io.ErrClosedPipe
}

// replay is a connection that gives some bytes, and keeps what it gets.
type replay struct {
	net.Conn
	in  io.Reader
	out strings.Builder
}

func (r *replay) Read(b []byte) (int, error)  { return r.in.Read(b) }
func (r *replay) Write(b []byte) (int, error) { return r.out.Write(b) }

// FuzzMessages checks that no bytes make a session panic, or keep memory after its end.
func FuzzMessages(f *testing.F) {
	for _, e := range exchanges {
		var sent []byte
		for _, m := range append(messages{exchanges[1].sent[0]}, append(e.sent, &p.Sync{})...) {
			sent, _ = m.Encode(sent)
		}
		f.Add(sent)
	}
	for _, pairs := range dialogues {
		var sent []byte
		for i := 0; i < len(pairs); i += 2 {
			sent, _ = (&p.Query{String: pairs[i]}).Encode(sent)
		}
		f.Add(sent)
	}
	f.Fuzz(func(t *testing.T, sent []byte) {
		unused, _ := net.Pipe()
		server, conn := NewServer("test", 64<<20), &replay{Conn: unused, in: strings.NewReader(string(sent))}
		server.Serve(t.Context(), conn, Client{Login: Login{User: "ann", SecretKey: []byte("four")}, Reader: noCluster{}})
		if used := server.Memory.Used(); used != 0 {
			t.Errorf("the session keeps %d bytes", used)
		}
		if _, rest, hasPanicked := strings.Cut(conn.out.String(), "the query has met a bug"); hasPanicked {
			t.Errorf("a panic: %q", rest)
		}
	})
}
