package expr

// The functions that use all matches of a pattern, and PostgreSQL's ways to write a match.

import (
	"regexp"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var patternFunctions = map[string]function{
	"ILIKE":              {2, 3, like},
	"~":                  postgresMatch(""),
	"~*":                 postgresMatch("i"),
	"REGEXP_COUNT":       {2, 2, regexpCount},
	"REGEXP_EXTRACT_ALL": {2, 3, regexpExtractAll},
	"STR_TO_MAP":         {1, 3, textToMap},
}

// postgresRegexp is like regexpOf, but a dot also matches the end of a line.
func (b *Binder) postgresRegexp(e Expr, flags string) pattern {
	require(e.Args[0], e.Op, value.String)
	return b.compile("(?s"+flags+")"+constantText(e.Args[1], "pattern"), e.Args[1])
}

func postgresMatch(flags string) function {
	return function{2, 2, func(b *Binder, e Expr) *Expr {
		return b.strictNode(e, value.Boolean, b.postgresRegexp(e, flags).matches)
	}}
}

var postgresReplacementToken = regexp.MustCompile(`(?s)\\[1-9&\\]|[^\\]+|.`)

// parsePostgresReplacement reads \1 as a group, and \& as the whole match.
func parsePostgresReplacement(e *Expr, groups int) (pieces []piece) {
	for _, token := range postgresReplacementToken.FindAllString(constantText(e, "replacement"), -1) {
		switch {
		case len(token) == 1 || token[0] != '\\':
			pieces = append(pieces, piece{token, -1})
		case token == `\\`:
			pieces = append(pieces, piece{`\`, -1})
		case token == `\&`:
			pieces = append(pieces, piece{group: 0})
		case int(token[1]-'0') > groups:
			panic(syntax.Errorf(e.At, "the pattern has no group %s", token[1:]).Try("put a part of it in parentheses"))
		default:
			pieces = append(pieces, piece{group: int(token[1] - '0')})
		}
	}
	return pieces
}

// replaceWithFlags is PostgreSQL's REGEXP_REPLACE, since only that has a fourth argument.
func replaceWithFlags(b *Binder, e Expr) *Expr {
	flags := constantText(e.Args[3], "list of flags")
	if strings.Trim(flags, "gi") != "" {
		panic(syntax.Errorf(e.Args[3].At, "unknown flag").Try("use g to replace all matches, and i to ignore case"))
	}
	p := b.postgresRegexp(e, strings.ReplaceAll(flags, "g", ""))
	pieces, each := parsePostgresReplacement(e.Args[2], p.NumSubexp()), p.each
	if !strings.Contains(flags, "g") {
		each = p.onlyFirst
	}
	return b.strictNode(e, value.String, func(env *Env, args []value.Value) (value.Value, error) {
		return replaceMatches(env, args[0].Text(), each, pieces)
	})
}

// onlyFirst is like each, but ends after one match.
func (p pattern) onlyFirst(env *Env, text string, take func(match []int) error) error {
	match, err := p.first(env, text)
	if match == nil || err != nil {
		return err
	}
	return take(match)
}

func regexpCount(b *Binder, e Expr) *Expr {
	p := b.regexpOf(e)
	return b.strictNode(e, value.Bigint, func(env *Env, args []value.Value) (value.Value, error) {
		var count int64
		err := p.each(env, args[0].Text(), func([]int) error {
			count++
			return nil
		})
		return value.NewBigint(count), err
	})
}

func regexpExtractAll(b *Binder, e Expr) *Expr {
	p := b.regexpOf(e)
	group := p.group(e, 1)
	return b.typedNode(e, arrayOf(value.Of(value.String)), strict(func(env *Env, args []value.Value) (value.Value, error) {
		text, items := args[0].Text(), []value.Value(nil)
		err := p.each(env, text, func(match []int) error {
			var item value.Value
			if start, end := match[2*group], match[2*group+1]; start >= 0 {
				item = value.NewString(strings.Clone(text[start:end]))
			}
			return env.add(&items, item)
		})
		return value.NewNested(value.Array, items), err
	}))
}

// textToMap takes two patterns: for what separates the entries, and for what follows a key. A key without that has the value NULL.
func textToMap(b *Binder, e Expr) *Expr {
	requireTexts(e)
	separators := [2]pattern{}
	for i, source := range []string{",", "="} {
		written := newText(source, e.At)
		if i+1 < len(e.Args) {
			written = e.Args[i+1]
		}
		separators[i] = b.compileInDialect(written, "separator")
		if separators[i].java.canBeEmpty {
			panic(syntax.Errorf(written.At, "the separator can be empty, which Gregor cannot match as Flink does").
				Try("let it take at least one character"))
		}
	}
	return b.typedNode(e, mapOf(value.Of(value.String)), strict(func(env *Env, args []value.Value) (value.Value, error) {
		entries, err := separators[0].split(env, args[0].Text())
		var items []value.Value
		for i := 0; i < len(entries) && err == nil; i++ {
			key, content := entries[i], value.Value{}
			if match, err := separators[1].first(env, key); err != nil {
				return value.Value{}, err
			} else if match != nil {
				key, content = key[:match[0]], value.NewString(strings.Clone(key[match[1]:]))
			}
			if err = env.add(&items, value.NewString(strings.Clone(key))); err == nil {
				err = env.add(&items, content)
			}
		}
		if err != nil {
			return value.Value{}, err
		}
		return newMap(items)
	}))
}

// split returns the parts between the matches, without the empty ones at the end.
func (p pattern) split(env *Env, text string) (parts []string, err error) {
	end := 0
	err = p.each(env, text, func(match []int) error {
		parts, end = append(parts, text[end:match[0]]), match[1]
		return nil
	})
	parts = append(parts, text[end:])
	for len(parts) > 0 && parts[len(parts)-1] == "" {
		parts = parts[:len(parts)-1]
	}
	return parts, err
}
