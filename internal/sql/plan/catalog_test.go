package plan

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

var fixedRecords = []tables.Record{
	{Key: []byte("a"), Timestamp: 1774746000000, Value: []byte(`{"n":7.50,"s":"a,é","b":true,"ts":"2026-03-29T03:00:00+02:00","d":"2024-02-29",
		"a":[1,null],"r":{"x":1,"y":[{"z":"p"},{"z":"q"}]},"m":{"a":[1]}}`)},
	{Offset: 1, Value: []byte(`{"n":-123456789012345678901234567890,"s":"","b":false,"ts":"9999-12-31T23:59:59.999999999Z","d":"0000-01-01",
		"a":[],"r":{},"m":"12"}`)},
	{Offset: 2, Value: []byte(`{"n":0,"ts":"1969-12-31T23:59:59.5Z"}`)},
	{Offset: 3, Timestamp: -1, Value: []byte(`{}`)},
}

// fixedCatalog has the topics t and u, which both hold fixedRecords.
type fixedCatalog struct{}

func (fixedCatalog) Table(ctx context.Context, name syntax.Name) (*tables.Table, error) {
	if name.Text != "t" && name.Text != "u" {
		return nil, syntax.Errorf(name.Span, "the topic does not exist")
	}
	return tables.Infer(ctx, name.Text, fixedRecords, nil)
}

// bindScript returns the queries before the first mistake.
func bindScript(text string) (queries []*Query, err error) {
	statements, err := syntax.Parse(text)
	ctx, script := context.Background(), NewScript()
	for i := 0; i < len(statements) && err == nil; i++ {
		switch s := statements[i].(type) {
		case *syntax.Set:
			err = script.Set(s.Option)
		case *syntax.Declaration:
			script.Declare(s)
			_, _, err = Describe(ctx, s.Table, script, fixedCatalog{})
		case *syntax.Select:
			var q *Query
			if q, err = Bind(ctx, s, script, fixedCatalog{}, time.UnixMilli(1800000000000)); err == nil {
				queries = append(queries, q)
			}
		}
	}
	return queries, err
}
