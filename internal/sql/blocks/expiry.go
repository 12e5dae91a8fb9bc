package blocks

// The state of a key expires when event time has passed its last change by the time to live. A stamp has the time of that change. An agenda
// has each key once, for when it would expire if it had not changed since it was put there. If it has, it is put there again.

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"
)

// The first bytes of an Expiry's keys. No other key of its store has them.
const (
	expirySpace = 0xfd
	stampSpace  = 0xfe
)

// Expiry deletes the keys of an operator that have not changed for a while. A nil one deletes none.
type Expiry struct {
	// HasParts means that further entries begin with a key.
	HasParts bool
	// Count is told of each key that has expired.
	Count func()
	// Trim deletes the parts of a key that have expired by themselves: those up to a time. It is called once in each time to live, and may
	// be nil.
	Trim func(key []byte, upTo int64) error

	store     Store
	agenda    *Agenda
	ttl       int64
	watermark int64
	flushedAt int64 // the watermark before the changes in memory came
	stamp     []byte
}

// NewExpiry takes a store that has been restored.
func NewExpiry(store Store, limits Limits, ttl time.Duration) *Expiry {
	return &Expiry{store: store, agenda: NewAgenda(store, expirySpace, limits), ttl: ttl.Milliseconds()}
}

func (e *Expiry) lastChange(key []byte) (ms int64, exists bool) {
	e.stamp = append(append(e.stamp[:0], stampSpace), key...)
	stored, exists := e.store.Get(e.stamp)
	ms, _ = binary.Varint(stored)
	return ms, exists
}

// Touch notes a change of a key. Flush must follow before the commit.
func (e *Expiry) Touch(key []byte, ms int64) {
	if e == nil {
		return
	}
	ms = max(ms, e.flushedAt) // an old row must not expire at once
	last, exists := e.lastChange(key)
	if !exists {
		e.agenda.Add(Item{Time: ms + e.ttl, Data: slices.Clone(key)})
	}
	if !exists || ms > last {
		e.store.Put(e.stamp, binary.AppendVarint(nil, ms))
	}
}

// Flush stores what Touch has noted.
func (e *Expiry) Flush() {
	if e != nil {
		e.agenda.Flush()
		e.flushedAt = e.watermark
	}
}

// Advance takes the watermark.
func (e *Expiry) Advance(watermark int64) error {
	e.watermark = max(e.watermark, watermark)
	return nil
}

// IsDue reports whether Work has something to do.
func (e *Expiry) IsDue() bool { return e != nil && e.agenda.Next() <= e.watermark }

// Work deletes the keys that are due, until it is told to stop. The operator must have no changes in memory.
func (e *Expiry) Work(isOver func() bool) error {
	defer e.Flush()
	for e.IsDue() && !isOver() {
		due, err := e.agenda.Take(e.watermark + 1)
		if err != nil {
			return err
		}
		slices.SortFunc(due, CompareData)
		for _, item := range due {
			last, _ := e.lastChange(item.Data)
			if item.Time = last + e.ttl; item.Time > e.watermark {
				if err := e.renew(item); err != nil {
					return err
				}
				continue
			}
			e.store.Delete(e.stamp)
			e.store.Delete(item.Data)
			if e.Count(); e.HasParts {
				DeleteAll(e.store, item.Data)
			}
		}
	}
	return nil
}

func (e *Expiry) renew(item Item) error {
	if e.Trim == nil {
		e.agenda.Add(item)
		return nil
	}
	item.Time = min(item.Time, e.watermark+e.ttl) // one row from the future must not keep the others
	e.agenda.Add(item)
	return e.Trim(item.Data, e.watermark-e.ttl)
}

// After returns the lowest key after all that begin with some bytes, of which the first is not 0xff.
func After(prefix []byte) []byte {
	end := slices.Clone(prefix)
	for end[len(end)-1]++; end[len(end)-1] == 0; end[len(end)-1]++ {
		end = end[:len(end)-1]
	}
	return end
}

// DeleteAll deletes the entries that begin with some bytes, of which the first is not 0xff.
func DeleteAll(store Store, prefix []byte) {
	const mostKeys = 1024
	end := After(prefix)
	for from := prefix; from != nil; {
		var keys [][]byte
		found := store.Range(from, end)
		from = nil
		for key := range found {
			if len(keys) == mostKeys {
				from = key
			}
			if from != nil || !bytes.HasPrefix(key, prefix) {
				break
			}
			keys = append(keys, key)
		}
		for _, key := range keys {
			store.Delete(key)
		}
	}
}
