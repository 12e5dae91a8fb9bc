package expr

// Patterns are constants, so that they are compiled and checked once. pattern_search.go limits the work of a match.

import (
	"regexp"
	regexpsyntax "regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	maxPatternBytes = 1000
	maxInstructions = 10_000 // of all patterns of a statement
)

type pattern struct {
	*regexp.Regexp
	instructions int
	landmark
	program func() *program
	java    javaMeaning
}

func newPattern(source string, parsed *regexpsyntax.Regexp) pattern {
	return pattern{Regexp: regexp.MustCompile(source), instructions: countInstructions(parsed), landmark: landmarkOf(parsed),
		program: sync.OnceValue(func() *program { return compileProgram(parsed) })}
}

func mustCompile(source string) pattern {
	parsed, err := regexpsyntax.Parse(source, regexpsyntax.Perl)
	if err != nil {
		panic(err)
	}
	return newPattern(source, parsed)
}

func tooLargePatterns(at *Expr) error {
	return syntax.Errorf(at.At, "the patterns are too large").Try("use fewer of them, shorter ones, or fewer repetitions")
}

func requireShortPattern(at *Expr) {
	if len(at.Value.Text()) > maxPatternBytes {
		panic(tooLargePatterns(at))
	}
}

func (b *Binder) compile(source string, at *Expr) pattern {
	requireShortPattern(at)
	parsed, err := regexpsyntax.Parse(source, regexpsyntax.Perl)
	if err != nil {
		panic(syntax.Errorf(at.At, "%v", err).Try("use the syntax of RE2, which has no lookaround and no backreferences"))
	}
	if b.instructions += countInstructions(parsed); b.instructions > maxInstructions {
		panic(tooLargePatterns(at))
	}
	return newPattern(source, parsed)
}

// compileInDialect takes the pattern of a function that Flink has too.
func (b *Binder) compileInDialect(written *Expr, what string) pattern {
	if b.followsFlink() {
		return b.compileJava(constantText(written, what), written)
	}
	return b.compile(constantText(written, what), written)
}

// countInstructions estimates the size of a compiled pattern, without compiling it.
func countInstructions(re *regexpsyntax.Regexp) int {
	n := 1
	if re.Op == regexpsyntax.OpLiteral {
		n = len(re.Rune)
	}
	for _, part := range re.Sub {
		n += countInstructions(part)
	}
	if re.Op == regexpsyntax.OpRepeat {
		n *= max(re.Min, re.Max, 1)
	}
	return min(n, maxInstructions+1)
}

func (p pattern) matches(env *Env, args []value.Value) (value.Value, error) {
	hasMatch, err := p.has(env, args[0].Text())
	return value.NewBoolean(hasMatch), err
}

func (b *Binder) regexpOf(e Expr) pattern {
	require(e.Args[0], e.Op, value.String)
	return b.compileInDialect(e.Args[1], "pattern")
}

func regexpMatch(b *Binder, e Expr) *Expr {
	return b.strictNode(e, value.Boolean, b.regexpOf(e).matches)
}

func regexpExtract(b *Binder, e Expr) *Expr {
	p := b.regexpOf(e)
	return b.strictNode(e, value.String, p.extractor(p.group(e, 0)))
}

// group returns the third argument of a call, or else the usual group.
func (p pattern) group(e Expr, usual int64) int {
	index, at := value.NewBigint(usual), e.At
	if len(e.Args) > 2 {
		index, at = e.Args[2].Value, e.Args[2].At
	}
	if index.Kind() != value.Bigint || index.Int() < 0 || index.Int() > int64(p.NumSubexp()) {
		panic(syntax.Errorf(at, "the pattern has no such group").Try("write a number from 0 to %d as the third argument", p.NumSubexp()))
	}
	if slices.Contains(p.java.repeated, int(index.Int())) {
		panic(syntax.Errorf(at, "this is a group within a repeated group, which Gregor cannot match as Flink does").
			Try("extract the outer group, and then the part of that"))
	}
	return int(index.Int())
}

// extractor returns a function that gives a group of the first match.
func (p pattern) extractor(group int) call {
	return func(env *Env, args []value.Value) (value.Value, error) {
		text := args[0].Text()
		match, err := p.first(env, text)
		if match == nil || match[2*group] < 0 || err != nil {
			return value.Value{}, err
		}
		return env.text(strings.Clone(text[match[2*group]:match[2*group+1]]))
	}
}

// piece is a part of a replacement: some text, and then a group of the match unless that is -1.
type piece struct {
	text  string
	group int
}

var replacementToken = regexp.MustCompile(`(?s)\$\d|\\.|[^$\\]+|.`)

