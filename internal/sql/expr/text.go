package expr

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// A part of a text is copied, because it would otherwise keep the whole in memory, which no limit would count.

func mapText(f func(string) string) call {
	return func(env *Env, args []value.Value) (value.Value, error) { return env.text(f(args[0].Text())) }
}

func sha256Hex(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

func charLength(_ *Env, args []value.Value) (value.Value, error) {
	return value.NewBigint(int64(utf8.RuneCountInString(args[0].Text()))), nil
}

// skipCharacters returns the byte at which a text continues after n characters.
func skipCharacters(text string, n int64) int {
	for at := range text {
		if n--; n < 0 {
			return at
		}
	}
	return len(text)
}

// substringOrMatch also takes PostgreSQL's SUBSTRING(text FROM 'pattern'), which gives the first group if there is one.
func substringOrMatch(b *Binder, e Expr) *Expr {
	if len(e.Args) == 2 && e.Args[1].Value.Kind() == value.String {
		p := b.postgresRegexp(e, "")
		return b.strictNode(e, value.String, p.extractor(min(p.NumSubexp(), 1)))
	}
	return simple(value.String, substring, 2, value.String, value.Bigint, value.Bigint).bind(b, e)
}

// substring counts from 1, for which 0 also stands, and from the end for a negative start.
func substring(env *Env, args []value.Value) (value.Value, error) {
	text, start := args[0].Text(), args[1].Int()
	if start < 0 {
		if start += int64(utf8.RuneCountInString(text)) + 1; start < 1 {
			text = ""
		}
	}
	text = text[skipCharacters(text, max(start, 1)-1):]
	if len(args) > 2 {
		if args[2].Int() < 0 {
			return value.Value{}, errors.New("the length is negative")
		}
		text = text[:skipCharacters(text, args[2].Int())]
	}
	return env.text(strings.Clone(text))
}

func position(_ *Env, args []value.Value) (value.Value, error) {
	before, _, isFound := strings.Cut(args[1].Text(), args[0].Text())
	if !isFound {
		return value.NewBigint(0), nil
	}
	return value.NewBigint(int64(utf8.RuneCountInString(before)) + 1), nil
}

func replace(env *Env, args []value.Value) (value.Value, error) {
	text, old, replacement := args[0].Text(), args[1].Text(), args[2].Text()
	if old == "" {
		return args[0], nil
	}
	if err := env.create(len(text) + strings.Count(text, old)*(len(replacement)-len(old))); err != nil {
		return value.Value{}, err
	}
	return value.NewString(strings.ReplaceAll(text, old, replacement)), nil
}

// splitIndex counts from 0.
func splitIndex(env *Env, args []value.Value) (value.Value, error) {
	if args[1].Text() == "" {
		return value.Value{}, errors.New("the separator is empty")
	}
	index := args[2].Int()
	for part := range strings.SplitSeq(args[0].Text(), args[1].Text()) {
		if index == 0 {
			return env.text(strings.Clone(part))
		}
		index--
	}
	return value.Value{}, nil
}

func trim(b *Binder, e Expr) *Expr {
	require(e.Args[0], e.Op, value.String)
	characters := " "
	if len(e.Args) > 1 {
		characters = constantText(e.Args[1], "list of characters")
	}
	listed := map[rune]bool{}
	for _, c := range characters {
		listed[c] = true
	}
	sides := map[string]func(string, func(rune) bool) string{
		"BOTH": strings.TrimFunc, "LEADING": strings.TrimLeftFunc, "TRAILING": strings.TrimRightFunc,
	}
	remove, isListed := sides[e.Detail], func(c rune) bool { return listed[c] }
	return b.strictNode(e, value.String, mapText(func(text string) string { return strings.Clone(remove(text, isListed)) }))
}

// requireJoinable checks the arguments of a concatenation. It casts exact numbers and dates, whose text is the same in all dialects.
func (b *Binder) requireJoinable(e Expr) {
	for i, arg := range e.Args {
		kind := arg.Type.Kind
		if kind == value.Bigint || kind == value.Decimal || kind == value.Date {
			e.Args[i] = b.cast("CAST", arg, value.Of(value.String), arg.At)
		}
		require(e.Args[i], e.Op, value.String)
	}
}

func concat(b *Binder, e Expr) *Expr {
	b.requireJoinable(e)
	e.Type = value.Of(value.String)
	e.eval = strict(func(env *Env, args []value.Value) (value.Value, error) {
		var joined strings.Builder
		for _, arg := range args {
			if err := env.create(len(arg.Text())); err != nil {
				return value.Value{}, err
			}
			joined.WriteString(arg.Text())
		}
		return value.NewString(joined.String()), nil
	})
	return b.node(e)
}
