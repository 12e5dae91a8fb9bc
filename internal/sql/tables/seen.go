package tables

import (
	"slices"
	"sync"
)

// seen has what the decoders of one query have met in a table's records. It is safe for concurrent use. A nil one keeps nothing.
type seen struct {
	mu     sync.Mutex
	faults []string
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
