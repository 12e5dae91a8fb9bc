package jdbc_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// testNullKeys checks that a key with null in it identifies one row, as the keys of a continuous query's outer join do.
func testNullKeys(t *testing.T, s system) {
	keys := structOf(connect.Field{Name: "a", Schema: optional(of(connect.TypeInt64))}, connect.Field{Name: "b", Schema: optional(of(connect.TypeString))})
	keys.Name = wire.QueryKeyType
	values := structOf(connect.Field{Name: "n", Schema: optional(of(connect.TypeInt64))})
	change := func(table string, a, b, n any) *connect.Record {
		r := record(table, 0, &connect.Struct{Schema: keys, Values: []any{a, b}}, nil)
		r.KeySchema = keys
		if n != nil {
			r.ValueSchema, r.Value = values, &connect.Struct{Schema: values, Values: []any{n}}
		}
		return r
	}
	row := func(a, b any, n int64) *connect.Record { return change("joined", a, b, n) }
	const one, all = int64(1), "SELECT COALESCE(a, 0), COALESCE(b, '-'), n FROM joined ORDER BY n"
	sink := openSink(t, s, map[string]string{"insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": "true", "auto.create": "true"})

	put(t, sink, row(one, nil, 1), row(one, nil, 2), row(one, "x", 3), row(nil, "x", 4), row(nil, nil, 5), row(int64(2), nil, 6))
	s.expect(t, all, "1|-|2 1|x|3 0|x|4 0|-|5 2|-|6")
	put(t, sink, row(one, nil, 7), row(nil, nil, 8), row(one, "x", 9), change("joined", nil, "x", nil))
	s.expect(t, all, "2|-|6 1|-|7 0|-|8 1|x|9")
	put(t, sink, change("joined", one, nil, nil), change("joined", nil, nil, nil))
	s.expect(t, all, "2|-|6 1|x|9")

	s.run(t, "CREATE TABLE strict_key (a bigint NOT NULL, b varchar(9) NOT NULL, n bigint, PRIMARY KEY (a, b))")
	remedy := "replace the table's primary key with UNIQUE (a, b)"
	if strings.HasPrefix(s.url, "jdbc:sqlite:") {
		remedy = "NOT NULL"
	}
	expectRejected(t, sink, 1, remedy, change("strict_key", one, "x", one), change("strict_key", one, nil, one))

	empty := object("joined", "n", one)
	empty.Key = map[string]any{}
	expectRejected(t, sink, 0, "WITH ('key.type' = 'row')", empty)
}
