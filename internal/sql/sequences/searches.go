package sequences

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/patterns"
)

// fewRows is how many rows of a key the matcher reads again in each step, rather than keep its search.
const fewRows = 64

// searches keeps the searches of a task's long open matches between its steps. They are not in the store: after a restart, or without
// room, the matcher reads the key's rows again, which costs time but changes no result.
type searches struct {
	limit, bytes int
	byKey        map[string]search
}

type search struct {
	*patterns.Search
	rows, bytes int
}

// take removes the search of a key, and returns it, or nil.
func (all *searches) take(key []byte) *patterns.Search {
	s := all.byKey[string(key)]
	delete(all.byKey, string(key))
	all.bytes -= s.bytes
	return s.Search
}

// keep copies the search of a key that has so many rows, if there is room.
func (all *searches) keep(key []byte, s *patterns.Search, rows int) {
	const entrySize = 96
	if rows <= fewRows {
		return
	}
	bytes := entrySize + len(key) + s.Size()
	if all.bytes+bytes > all.limit {
		all.dropShortest()
	}
	if all.bytes+bytes <= all.limit {
		all.byKey[string(key)] = search{s.Clone(), rows, bytes}
		all.bytes += bytes
	}
}

// dropShortest frees a quarter of the room, from the searches that are the cheapest to repeat.
func (all *searches) dropShortest() {
	byRows := func(a, b string) int { return cmp.Compare(all.byKey[a].rows, all.byKey[b].rows) }
	for _, key := range slices.SortedFunc(maps.Keys(all.byKey), byRows) {
		if all.bytes <= all.limit/4*3 {
			return
		}
		all.take([]byte(key))
	}
}
