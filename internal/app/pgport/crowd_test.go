package pgport_test

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/sql/pgwire"
	"github.com/gregorhq/gregor/test/harness"
)

// fillLarge creates a topic of 40 MB, whose rows all differ.
func (n *node) fillLarge() {
	var values []string
	for i := range 40_000 {
		values = append(values, fmt.Sprintf(`{"id": %d, "kind": 1, "text": "%d%s"}`, i, i, strings.Repeat("x", 1000)))
	}
	n.topic("large", values...)
}

// endless compares each pair of rows.
const endless = "SELECT COUNT(*) FROM large a JOIN large b ON a.kind = b.kind WHERE a.id + b.id < 0"

func TestCancel(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]host.Config{"open": open(), "secure": apptest.Secure(t, "")} {
		t.Run(name, func(t *testing.T) {
			n := start(t, c)
			n.topic("large", slices.Repeat([]string{`{"id": 1, "kind": 1}`}, 100_000)...)
			if c.Secure {
				n.allow("ann", "read=large")
			}
			conn, answered := n.connect("ann"), make(chan string, 1)
			go func() { answered <- n.ask(conn, endless) }()
			harness.Eventually(t, "the statement ends", func() bool { // a request before its start cancels nothing
				n.must(conn.PgConn().CancelRequest(t.Context()))
				return len(answered) > 0
			})
			if got := <-answered; !strings.Contains(got, "57014") || !strings.Contains(got, "user request") {
				t.Error(got)
			}
			n.want(n.connect("ann"), "SET statement_timeout = 20; "+endless, "57014")
			n.admin.Until("GET /metrics", `gregor_postgres_queries_total{outcome="cancelled"} 2`)
		})
	}
}

func TestOthersGoOnBesideACrowd(t *testing.T) {
	t.Parallel()
	n := start(t, open(), "connector.memory.bytes=268435456")
	n.topic("small", `{"n": 1}`)
	n.fillLarge()
	bystander, written := n.connect("ann"), 1
	goesOn := func(beside string) {
		n.produce("small", `{"n": 1}`)
		written++
		if got := n.ask(bystander, "SELECT SUM(n) FROM small"); got != fmt.Sprintf("[%d]", written) {
			t.Fatalf("beside %s: %s", beside, got)
		}
	}

	var crowd []*pgx.Conn
	for range pgwire.MaxConnections - 1 {
		crowd = append(crowd, n.connect("bob"))
	}
	if _, err := n.dial("bob", "", ""); codeOf(err) != "53300" {
		t.Errorf("one connection too many: %v", err)
	}
	n.admin.Want("GET /metrics", "", "gregor_postgres_connections 200", "gregor_postgres_connections_refused_total 1")
	goesOn("a crowd")

	n.want(crowd[0], "BEGIN; DECLARE slow CURSOR FOR SELECT id, text FROM large; MOVE 3 slow", "")
	unread := crowd[1].PgConn().Frontend()
	unread.Send(&pgproto3.Query{String: "SELECT * FROM large"})
	n.must(unread.Flush())
	goesOn("a slow cursor")

	if got := sendHugeMessage(n, crowd[2].PgConn()); got != "54000" {
		t.Errorf("a huge message: %s", got)
	}
	goesOn("a huge message")

	n.want(crowd[3], "SELECT text, text || 'a', text || 'b' FROM large ORDER BY 1, 2, 3", "53200")
	goesOn("a query that has exhausted its memory")

	for _, conn := range crowd[4:] {
		if got := n.ask(conn, "BEGIN; DECLARE c CURSOR FOR SELECT * FROM large; MOVE 1 c"); got != "" && !strings.HasPrefix(got, "53200") {
			t.Fatalf("one of many cursors: %s", got)
		}
	}
	goesOn("many cursors")
	if got := n.ask(crowd[0], "FETCH slow"); !strings.HasPrefix(got, "[3 3xxx") {
		t.Errorf("the slow cursor continues with %.100s", got)
	}
	n.admin.Want("GET /metrics", "", "gregor_postgres_process_crashes_total 0")
}

func sendHugeMessage(n *node, conn *pgconn.PgConn) string {
	_, err := io.WriteString(conn.Conn(), "Q\x7f\x00\x00\x00")
	n.must(err)
	_, err = conn.ReceiveMessage(n.Context())
	return codeOf(err)
}
