package metadata

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// KeysFeature is advertised by the brokers that check conditional appends and carry out erasures. It has only level 0.
const KeysFeature = "keys"

// Erasure removes a key's records from a topic. One from an image shares its slices and maps, which must not be modified.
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

// erasures holds the erasures and their ledger.
type erasures struct {
	pending, finished tree[*Erasure] // by name
	// byCommand has an entry for each of these, under commandKey and then Resource.key. A restore can make an erasure pending
	// that is also finished. The pending one then comes first.
	byCommand tree[*Erasure]
	ledger    Ledger
}

func commandKey(key kafka.KeyHash, ticket uint64) string {
	return string(binary.BigEndian.AppendUint64(key[:], ticket))
}

func (s *erasures) copy() erasures {
	return erasures{copyTree(&s.pending), copyTree(&s.finished), copyTree(&s.byCommand), s.ledger}
}

// set stores an erasure, or removes it if it is nil.
func (s *erasures) set(r Resource, e *Erasure) {
	byName := &s.pending
	if r.Type == ErasedResource {
		byName = &s.finished
	}
	if old, had := drop(byName, r.Name); had {
		drop(&s.byCommand, commandKey(old.Key, old.Ticket)+r.key())
	}
	if e == nil {
		return
	}
	put(byName, r.Name, e)
	put(&s.byCommand, commandKey(e.Key, e.Ticket)+r.key(), e)
}

// ErasureState says how far an erasure is.
type ErasureState int8

const (
	ErasureAbsent ErasureState = iota
	ErasurePending
	ErasureFinished
)

// FindErasure returns the erasure of a key that the command with a ticket has recorded.
func (i *Image) FindErasure(key kafka.KeyHash, ticket uint64) (found Erasure, state ErasureState) {
	prefix := commandKey(key, ticket)
	ascend(&i.erasures.byCommand, prefix, func(entry string, e *Erasure) bool {
		resource, matches := strings.CutPrefix(entry, prefix)
		switch {
		case !matches:
		case resourceOfKey(resource).Type == ErasureResource:
			found, state = *e, ErasurePending
		default:
			found, state = *e, ErasureFinished
		}
		return false
	})
	return found, state
}

// IsPending reports whether an erasure is among the pending ones.
func (i *Image) IsPending(e Erasure) bool {
	_, ok := lookUp(&i.erasures.pending, e.Name())
	return ok
}

// ErasureCounts returns the numbers of erasures.
func (i *Image) ErasureCounts() (pending, finished int) {
	return length(&i.erasures.pending), length(&i.erasures.finished)
}

// Erasures returns the pending erasures.
func (i *Image) Erasures() (all []Erasure) {
	scan(&i.erasures.pending, func(_ string, e *Erasure) bool {
		all = append(all, *e)
		return true
	})
	return all
}

// FinishedErasures calls visit for each finished erasure in the order of Due, until visit returns false.
func (i *Image) FinishedErasures(visit func(Erasure) bool) {
	scan(&i.erasures.finished, func(_ string, e *Erasure) bool { return visit(*e) })
}

// AllErasures calls visit for each erasure, pending or finished, until visit returns false.
func (i *Image) AllErasures(visit func(*Erasure) bool) {
	scan(&i.erasures.byCommand, func(_ string, e *Erasure) bool { return visit(e) })
}

// ForCopy returns the command that repeats the erasure in a copy of its topic. An erasure without tombstones has none.
func (e *Erasure) ForCopy(topic string) (c wire.EraseBefore, ok bool) {
	c = wire.EraseBefore{Topic: topic, Ticket: uint64(e.Number), Tombstones: map[int32]int64{}, Until: e.Due}
	for _, n := range e.Tombstones {
		if int(n) < len(e.Ends) { // a restored topic may have fewer partitions
			c.Tombstones[n] = e.Ends[n]
		}
	}
	return c, len(c.Tombstones) > 0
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
	// BeforeTrash is the last erasure that has not discarded entries of the trash. A version without a trash drops the field when it
	// records an erasure, so nil stands for Number.
	BeforeTrash *int64 `json:"before_trash,omitempty"`
}

// LastWithoutTrash returns the number of the last erasure that has not discarded entries of the trash, or 0.
func (l Ledger) LastWithoutTrash() int64 {
	if l.BeforeTrash == nil {
		return l.Number
	}
	return *l.BeforeTrash
}

// Ledger returns the ledger, which is zero before the first erasure.
func (i *Image) Ledger() Ledger { return i.erasures.ledger }
