package catalog

// This file matches LIKE and regular expressions.

import (
	"context"
	"regexp"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/syntax"
)

const (
	maxPattern  = 1000 // bytes
	maxCompiled = 8    // patterns that a run keeps
)

// matches takes one of the operators ~, ~*, ~~ and ~~*.
func (r *run) matches(text, pattern, operator string) bool {
	key := [2]string{pattern, operator}
	if r.patterns[key] == nil {
		if r.patterns == nil || len(r.patterns) == maxCompiled {
			r.patterns = map[[2]string]*regexp.Regexp{}
		}
		r.patterns[key] = compile(pattern, operator)
	}
	if len(text) < maxPattern {
		return r.patterns[key].MatchString(text)
	}
	return r.patterns[key].MatchReader(cancellableReader{r.ctx, strings.NewReader(text)})
}

// cancellableReader ends the attempt in the middle of a match, whose time is the product of two lengths.
type cancellableReader struct {
	ctx  context.Context
	text *strings.Reader
}

func (c cancellableReader) ReadRune() (rune, int, error) {
	check(context.Cause(c.ctx))
	return c.text.ReadRune()
}

func compile(pattern, operator string) *regexp.Regexp {
	if len(pattern) > maxPattern {
		panic(failf(syntax.ProgramLimitExceeded, "a pattern in a query of the catalog can have at most %d bytes", maxPattern))
	}
	flags := "(?s)"
	if strings.HasSuffix(operator, "*") {
		flags = "(?si)"
	}
	if strings.HasPrefix(operator, "~~") {
		pattern = likeToRegexp(pattern)
	} else if strings.Contains(strings.ToLower(strings.ReplaceAll(pattern, `\\`, "")), `\b`) { // which Go reads as the edge of a word
		panic(failf(syntax.FeatureNotSupported, `\b and \B in a regular expression are not supported`))
	}
	compiled, err := regexp.Compile(flags + pattern)
	if err != nil {
		panic(failf(syntax.InvalidRegularExpression, "invalid or unsupported regular expression: %v", err))
	}
	return compiled
}

func likeToRegexp(pattern string) string {
	var b strings.Builder
	isEscaped := false
	for _, c := range pattern {
		switch {
		case isEscaped, !strings.ContainsRune(`\%_`, c):
			b.WriteString(regexp.QuoteMeta(string(c)))
		case c == '%':
			b.WriteString(".*")
		case c == '_':
			b.WriteString(".")
		}
		isEscaped = c == '\\' && !isEscaped
	}
	if isEscaped {
		panic(failf(syntax.InvalidEscapeSequence, "LIKE pattern must not end with escape character"))
	}
	return "^" + b.String() + "$"
}

// likeEscape returns a pattern that has the backslash in the place of another escape character.
func likeEscape(pattern, escape string) string {
	if len([]rune(escape)) > 1 {
		panic(failf(syntax.InvalidEscapeSequence, "invalid escape string"))
	}
	var b strings.Builder
	isEscaped := false
	for _, c := range pattern {
		isEscape := !isEscaped && string(c) == escape
		if isEscape || c == '\\' && !isEscaped {
			b.WriteByte('\\')
		}
		if isEscaped = isEscape; !isEscape {
			b.WriteRune(c)
		}
	}
	return b.String()
}
