package syntax

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// Error is a mistake in a script, or a failure that belongs to a part of it.
type Error struct {
	Span
	Message string
	Remedy  string // may be empty if the message implies it
	// IsUnknownColumn means that a name is no column. Some words then have another meaning.
	IsUnknownColumn bool
	// Guess is a type for a column that would mend the mistake, or nil.
	Guess *Guess
	// Code is PostgreSQL's SQLSTATE, or empty for the general one of the step that has failed.
	Code string
}

// Guess is the kind that a column without a type, or a field below one, most likely has.
type Guess struct {
	Topic   string
	Path    []string
	Kind    value.Kind
	Warning string
}

// Errorf returns an error without a remedy.
func Errorf(at Span, format string, args ...any) *Error {
	return &Error{Span: at, Message: fmt.Sprintf(format, args...)}
}

// Try sets the remedy.
func (e *Error) Try(format string, args ...any) *Error {
	e.Remedy = fmt.Sprintf(format, args...)
	return e
}

// WithCode sets the code.
func (e *Error) WithCode(code string) *Error {
	e.Code = code
	return e
}

func (e *Error) Error() string {
	if e.Remedy == "" {
		return e.Message
	}
	return e.Message + "; " + e.Remedy
}

// Catch, when deferred, turns a panic with an *Error into a result. The parser and the binder leave their recursion that way.
func Catch(err *error) {
	switch failure := recover().(type) {
	case nil:
	case *Error:
		*err = failure
	default:
		panic(failure)
	}
}

// Position returns the line and the column at which a span starts. Both count from 1, and the column counts characters.
func (s Span) Position(script string) (line, column int) {
	before := script[:min(s.Start, len(script))]
	lineStart := strings.LastIndexByte(before, '\n') + 1
	return 1 + strings.Count(before, "\n"), 1 + utf8.RuneCountInString(before[lineStart:])
}

// Excerpt returns the line in which a span starts, or a part of it, and a second line that marks the span.
func (s Span) Excerpt(script string) (line, marks string) {
	const context = 60 // characters on each side
	start := min(s.Start, len(script))
	before := []rune(script[strings.LastIndexByte(script[:start], '\n')+1 : start])
	rest, _, _ := strings.Cut(script[start:], "\n")
	width := utf8.RuneCountInString(rest[:min(max(s.End-start, 0), len(rest))])
	after := []rune(strings.TrimRight(rest, "\r"))
	if len(before) > context {
		before = append([]rune("…"), before[len(before)-context:]...)
	}
	if len(after) > context {
		after = append(after[:context], '…')
	}
	line = strings.ReplaceAll(string(before)+string(after), "\t", " ")
	return line, strings.Repeat(" ", len(before)) + strings.Repeat("^", min(max(width, 1), context))
}
