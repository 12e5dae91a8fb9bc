package verify

import (
	"context"

	"github.com/gregorhq/gregor/internal/connect/keyindex"
)

// keySpill is an exact set of keys. It keeps the latest ones in memory, and the others on disk.
type keySpill struct {
	table  *keyindex.Table
	recent map[key]bool
	bytes  int
}

func (s *keySpill) add(ctx context.Context, k key) error {
	const entryBytes = 48
	if s.recent == nil {
		s.recent = map[key]bool{}
	}
	if k == "" || s.recent[k] {
		return nil
	}
	s.recent[k], s.bytes = true, s.bytes+entryBytes+len(k)
	if s.bytes < foldBytes {
		return nil
	}
	pairs := make([]keyindex.Pair, 0, len(s.recent))
	for k := range s.recent {
		pairs = append(pairs, keyindex.Pair{Key: []byte(k), Value: []byte{}})
	}
	s.recent, s.bytes = nil, 0
	return s.table.PutPairs(ctx, pairs)
}

// has reports for each key whether the set has it.
func (s *keySpill) has(ctx context.Context, keys [][]byte) ([]bool, error) {
	values, err := s.table.Values(ctx, keys)
	found := make([]bool, len(values))
	for i := range values {
		found[i] = values[i] != nil || s.recent[key(keys[i])]
	}
	return found, err
}

// without returns the items whose pairs have keys that a set lacks.
func without[T any](ctx context.Context, s *keySpill, pairs []keyindex.Pair, items []T) (rest []T, _ error) {
	keys := make([][]byte, len(pairs))
	for i, p := range pairs {
		keys[i] = p.Key
	}
	found, err := s.has(ctx, keys)
	for i := range found {
		if !found[i] {
			rest = append(rest, items[i])
		}
	}
	return rest, err
}
