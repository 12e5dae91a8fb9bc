package apply

import (
	"errors"
	"fmt"
	"slices"
)

// maxProblems is how many errors are reported at once.
const maxProblems = 50

// problems collects errors, so that one run reports all of them.
type problems struct {
	list  []error
	count int
}

func (p *problems) fail(at position, format string, args ...any) {
	p.count++
	if p.count > maxProblems {
		return
	}
	text := fmt.Sprintf(format, args...)
	if at.file != "" {
		text = at.place() + ": " + text
	}
	p.list = append(p.list, errors.New(text))
}

func (p *problems) addAll(more problems) {
	p.list = append(p.list, more.list[:min(len(more.list), maxProblems-len(p.list))]...)
	p.count += more.count
}

func (p *problems) err() error {
	list := slices.Clone(p.list)
	if p.count > maxProblems {
		list = append(list, fmt.Errorf("and %d more errors", p.count-maxProblems))
	}
	return errors.Join(list...)
}
