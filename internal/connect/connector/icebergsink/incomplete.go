package icebergsink

// The earlier value of an update can be out of reach: the topic may have lost its beginning, compaction may have removed the change
// that had it, or its column may have had another name. The ledger keeps a sample of such keys, and the status warns until each of
// them has had a whole row.

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
)

const maxSampledKeys = 100

// keySample has the first bytes of some keys' hashes.
type keySample map[uint64]bool

func sampled(key keyindex.Hash) uint64 { return binary.BigEndian.Uint64(key[:]) }

func (s keySample) add(key keyindex.Hash) {
	if len(s) < maxSampledKeys {
		s[sampled(key)] = true
	}
}

func (s keySample) list() []uint64 { return slices.Sorted(maps.Keys(s)) }

// noteCompleteness updates the sample for a key's next change.
func (t *table) noteCompleteness(c *change) {
	followsHole := t.sink.host.FollowsHole
	if len(c.unsent) == 0 {
		delete(t.incomplete, sampled(c.key))
	} else if followsHole != nil && followsHole(t.topic, c.partition, c.offset) {
		t.incomplete.add(c.key)
	}
}

// skipIncomplete reports an update that has no earlier row.
func (t *table) skipIncomplete(c *change) {
	reason := debezium.Unsent(c.unsent[0], fmt.Sprintf("the table %s has no row with this key", t.name))
	t.sink.host.Skip(t.topic, fmt.Errorf("the record at offset %d of partition %d: %w", c.offset, c.partition, reason))
	t.incomplete.add(c.key)
}

func (t *table) incompleteWarning() string {
	return fmt.Sprintf("at least %d rows of the table %s are missing or may have wrong large values, because updates left these "+
		"out, and the earlier change was compacted, deleted or had another column; %s; REPLICA IDENTITY FULL prevents this",
		len(t.ledger.Incomplete), t.name, t.resendRemedy())
}
