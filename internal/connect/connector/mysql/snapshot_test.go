package mysql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// recorder is a fake MariaDB server that records all statements.
type recorder struct{ statements []string }

func (r *recorder) Connect(context.Context) (sqldriver.Conn, error) { return r, nil }
func (r *recorder) Driver() sqldriver.Driver                        { return nil }
func (r *recorder) Prepare(string) (sqldriver.Stmt, error)          { return nil, errors.ErrUnsupported }
func (r *recorder) Begin() (sqldriver.Tx, error)                    { return nil, errors.ErrUnsupported }
func (r *recorder) Close() error                                    { return nil }

func (r *recorder) ExecContext(_ context.Context, statement string, _ []sqldriver.NamedValue) (sqldriver.Result, error) {
	r.statements = append(r.statements, statement)
	return sqldriver.RowsAffected(0), nil
}

func (r *recorder) QueryContext(_ context.Context, statement string, _ []sqldriver.NamedValue) (sqldriver.Rows, error) {
	r.statements = append(r.statements, statement)
	return &row{"4", "4"}, nil // "4" is valid both as a name and as a binlog position
}

// row is a query result that has one row.
type row []sqldriver.Value

func (r *row) Columns() []string { return make([]string, 2) }
func (r *row) Close() error      { return nil }
func (r *row) Next(into []sqldriver.Value) error {
	if *r == nil {
		return io.EOF
	}
	copy(into, *r)
	*r = nil
	return nil
}

// TestStartSnapshot checks that the snapshot includes tables that were created just before it, and that queries on
// large tables do not time out.
func TestStartSnapshot(t *testing.T) {
	r := &recorder{}
	db := sql.OpenDB(r)
	defer db.Close()
	filter, err := debezium.NewFilter(connect.Config{}, "database")
	if err != nil {
		t.Fatal(err)
	}
	s := &source{filter: filter, catalog: &catalog{db: db, mariadb: true}}
	if err := s.startSnapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	position := func(part string) int {
		return slices.IndexFunc(r.statements, func(s string) bool { return strings.Contains(s, part) })
	}
	if len(s.snapshot.tables) != 1 || position("information_schema.tables") < position("START TRANSACTION") {
		t.Errorf("the tables were listed before the snapshot started: %q", r.statements)
	}
	if !slices.Contains(r.statements, "SET SESSION max_statement_time = 0") {
		t.Errorf("the query timeout was not disabled: %q", r.statements)
	}
}
