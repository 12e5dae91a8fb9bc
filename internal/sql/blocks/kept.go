package blocks

// Without a WATERMARK, no record is late, so a window needs its state for as long as the output has its rows. That time goes by the clock,
// from the window's last change. Each window has a stamp with that time, and is once in an agenda. A window that has expired cannot be told
// from one that has had no rows, unless it ends after all that have expired. So it takes no rows, which would replace a result with a part.
//
//	0xf9      → the latest end of a window that has expired
//	0xfa end  → nothing; the window's entries are being deleted
//	0xfb end  → the time of the window's last change
//	0xfc …    → the agenda

import (
	"bytes"
	"encoding/binary"
	"slices"
)

const (
	expiredSpace = 0xf9 + iota
	doomedSpace
	changedSpace
	keptSpace
)

// The stamp of a busy window is written stampsPerRetention times within the retention, and at least each longestStamp milliseconds.
const stampsPerRetention, longestStamp = 64, 3_600_000

// Retention returns the present time, and for how long the output keeps a row. Both are in milliseconds.
type Retention func() (now, keptFor int64)

// KeptWindows deletes the entries of windows whose rows have left the output. A nil one deletes none. It is not safe for concurrent use.
type KeptWindows struct {
	store     Store
	space     byte // an entry's key has this byte, and then the end of its window
	limits    Limits
	retention Retention
	agenda    *Agenda

	expired  int64
	stamps   map[int64]int64 // those that were read since the last Flush; 0 if there is none
	deleting []byte          // the next entry to delete, or nil
	isDoomed bool            // some window may have entries left
}

// NewKeptWindows takes a store that has been restored, and the first byte of the windows' entries.
func NewKeptWindows(store Store, space byte, limits Limits, retention Retention) *KeptWindows {
	k := &KeptWindows{store: store, space: space, limits: limits, retention: retention, stamps: map[int64]int64{}, isDoomed: true}
	k.agenda = NewAgenda(store, keptSpace, limits)
	stored, _ := store.Get([]byte{expiredSpace})
	k.expired, _ = binary.Varint(stored)
	return k
}

// WindowKey returns what the keys of a window begin with.
func WindowKey(b []byte, space byte, end int64) []byte {
	return binary.BigEndian.AppendUint64(append(b, space), uint64(end))
}

func (k *KeptWindows) stampOf(end int64) int64 {
	stamp, isKnown := k.stamps[end]
	if !isKnown {
		stored, _ := k.store.Get(WindowKey(nil, changedSpace, end))
		stamp, _ = binary.Varint(stored)
		k.stamps[end] = stamp
	}
	return stamp
}

// Has reports whether the store has all rows that a window has got.
func (k *KeptWindows) Has(end int64) bool { return end > k.expired || k.stampOf(end) > 0 }

// Admit reports whether a window takes a change, and keeps it longer if so. Flush must follow before the commit.
func (k *KeptWindows) Admit(end int64) bool {
	if !k.Has(end) {
		return false
	}
	now, keptFor := k.retention()
	stamp, changedAt := k.stampOf(end), max(now, end)
	if stamp >= changedAt {
		return true
	}
	changedAt += min(keptFor/stampsPerRetention, longestStamp)
	if stamp == 0 {
		k.agenda.Add(Item{Time: changedAt, Data: binary.AppendVarint(nil, end)})
	}
	k.stamps[end] = changedAt
	k.store.Put(WindowKey(nil, changedSpace, end), binary.AppendVarint(nil, changedAt))
	return true
}

// Flush stores what Admit has noted.
func (k *KeptWindows) Flush() {
	if k != nil {
		k.agenda.Flush()
		clear(k.stamps)
	}
}

// IsDue reports whether Work has something to do.
func (k *KeptWindows) IsDue() bool {
	if k == nil {
		return false
	}
	now, keptFor := k.retention()
	return k.isDoomed || k.agenda.Next() < now-keptFor
}

// Work deletes the windows that are due, until it is told to stop. The operator must have no changes in memory.
func (k *KeptWindows) Work(isOver func() bool) error {
	defer k.Flush()
	for k.IsDue() && !isOver() {
		if k.isDoomed {
			k.deleteSome()
		} else if err := k.expireSome(); err != nil {
			return err
		}
	}
	return nil
}

func (k *KeptWindows) expireSome() error {
	now, keptFor := k.retention()
	due, err := k.agenda.Take(now - keptFor)
	for _, item := range due {
		end, _ := binary.Varint(item.Data)
		if item.Time = k.stampOf(end); item.Time >= now-keptFor {
			k.agenda.Add(item)
			continue
		}
		k.store.Delete(WindowKey(nil, changedSpace, end))
		k.store.Put(WindowKey(nil, doomedSpace, end), []byte{0})
		k.expired, k.stamps[end], k.isDoomed = max(k.expired, end), 0, true
	}
	if k.isDoomed {
		k.store.Put([]byte{expiredSpace}, binary.AppendVarint(nil, k.expired))
	}
	return err
}

// deleteSome deletes entries of the earliest window that has expired.
func (k *KeptWindows) deleteSome() {
	from := []byte{doomedSpace}
	if k.deleting != nil {
		from = append(from, k.deleting[1:1+timeSize]...)
	}
	doomed := k.keysFrom(from, []byte{changedSpace}, 1)
	if k.isDoomed = doomed != nil; !k.isDoomed {
		k.deleting = nil
		return
	}
	end := int64(binary.BigEndian.Uint64(doomed[0][1:]))
	if first := WindowKey(nil, k.space, end); bytes.Compare(k.deleting, first) < 0 {
		k.deleting = first
	}
	keys := k.keysFrom(k.deleting, WindowKey(nil, k.space, end+1), k.limits.Entries)
	for _, key := range keys {
		k.store.Delete(key)
		k.deleting = append(slices.Clip(key), 0)
	}
	if len(keys) < k.limits.Entries {
		k.store.Delete(doomed[0])
		k.deleting = WindowKey(nil, k.space, end+1)
	}
}

func (k *KeptWindows) keysFrom(from, before []byte, most int) (keys [][]byte) {
	for key := range k.store.Range(from, before) {
		if len(keys) == most || bytes.Equal(key, before) {
			break
		}
		keys = append(keys, key)
	}
	return keys
}
