package web

import (
	"slices"

	"github.com/gregorhq/gregor/internal/app/suggest"
	"github.com/gregorhq/gregor/internal/service/apply"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

var _ console.Dialect = &SQL{}

// Words implements console.Dialect.
func (*SQL) Words() console.QueryWords {
	key, part := apply.SecretPatterns()
	return console.QueryWords{Keywords: suggest.Keywords(), Functions: slices.Compact(expr.FunctionNames()), SecretKey: key, SecretValue: part}
}

// Next implements console.Dialect.
func (*SQL) Next(before string) console.QueryNext {
	next := suggest.After(before)
	return console.QueryNext{Keywords: append([]string{}, next.Keywords...), Columns: next.Columns, Functions: next.Functions}
}

// QuoteTopic implements console.Dialect.
func (*SQL) QuoteTopic(name string) string { return tables.QuoteTopic(name) }
