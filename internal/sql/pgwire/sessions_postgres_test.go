//go:build integration

package pgwire

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

func TestPostgreSQLGivesTheAnswersThatSessionsExpect(t *testing.T) {
	n, server := &node{T: t}, connecttest.StartPostgres(t)
	connect := func() *pgx.Conn {
		conn, err := pgx.Connect(t.Context(), fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres", server.Port))
		n.must(err)
		return conn
	}
	n.converse(connect(), "CREATE TABLE t AS SELECT generate_series(1, 3)::numeric AS id; ALTER ROLE postgres SET timezone = 'UTC'",
		"SELECT 3 ALTER ROLE")
	for _, pairs := range dialogues {
		n.converse(connect(), pairs...)
	}
	n.checkExchanges(connect())
}
