package verify

import (
	"context"
	"fmt"

	"github.com/gregorhq/gregor/internal/service/keyed"
)

// erasedKeys keeps a repair from restoring the keys that were erased from a topic, although the table still has their rows.
type erasedKeys struct {
	tombstones map[place]bool
	sources    map[uint64]bool // see sourceHash
}

// place is where a record is in a topic.
type place struct {
	partition int32
	offset    int64
}

const erasedNote = "some keys have been erased, but the table still has their rows; delete those, or their next change restores them"

// listErasures asks the cluster, because other programs' tombstones look like those of erasures.
func (r *round) listErasures(ctx context.Context) error {
	erasures, err := keyed.New(r.brokers).Erasures(ctx, r.topic.Name)
	if err != nil {
		return fmt.Errorf("list the erasures of the topic %s: %w", r.topic.Name, err)
	}
	r.erased = erasedKeys{map[place]bool{}, map[uint64]bool{}}
	for _, e := range erasures {
		for partition, offset := range e.Tombstones {
			r.erased.tombstones[place{partition, offset}] = true
		}
	}
	return nil
}

// note reports whether the topic lacks a row of the table because of an erasure, and remembers its key if so.
func (e *erasedKeys) note(h *history) bool {
	if h.want == nil || h.have != nil || len(h.parts) == 0 {
		return false
	}
	last := h.parts[len(h.parts)-1]
	if !e.tombstones[place{last.partition, last.offset}] {
		return false
	}
	e.sources[h.source] = true
	return true
}
