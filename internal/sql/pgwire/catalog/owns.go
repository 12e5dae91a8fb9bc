package catalog

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// Owns reports whether a statement is one for the catalog: it reads one of its tables, or calls one of its functions and reads no topic.
func Owns(tokens []pglex.Token) bool {
	type level struct{ isQuery, isInFrom bool } // of parentheses; FROM also occurs in calls such as EXTRACT
	var (
		levels                         = []level{{}}
		expectsTable, readsTopic, asks bool
	)
	for i, t := range tokens {
		top, previous := &levels[len(levels)-1], tokenAt(tokens, i-1)
		isTable := expectsTable
		expectsTable = false
		switch {
		case t.Is("("), t.Is("["):
			levels = append(levels, level{isInFrom: isTable})
			expectsTable = isTable
		case t.Is(")"), t.Is("]"):
			levels = levels[:max(len(levels)-1, 1)]
		case previous.Is(".") || previous.Is("as"):
			asks = asks || asksCatalog(tokens, i)
		case t.Is("select"), t.Is("values"), t.Is("with") && isTable:
			*top = level{isQuery: true}
		case t.Is("from") && top.isQuery && !previous.Is("distinct"):
			top.isInFrom, expectsTable = true, true
		case top.isInFrom && (t.Is(",") || t.Is("join") || t.Is("lateral") || t.Is("only")):
			expectsTable = true
		case endsFrom(t):
			top.isInFrom = false
		case isTable && t.IsName():
			if isSystemTable(tokens[i:]) {
				return true
			}
			readsTopic = readsTopic || !tokenAt(tokens, i+1).Is("(")
			asks = asks || asksCatalog(tokens, i)
		default:
			asks = asks || asksCatalog(tokens, i)
		}
	}
	return asks && !readsTopic
}

// tokenAt returns an End outside of the tokens.
func tokenAt(tokens []pglex.Token, i int) pglex.Token {
	if i < 0 || i >= len(tokens) {
		return pglex.Token{}
	}
	return tokens[i]
}

// endsFrom reports whether a token starts a clause that can follow FROM.
func endsFrom(t pglex.Token) bool {
	return slices.ContainsFunc([]string{"where", "group", "having", "window", "order", "limit", "offset", "fetch", "for", "union",
		"intersect", "except"}, t.Is)
}

// isSystemTable looks at the name with which the tokens start.
func isSystemTable(tokens []pglex.Token) bool {
	if tokenAt(tokens, 1).Is(".") {
		return isSystemSchema(tokens[0].Text) || tokens[0].Text == syntax.Database && isSystemSchema(tokenAt(tokens, 2).Text)
	}
	return strings.HasPrefix(tokens[0].Text, "pg_") && systemTable("", tokens[0].Text) != nil
}

// asksCatalog reports whether a token names a function or a type that only the catalog has.
func asksCatalog(tokens []pglex.Token, i int) bool {
	switch t, previous := tokens[i], tokenAt(tokens, i-1); {
	case !t.IsName():
		return false
	case tokenAt(tokens, i+1).Is("("):
		f := builtin().functions[t.Text]
		return f != nil && f.isOfCatalog || f == nil && strings.HasPrefix(t.Text, "pg_") && t.Text != "pg_typeof"
	case kind(t.Text).isAlias(), t.Text == "oid":
		return previous.Is("::") || previous.Is(".") || previous.Is("as") && tokenAt(tokens, i+1).Is(")")
	default:
		return t.Is("current_schema") || t.Is("current_catalog")
	}
}
