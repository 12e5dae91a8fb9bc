package schema

import (
	"slices"
	"strings"
)

const (
	// maxSteps limits the work of a comparison to about a second.
	maxSteps = 1_000_000
	// maxRecursion limits the stack depth of a comparison. Mutually recursive types can produce long chains of pairs to
	// compare.
	maxRecursion = 10_000
	// maxProblems is the maximum number of problems that a comparison reports.
	maxProblems = 50
	// maxPath is the maximum number of path elements that are printed.
	maxPath = 30
)

// collector gathers the problems that a comparison finds, and counts its steps.
type collector struct {
	lenient  bool
	steps    int
	trying   int // above 0 while collector.try is running
	problems []Problem
}

// path is the location of a node in a schema. It is formatted only if there is a problem.
type path struct {
	parent *path
	name   string
}

func (p *path) at(name string) *path { return &path{p, name} }

func (p *path) String() string {
	var names []string
	for ; p != nil && len(names) < maxPath; p = p.parent {
		names = append(names, p.name)
	}
	if p != nil {
		names = append(names, "…")
	}
	slices.Reverse(names)
	return "/" + strings.Join(names, "/")
}

// report adds a problem and returns false. If description is empty, report derives a description from kind.
func (c *collector) report(kind string, at *path, description string) bool {
	switch {
	case len(c.problems) >= maxProblems:
	case c.trying > 0:
		c.problems = append(c.problems, Problem{Type: kind})
	default:
		if description == "" {
			description = strings.ToLower(strings.ReplaceAll(kind, "_", " "))
		}
		c.problems = append(c.problems, Problem{kind, description + " at " + at.String(), at.String()})
	}
	return false
}

// try reports whether a comparison succeeds, and drops the problems that it finds.
func (c *collector) try(compare func() bool) bool {
	found := c.problems
	c.problems = nil
	c.trying++
	ok := compare()
	c.trying--
	c.problems = found
	return ok
}

// comparison compares two schemas whose nodes are of type N and may form cycles.
//
// It compares each pair of nodes only once, because a schema can have exponentially many paths to a node. If the
// comparison of a pair reaches the same pair again, it assumes that the pair is compatible. If the pair turns out to be
// incompatible, the verdicts that relied on that assumption are discarded.
type comparison[N any] struct {
	*collector
	depth    int
	verdicts map[[2]*N]*Problem // nil if the nodes are compatible, or are being compared
	accepted [][2]*N            // the pairs whose verdict is nil, in the order in which their comparison began
}

func newComparison[N any](c *collector) comparison[N] {
	return comparison[N]{collector: c, verdicts: map[[2]*N]*Problem{}}
}

// once calls the compare callback for a pair of nodes, unless the result is already cached. The callback must return
// whether the nodes are compatible, and report a problem if they are not.
func (c *comparison[N]) once(older, newer *N, at *path, compare func() bool) bool {
	pair := [2]*N{older, newer}
	if c.steps++; c.depth > maxRecursion {
		c.steps = maxSteps + 1
	}
	if c.steps > maxSteps {
		return true // the result does not matter, because Compare returns an error
	}
	if problem, known := c.verdicts[pair]; known {
		if problem != nil && len(c.problems) == 0 {
			c.report(problem.Type, at, "")
		}
		return problem == nil
	}
	c.verdicts[pair] = nil
	start, before := len(c.accepted), c.problems
	c.accepted, c.problems = append(c.accepted, pair), nil
	c.depth++
	ok := compare()
	c.depth--
	if !ok {
		for _, p := range c.accepted[start:] {
			delete(c.verdicts, p)
		}
		c.accepted = c.accepted[:start]
		c.verdicts[pair] = &c.problems[0]
	}
	c.problems = append(before, c.problems[:min(len(c.problems), maxProblems-min(len(before), maxProblems))]...)
	return ok
}
