package pgwire

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// say sends text in the simple protocol. It returns the rows and the tag of each statement, and the code of an error.
func (n *node) say(conn *pgx.Conn, text string) string {
	results, err := conn.PgConn().Exec(n.Context(), text).ReadAll()
	var parts []string
	for _, r := range results {
		for _, row := range r.Rows {
			parts = append(parts, fmt.Sprintf("%s", row))
		}
		if r.Err == nil {
			parts = append(parts, r.CommandTag.String())
		}
	}
	if err != nil {
		parts = append(parts, codeOf(err))
	}
	return strings.Join(parts, " ")
}

func codeOf(err error) string {
	if refusal, isRefusal := errors.AsType[*pgconn.PgError](err); isRefusal {
		return refusal.Code
	}
	return fmt.Sprint(err)
}

// converse takes pairs of a text and its answer.
func (n *node) converse(conn *pgx.Conn, pairs ...string) {
	n.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := n.say(conn, pairs[i]); got != pairs[i+1] {
			n.Errorf("%s:\n got %s\nwant %s", pairs[i], got, pairs[i+1])
		}
	}
}

func TestSimpleQueries(t *testing.T) {
	n := start(t)
	n.topic("t", compacted, `a => {"id": 1, "s": ""}`, `b => {"id": 2}`)
	n.converse(n.connect(),
		"SELECT id, s FROM t ORDER BY id; ; SELECT COUNT(*) FROM t", "[1 ] [2 ] SELECT 2 [2] SELECT 1",
		"SELECT id FROM t WHERE id = 1; DELETE FROM t; SELECT 1", "[1] SELECT 1 25006",
		"SHOW TABLES", "[t] SHOW",
		"COPY t TO STDOUT", "0A000",
		"SELECT 'a", "42601",
		"SELECT $1", "42P02")
}
