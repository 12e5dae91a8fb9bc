package sequences

import (
	"encoding/binary"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// operator is what differs between OVER, patterns and deduplication.
type operator interface {
	// stateOf reads the state of a key. Without a reader, that is empty.
	stateOf(key []byte, r *blocks.Reader) state
	// settle is called with the keys of a step, after their rows.
	settle(keys []*key) error
}

// state is what an operator keeps for a key.
type state interface {
	add(r row) (hasChanged bool, err error)
	// alarm returns when settle must see the key again, or blocks.Never.
	alarm(changedAt int64) int64
	isEmpty() bool
	// mayExpire is false while the key's rows can still give results.
	mayExpire() bool
	// clear makes it empty, also in the store.
	clear()
	// save stores its parts, and appends the rest.
	save(b []byte) []byte
}

// key is one that a step has read.
type key struct {
	state
	name []byte
	// An item in the agenda of alarms counts only if it has the time alarmAt. That is Never if there is none.
	changedAt, alarmAt int64
	isStored, isDirty  bool
}

func (t *Task) load(name []byte) (*key, error) {
	if k := t.keys[string(name)]; k != nil {
		return k, nil
	}
	stored, exists := t.Store.Get(name)
	k, r := &key{name: name, alarmAt: blocks.Never, isStored: exists}, blocks.Reader{Rest: stored}
	if exists {
		k.changedAt = r.Number()
		if at := r.Number(); at >= 0 {
			k.alarmAt = at
		}
		k.state = t.operator.stateOf(name, &r)
	} else {
		k.state = t.operator.stateOf(name, nil)
	}
	if t.keys == nil {
		t.keys = make(map[string]*key, cap(t.loaded))
	}
	t.keys[string(name)], t.loaded = k, append(t.loaded, k)
	return k, readError(&r)
}

func (t *Task) ring(alarm blocks.Item) error {
	k, err := t.load(alarm.Data)
	if err == nil && k.alarmAt == alarm.Time {
		k.alarmAt, k.isDirty = blocks.Never, true
	}
	return err
}

// expire empties a key whose time to live has ended by a time.
func (t *Task) expire(k *key, ms int64) {
	if t.ttl > 0 && ms-k.changedAt >= t.ttl && !k.isEmpty() && k.mayExpire() {
		k.clear()
		k.isDirty = true
		t.Expired()
	}
}

// endStep writes the keys that have changed.
func (t *Task) endStep() error {
	if len(t.loaded) == 0 {
		return nil
	}
	if err := t.operator.settle(t.loaded); err != nil {
		return err
	}
	for _, k := range t.loaded {
		if t.expire(k, t.now); k.isDirty {
			t.save(k)
		}
	}
	t.keys, t.loaded = nil, make([]*key, 0, len(t.loaded))
	t.alarms.Flush()
	return nil
}

func (t *Task) save(k *key) {
	if k.isEmpty() {
		if k.clear(); k.isStored {
			t.Store.Delete(k.name)
		}
		return
	}
	wanted := k.alarm(k.changedAt)
	if t.ttl > 0 && k.mayExpire() {
		wanted = min(wanted, k.changedAt+t.ttl)
	}
	if wanted < k.alarmAt { // an earlier alarm sets the next one when it rings
		k.alarmAt = wanted
		t.alarms.Add(blocks.Item{Time: wanted, Data: k.name})
	}
	at := k.alarmAt
	if at == blocks.Never {
		at = -1
	}
	t.value = k.save(binary.AppendVarint(binary.AppendVarint(t.value[:0], k.changedAt), at))
	t.Store.Put(k.name, t.value)
}

// deduplication passes on the first row of each key.
type deduplication struct {
	*Task
	node *tree.Rank
}

type seen struct {
	*deduplication
	isSeen bool
}

func (d *deduplication) stateOf(_ []byte, r *blocks.Reader) state { return &seen{d, r != nil} }
func (d *deduplication) settle([]*key) error                      { return nil }

func (s *seen) add(r row) (hasChanged bool, err error) {
	if s.isSeen {
		return false, nil
	}
	s.isSeen, s.Env.Row[s.node.Number.Slot] = true, value.NewBigint(1)
	return true, s.emit(r)
}

func (s *seen) alarm(int64) int64    { return blocks.Never }
func (s *seen) isEmpty() bool        { return !s.isSeen }
func (s *seen) mayExpire() bool      { return true }
func (s *seen) clear()               { s.isSeen = false }
func (s *seen) save(b []byte) []byte { return b }
