package connector

// This file gives the readers of inserts their keys; see tables/inserts.go. The store belongs to the task that reads the input.

import (
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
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