// parseReplacement reads $1 as a group, and \$ as a dollar sign.
func parseReplacement(e *Expr, groups int) (pieces []piece) {
	for _, token := range replacementToken.FindAllString(constantText(e, "replacement"), -1) {
		group, err := strconv.Atoi(token[1:])
		isGroup := err == nil && token[0] == '$'
		switch {
		case isGroup && group <= groups:
			pieces = append(pieces, piece{group: group})
		case isGroup:
			panic(syntax.Errorf(e.At, "the pattern has no group %d", group).Try(`write \$ for a dollar sign`))
		case err == nil && token[0] == '\\':
			panic(syntax.Errorf(e.At, "a group is written with a dollar sign").Try("write $%d", group))
		case token[0] == '\\' && len(token) > 1:
			pieces = append(pieces, piece{token[1:], -1})
		default:
			pieces = append(pieces, piece{token, -1})
		}
	}
	return pieces
}

func regexpReplace(b *Binder, e Expr) *Expr {
	if len(e.Args) == 4 {
		return replaceWithFlags(b, e)
	}
	p := b.regexpOf(e)
	pieces := []piece{{constantText(e.Args[2], "replacement"), -1}}
	if !b.followsFlink() { // there, it is literal text
		pieces = parseReplacement(e.Args[2], p.NumSubexp())
	}
	return b.strictNode(e, value.String, func(env *Env, args []value.Value) (value.Value, error) {
		return replaceMatches(env, args[0].Text(), p.each, pieces)
	})
}

// replaceMatches takes pattern.each, or a function like it.
func replaceMatches(env *Env, text string, each func(*Env, string, func([]int) error) error, pieces []piece) (value.Value, error) {
	var result strings.Builder
	end := 0
	err := each(env, text, func(match []int) error {
		result.WriteString(text[end:match[0]])
		end = match[1]
		for _, p := range pieces {
			if p.group >= 0 && match[2*p.group] >= 0 {
				p.text = text[match[2*p.group]:match[2*p.group+1]]
			}
			if err := env.create(1 + len(p.text)); err != nil {
				return err
			}
			result.WriteString(p.text)
		}
		return nil
	})
	if err != nil {
		return value.Value{}, err
	}
	result.WriteString(text[end:])
	return value.NewString(result.String()), env.create(len(text))
}

func like(b *Binder, e Expr) *Expr {
	require(e.Args[0], e.Op, value.String)
	if len(e.Args) == 2 && e.Args[1].Op != Constant {
		return b.computedLike(e, e.Op == "ILIKE")
	}
	source, escape := constantText(e.Args[1], "pattern"), rune(-1)
	if len(e.Args) > 2 {
		text := constantText(e.Args[2], "escape character")
		if escape, _ = utf8.DecodeRuneInString(text); utf8.RuneCountInString(text) != 1 {
			panic(syntax.Errorf(e.Args[2].At, "ESCAPE takes one character").Try(`write ESCAPE '\'`))
		}
	} else if e.Op == "ILIKE" { // as in PostgreSQL
		escape = '\\'
	} else if strings.Contains(source, `\_`) || strings.Contains(source, `\%`) {
		b.rejectAmbiguous(syntax.Errorf(e.Args[1].At, "a backslash before _ or %% is ambiguous, because it is an escape only in PostgreSQL").
			Try(`add ESCAPE '\' for that; if it stands for itself, add ESCAPE '!', with a character that the pattern lacks`))
	}
	if e.Op == "LIKE" {
		return b.strictNode(e, value.Boolean, b.likeMatcher(source, escape, e.Args[1]))
	}
	matches := b.likeMatcher(strings.ToLower(source), unicode.ToLower(escape), e.Args[1])
	return b.strictNode(e, value.Boolean, func(env *Env, args []value.Value) (value.Value, error) {
		args[0] = value.NewString(strings.ToLower(args[0].Text()))
		return matches(env, args)
	})
}

func (b *Binder) likeMatcher(source string, escape rune, written *Expr) call {
	if plain := strings.Trim(source, "%"); !strings.ContainsAny(plain, "%_") && !strings.ContainsRune(source, escape) {
		return likePlain(plain, strings.HasPrefix(source, "%"), strings.HasSuffix(source, "%"))
	}
	var translated strings.Builder
	isEscaped := false
	for _, c := range source {
		switch {
		case c == escape && !isEscaped:
			isEscaped = true
			continue
		case c == '%' && !isEscaped:
			translated.WriteString(".*")
		case c == '_' && !isEscaped:
			translated.WriteString(".")
		default:
			translated.WriteString(regexp.QuoteMeta(string(c)))
		}
		isEscaped = false
	}
	if isEscaped {
		panic(syntax.Errorf(written.At, "the pattern ends with its escape character").Try("write that twice"))
	}
	return b.compile("(?s)^"+translated.String()+"$", written).matches
}

// likePlain matches a pattern that has wildcards only at its ends.
func likePlain(plain string, isOpenBefore, isOpenAfter bool) call {
	matches := func(text, plain string) bool { return text == plain }
	switch {
	case isOpenBefore && isOpenAfter:
		matches = strings.Contains
	case isOpenBefore:
		matches = strings.HasSuffix
	case isOpenAfter:
		matches = strings.HasPrefix
	}
	return func(_ *Env, args []value.Value) (value.Value, error) {
		return value.NewBoolean(matches(args[0].Text(), plain)), nil
	}
}
