package scan

import (
	"iter"

	"github.com/gregorhq/gregor/internal/sql/expr"
)

// groupsPerChunk is how many groups share an allocation.
const groupsPerChunk = 64

// groupTable has the states of groups by their keys.
type groupTable struct {
	width  int // the states of one group
	keys   numbering
	chunks [][]expr.State
	groups int
}

// size leaves out what the states refer to.
func (t *groupTable) size() int { return t.keys.size() + t.groups*t.width*expr.StateSize }

// statesOf adds a group that is new.
func (t *groupTable) statesOf(key []byte) []expr.State {
	if len(key) == 0 && t.groups > 0 { // a total has no other group
		return t.statesAt(0)
	}
	number, isNew := t.keys.number(key)
	if isNew {
		if t.groups++; number%groupsPerChunk == 0 {
			t.chunks = append(t.chunks, make([]expr.State, groupsPerChunk*t.width))
		}
	}
	return t.statesAt(number)
}

func (t *groupTable) statesAt(number int) []expr.State {
	return t.chunks[number/groupsPerChunk][number%groupsPerChunk*t.width:][:t.width]
}

// drain returns all groups, and releases their memory as it goes. The table is then empty.
func (t *groupTable) drain() iter.Seq2[[]byte, []expr.State] {
	return func(yield func([]byte, []expr.State) bool) {
		defer func() { *t = groupTable{width: t.width} }()
		for number, key := range t.keys.drain() {
			states := t.statesAt(number)
			if t.groups--; (number+1)%groupsPerChunk == 0 {
				t.chunks[number/groupsPerChunk] = nil
			}
			if !yield(key, states) {
				return
			}
		}
	}
}
