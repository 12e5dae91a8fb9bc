package connector

// This file gives readers the keys that they have seen; see tables/inserts.go and tables/unique_keys.go. The store belongs to the task that
// reads the input.

import (
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// storedKeys is a tables.KeySet.
type storedKeys struct{ blocks.Store }

var keyMark = []byte{1}

func (s storedKeys) Add(key []byte)    { s.Put(key, keyMark) }
func (s storedKeys) Remove(key []byte) { s.Delete(key) }

func (s storedKeys) Has(key []byte) bool {
	_, has := s.Get(key)
	return has
}

// rememberKeys takes the store of the input's keys, or nil if its table needs none.
func (r *reader) rememberKeys(store blocks.Store) {
	switch t := r.source.Table; {
	case t.SkipsSnapshots():
		r.inserted = storedKeys{store}
	case t.NeedsKeyChecker() && r.isFirst:
		checker := tables.NewKeyChecker(t, r.schemas)
		r.checkKey = func(record *tables.Record) error { return checker.Check(r.ctx, record, store) }
	}
}

// repeats takes the record that has just been decoded. A query that has skipped records does not know their keys, so all snapshots are
// later ones for it.
func (r *reader) repeats() (bool, error) {
	offsets := r.skipped[r.source.Table.Name]
	if partition := int(r.record.Partition); r.decoder.IsSnapshot() && partition < len(offsets) && offsets[partition] > 0 {
		return true, nil
	}
	return r.decoder.Repeats(r.ctx, &r.record, r.inserted)
}

// skippedOffsets returns the starts of the streams that skip records, by topic.
func skippedOffsets(config connect.Config) (map[string][]int64, error) {
	starts, err := continuous.StartOffsets(config)
	byTopic := map[string][]int64{}
	for identity, offsets := range starts {
		topic, _, _ := strings.Cut(identity, "@")
		byTopic[topic] = offsets
	}
	return byTopic, err
}
