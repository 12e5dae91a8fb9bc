package connector

// A query takes the encodings of a key for one key, but compaction does not. So a table's results keep the bytes under which their row was
// first written, and a key with two encodings in an input gets a warning. The step that orders those results sees each such key. The state
// of lookups and of declared keys has no bytes to compare, so for them a task watches the first keys that it reads.

import (
	"bytes"
	"errors"
	"hash/maphash"
	"sync"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// identifyRows gives each result for a row of the first source the identity of its key. Its origin keeps the bytes.
func (q *query) identifyRows(c *stepContext) (func(record) error, error) {
	keys := tables.NewDecoder(q.Sources[0].Table, nil, false, q.schemas, q.Settings.Zone)
	return func(r record) error {
		identity, err := keys.AppendAnyIdentity(q.ctx, []byte{}, r.Key)
		if err != nil {
			return unavailable(err)
		}
		return forward(c, r, identity, r.Value)
	}, nil
}

// keyBytes returns the key under which a result of identifyRows is written. last is the mark of the one before it, or nil.
func (q *query) keyBytes(result, last row) []byte {
	own := valueBytes(result.origin()[originKey])
	if last == nil {
		return own
	}
	earlier := valueBytes(last.origin()[originKey])
	if !bytes.Equal(own, earlier) {
		q.encodings.add(1, q.Sources[0].Table.EncodingWarning())
	}
	if hasRow := last[0].IsTrue(); hasRow {
		return earlier
	}
	return own
}

var keySeed = maphash.MakeSeed()

// keyWatch has the hashes of some keys of one source, and of their bytes. It is safe for concurrent use.
type keyWatch struct {
	mu      sync.Mutex
	entries [1 << 14]struct{ identity, encoding uint64 }
}

// newKeyWatch returns nil if the source needs none.
func (q *query) newKeyWatch(s *plan.Source) *keyWatch {
	isTable := s.Table.Read == tables.CurrentRows && !s.Table.IsKeyless && !s.Table.IgnoresKeys
	if !isTable || s == q.Sources[0] && q.IdentifiesRows() {
		return nil
	}
	return new(keyWatch)
}

// differs reports whether a key has had other bytes. An entry keeps its first key, since a change of encoding comes long after it.
func (w *keyWatch) differs(identity, key []byte) bool {
	hash, encoding := maphash.Bytes(keySeed, identity), maphash.Bytes(keySeed, key)
	w.mu.Lock()
	defer w.mu.Unlock()
	entry := &w.entries[hash%uint64(len(w.entries))]
	if entry.identity == 0 {
		entry.identity, entry.encoding = hash, encoding
	}
	return entry.identity == hash && entry.encoding != encoding
}

// watchKey takes a record that has been decoded. It never fails, and ends if the registry does not answer.
func (r *reader) watchKey(s *plan.Source) {
	if r.keyWatch == nil || r.record.Key == nil {
		return
	}
	var err error
	r.identity, err = r.decoder.AppendAnyIdentity(r.ctx, r.identity[:0], r.record.Key)
	_, isRegistry := errors.AsType[*tables.RegistryError](err)
	switch {
	case isRegistry:
		r.keyWatch = nil
	case err != nil || !r.keyWatch.differs(r.identity, r.record.Key):
	case r.keys == nil && r.Changes != tree.Retracts:
		s.Table.NoteFault("keys compare by their bytes, although a key of " + s.Table.Name + " has two encodings, so its old row stays in the results")
	default:
		r.encodings.add(1, s.Table.EncodingWarning())
	}
}
