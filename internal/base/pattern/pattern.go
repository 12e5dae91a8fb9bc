// Package pattern matches names against client-supplied regular expressions.
//
// The time that a match takes is proportional to the size of the compiled expression and to the length of the name.
// Even a short expression, such as (x?){1000}, can have a large compiled form. So the package limits both the length of
// an expression and its compiled size, and estimates the cost of a match in steps. Callers that match many names split
// the work into rounds, and ask a Pacer when to start the next one.
package pattern

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"
)

const (
	maxBytes        = 1 << 10
	maxInstructions = 5_000
)

// MaxSteps is the limit, in steps, that callers should put on work that they cannot split into rounds. That many
// steps take less than a second.
const MaxSteps = 10_000_000

// compileSteps is the estimated cost of Compile, in steps per instruction of the compiled expression.
const compileSteps = 100

// ErrTooLarge means that an expression is longer than 1 KiB, or that its compiled form is too large.
var ErrTooLarge = errors.New("regular expression is too large")

// Pattern is a compiled regular expression.
type Pattern struct {
	compiled     *regexp.Regexp
	instructions int
	prefix       string // all matching names start with it
}

// Compile returns a pattern that matches whole names. Like Kafka, it uses RE2 syntax.
func Compile(expression string) (*Pattern, error) {
	if len(expression) > maxBytes {
		return nil, ErrTooLarge
	}
	parsed, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil, err
	}
	whole := `\A(?:` + parsed.String() + `)\z` // not the raw expression, which may have an unterminated \Q
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil || len(program.Inst) > maxInstructions {
		return nil, ErrTooLarge
	}
	compiled, err := regexp.Compile(whole)
	prefix, _ := program.Prefix()
	return &Pattern{compiled, len(program.Inst), prefix}, err
}

// Match reports whether the pattern matches a name.
func (p *Pattern) Match(name string) bool {
	return strings.HasPrefix(name, p.prefix) && p.compiled.MatchString(name)
}

// Steps returns the estimated cost of Match.
func (p *Pattern) Steps(name string) int {
	if !strings.HasPrefix(name, p.prefix) {
		return 1
	}
	return p.instructions * len(name)
}

// CompileSteps returns the estimated cost of Compile for this pattern.
func (p *Pattern) CompileSteps() int { return p.instructions * compileSteps }
