package expr

// Patterns are constants, so that they are compiled and checked once. A match cannot be interrupted. It takes at most one step
// for each instruction of the pattern and each byte of the text, so that product is limited.

import (
	"errors"
	"regexp"
	regexpsyntax "regexp/syntax"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	maxPatternBytes = 1000
	maxInstructions = 10_000 // of all patterns of a statement
	maxMatchSteps   = 1 << 27
	// maxReplaceSteps is higher, because each match may read all the text, but hardly any does.
	maxReplaceSteps = 1 << 31
)

var errTooManySteps = errors.New("the text is too long for this pattern; use a simpler pattern, or a SUBSTRING of the text")

type pattern struct {
	*regexp.Regexp
	instructions int
	landmark
}

func (b *Binder) compile(source string, at *Expr) pattern {
	tooLarge := syntax.Errorf(at.At, "the patterns are too large").Try("use fewer of them, shorter ones, or fewer repetitions")
	if len(at.Value.Text()) > maxPatternBytes {
		panic(tooLarge)
	}
	parsed, err := regexpsyntax.Parse(source, regexpsyntax.Perl)
	if err != nil {
		panic(syntax.Errorf(at.At, "%v", err).Try("use the syntax of RE2, which has no lookaround and no backreferences"))
	}
	size := countInstructions(parsed)
	if b.instructions += size; b.instructions > maxInstructions {
		panic(tooLarge)
	}
	return pattern{regexp.MustCompile(source), size, landmarkOf(parsed)} // parsed above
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

// admit must be called before a match.
func (p pattern) admit(env *Env, text string) error {
	steps := p.instructions * len(text)
	if steps > maxMatchSteps {
		return errTooManySteps
	}
	if err := env.Spend(steps); err != nil {
		return stopped{err}
	}
	return nil
}

func (p pattern) matches(env *Env, args []value.Value) (value.Value, error) {
	if err := p.admit(env, args[0].Text()); err != nil {
		return value.Value{}, err
	}
	text, mayMatch := p.narrow(args[0].Text())
	return value.NewBoolean(mayMatch && p.MatchString(text)), nil
}

func (b *Binder) regexpOf(e Expr) pattern {
	require(e.Args[0], e.Op, value.String)
	return b.compile(constantText(e.Args[1], "pattern"), e.Args[1])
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
	return int(index.Int())
}

// extractor returns a function that gives a group of the first match.
func (p pattern) extractor(group int) call {
	return func(env *Env, args []value.Value) (value.Value, error) {
		text := args[0].Text()
		if err := p.admit(env, text); err != nil {
			return value.Value{}, err
		}
		text, mayMatch := p.narrow(text)
		if !mayMatch {
			return value.Value{}, nil
		}
		match := p.FindStringSubmatchIndex(text)
		if match == nil || match[2*group] < 0 {
			return value.Value{}, nil
		}
		return env.text(strings.Clone(text[match[2*group]:match[2*group+1]]))
	}
}

// findAll returns the positions of all matches, and of their groups.
func (p pattern) findAll(env *Env, text string) ([][]int, error) {
	if err := p.admit(env, text); err != nil {
		return nil, err
	}
	most := maxReplaceSteps / max(p.instructions*len(text), 1)
	matches := p.FindAllStringSubmatchIndex(text, most)
	if len(matches) == most {
		return nil, errTooManySteps
	}
	return matches, nil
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
		matches, err := p.findAll(env, args[0].Text())
		if err != nil {
			return value.Value{}, err
		}
		return expand(env, args[0].Text(), matches, pieces)
	})
}

func expand(env *Env, text string, matches [][]int, pieces []piece) (value.Value, error) {
	var result strings.Builder
	end := 0
	for _, match := range matches {
		result.WriteString(text[end:match[0]])
		for _, p := range pieces {
			if p.group >= 0 && match[2*p.group] >= 0 {
				p.text = text[match[2*p.group]:match[2*p.group+1]]
			}
			if err := env.create(1 + len(p.text)); err != nil {
				return value.Value{}, err
			}
			result.WriteString(p.text)
		}
		end = match[1]
	}
	result.WriteString(text[end:])
	return value.NewString(result.String()), env.create(len(text))
}

func like(b *Binder, e Expr) *Expr {
	require(e.Args[0], e.Op, value.String)
	if len(e.Args) == 2 && e.Args[1].Op != Constant {
		return b.computedLike(e)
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
