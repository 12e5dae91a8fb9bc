package tables

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// seen has what the decoders of one query have met in a table's records. It is safe for concurrent use. A nil one keeps nothing.
type seen struct {
	keys, values numberCount

	mu     sync.Mutex
	faults []string
}

// numberCount counts binary numbers, and those among them that could be text.
type numberCount struct{ all, digits atomic.Int64 }

func (s *seen) numbersOf(column string) *numberCount {
	if column == KeyColumn {
		return &s.keys
	}
	return &s.values
}

func (s *seen) countNumber(column string, hasOnlyDigits bool) {
	if s == nil {
		return
	}
	if s.numbersOf(column).all.Add(1); hasOnlyDigits {
		s.numbersOf(column).digits.Add(1)
	}
}

// Doubts returns warnings about a declaration that the records so far make unlikely. The table must be finished.
func (t *Table) Doubts() (warnings []string) {
	const rare = 100 // by chance, one int in 400,000 has only the bytes of digits
	for _, column := range []string{KeyColumn, ValueColumn} {
		if n := t.seen.numbersOf(column); n.digits.Load()*rare > n.all.Load() {
			warnings = append(warnings, fmt.Sprintf("some %ss of %s look like digits, but are read as binary numbers; "+
				"if they are text, remove the option '%s'", column[1:], t.Name, optionOf(column)))
		}
	}
	return warnings
}

// NoteFault says that a record has shown a fault of the table's plan version. The text must follow "in which".
func (t *Table) NoteFault(text string) {
	if t.seen == nil {
		return
	}
	t.seen.mu.Lock()
	defer t.seen.mu.Unlock()
	if !slices.Contains(t.seen.faults, text) {
		t.seen.faults = append(t.seen.faults, text)
	}
}

// Faults returns what NoteFault has been given. The table must be finished.
func (t *Table) Faults() []string {
	t.seen.mu.Lock()
	defer t.seen.mu.Unlock()
	return slices.Clone(t.seen.faults)
}
