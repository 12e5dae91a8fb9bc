package metadata

import (
	"fmt"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// KeysFeature is advertised by the brokers that check conditional appends and carry out erasures. It has only level 0.
const KeysFeature = "keys"

// Erasure removes a key's records from a topic.
type Erasure struct {
	// Number orders erasures. It is their time in Unix milliseconds, unless that would not rise.
	Number int64         `json:"number"`
	Ticket uint64        `json:"ticket,omitempty"`
	Topic  kafka.TopicID `json:"topic"`
	Key    kafka.KeyHash `json:"key"`
	// Ends has for each partition the offset before which the records go. In the partitions of Tombstones, the key's
	// tombstone is at that offset, and a second erasure removes it at the time Due.
	Ends       []int64 `json:"ends"`
	Epochs     []int32 `json:"epochs"` // of the leaders that chose the ends
	Found      []int32 `json:"found,omitempty"`
	Tombstones []int32 `json:"tombstones,omitempty"`
	Due        int64   `json:"due_ms"`
	// Second is set for that erasure, which also removes the key from the indexes.
	Second bool `json:"second,omitempty"`
	// Spans has for some partitions the ranges of offsets that include the records, while the erasure is pending.
	Spans map[int32][][2]int64 `json:"spans,omitempty"`
	// Unreached is set when the erasure is finished; see wire.Erased.
	Unreached []string `json:"unreached,omitempty"`
}

// Name returns the erasure's name as a resource. Names sort by Due.
func (e Erasure) Name() string { return fmt.Sprintf("%020d-%d-%x", e.Due, e.Number, e.Ticket) }

// Erasure returns a pending or finished erasure.
func (i *Image) Erasure(kind ResourceType, name string) (e Erasure) {
	i.document(kind, name, &e)
	return e
}

// Erasures returns the pending erasures.
func (i *Image) Erasures() (all []Erasure) {
	i.ConfiguredResources(ErasureResource, func(name string, _ *Configs) bool {
		all = append(all, i.Erasure(ErasureResource, name))
		return true
	})
	return all
}

// Erasers returns what some erasures mean for each partition.
func Erasers(all []Erasure) map[PartitionID]*record.Eraser {
	erasers := map[PartitionID]*record.Eraser{}
	for _, e := range all {
		for n, end := range e.Ends {
			id := PartitionID{e.Topic, int32(n)}
			if erasers[id] == nil {
				erasers[id] = &record.Eraser{Topic: e.Topic}
			}
			spans, known := e.Spans[int32(n)]
			if !known {
				spans = [][2]int64{{0, end}}
			}
			erasers[id].Spans = append(erasers[id].Spans, spans...)
			erasers[id].Number = max(erasers[id].Number, e.Number)
			erasers[id].Add(e.Key, record.Limit{Before: end, Epoch: e.Epochs[n], Expired: e.Second})
		}
	}
	return erasers
}

// Ledger is what the cluster keeps from one erasure to the next.
type Ledger struct {
	Number int64  `json:"number"` // of the last one
	Secret []byte `json:"secret"` // for the hashes in the audit log
}

// Ledger returns the ledger, which is zero before the first erasure.
func (i *Image) Ledger() (l Ledger) {
	i.document(LedgerResource, "", &l)
	return l
}
