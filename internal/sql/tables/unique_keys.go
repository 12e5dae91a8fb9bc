package tables

// Without a primary key, nothing says that the keys of change events identify their rows. But the events show it if they do not: a record
// has no key, an update changes the key, or a row is created while its key has one. The last also happens when a source repeats an event,
// or takes another snapshot, so a reader remembers enough of each key's row to tell those apart.

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// ErrKeyNotUnique means that a table's current rows would be wrong. No setting skips it.
var ErrKeyNotUnique = errors.New("the record's key does not identify its row")

// KeyNotUnique returns ErrKeyNotUnique with its remedy.
func (t *Table) KeyNotUnique() error {
	const remedy = "to go by the field before, as Flink does, start with CREATE TEMPORARY TABLE %s WITH ('%s' = 'false');"
	return fmt.Errorf("%w; "+remedy, ErrKeyNotUnique, QuoteTopic(t.Name), uniqueKeysOption)
}

// NeedsKeyChecker reports whether a reader of the table must give each record to a KeyChecker.
func (t *Table) NeedsKeyChecker() bool { return t.DoubtsKeys && t.PrimaryKey == nil }

// KeyMemory has what a KeyChecker knows of one partition. Its methods must not keep their arguments.
type KeyMemory interface {
	Get(key []byte) ([]byte, bool)
	Put(key, value []byte)
	Delete(key []byte)
}

// KeyMap is a KeyMemory.
type KeyMap map[string][]byte

// Get implements KeyMemory.
func (m KeyMap) Get(key []byte) (value []byte, exists bool) {
	value, exists = m[string(key)]
	return value, exists
}

// Put implements KeyMemory.
func (m KeyMap) Put(key, value []byte) { m[string(key)] = bytes.Clone(value) }

// Delete implements KeyMemory.
func (m KeyMap) Delete(key []byte) { delete(m, string(key)) }

// rowMark is what a KeyChecker remembers of a row. Stores have its encoding, so that never changes.
type rowMark struct {
	Row      uint64 // a hash of its latest fields
	Creation uint64 // a hash of the fields and the source of its first event; 0 if that source has no time
	Commit   int64  // the time of its latest event's source, or 0
}

// KeyChecker finds the change events whose keys do not identify their rows. It is not safe for concurrent use.
type KeyChecker struct {
	table           *Table
	keys            *Decoder
	values          *unpacker
	identity, entry []byte
}

// NewKeyChecker takes a table of change events.
func NewKeyChecker(t *Table, schemas browse.Schemas) *KeyChecker {
	c := &KeyChecker{table: t, keys: NewDecoder(t, nil, false, schemas, time.UTC), values: newUnpacker(schemas)}
	c.values.version = t.Version
	return c
}

// Check must get the records of a partition in order. It leaves it to a decoder to report a value that is no event.
func (c *KeyChecker) Check(ctx context.Context, r *Record, known KeyMemory) error {
	event, err := c.eventOf(ctx, r)
	switch {
	case err != nil || event.op == 0:
		return err
	case r.Key == nil:
		return c.table.KeyNotUnique()
	}
	if c.identity, err = c.keys.AppendAnyIdentity(ctx, append(c.identity[:0], keyEntry), r.Key); err != nil {
		return err
	}
	if event.op == 'd' {
		known.Delete(c.identity)
		return nil
	}
	var last rowMark
	stored, exists := known.Get(c.identity)
	if exists {
		_, _ = binary.Decode(stored, binary.BigEndian, &last) // a short entry matches no event
	}
	mark := newRowMark(event)
	if event.op == 'u' && c.changesKey(ctx, r.Key, event) || event.op != 'u' && exists && !mark.repeats(last, event.op) {
		return c.table.KeyNotUnique()
	}
	if event.op != 'c' {
		mark.Creation = last.Creation
	}
	c.entry, _ = binary.Append(c.entry[:0], binary.BigEndian, mark) // its size is fixed
	known.Put(c.identity, c.entry)
	return nil
}

// eventOf gives a tombstone as a deletion. It returns the zero value for a record that changes no row, and fails only for the registry.
func (c *KeyChecker) eventOf(ctx context.Context, r *Record) (change, error) {
	if len(r.Value) == 0 && r.Key != nil {
		return change{op: 'd'}, nil
	}
	var text []byte
	content, err := c.values.unpack(ctx, browse.ValuesOf(c.table.Name), r.Value)
	if err == nil {
		text, err = c.values.json(content, nil)
	}
	if _, isRegistry := err.(*RegistryError); isRegistry {
		return change{}, err
	}
	event, isChange := parseChange(jsonscan.Trim(text))
	if err != nil || !isChange {
		event, isChange = parseChange(asFlinkReads(r.Value))
	}
	if isChange && (event.op == 'd' || event.after != nil) {
		return event, nil
	}
	return change{}, nil
}

// asFlinkReads returns the JSON of an event without what only Flink accepts: control characters, and a schema that does not match.
func asFlinkReads(value []byte) []byte {
	text := jsonscan.Trim(bytes.Map(func(c rune) rune { return max(c, ' ') }, value))
	if payload := jsonscan.Member(text, "payload"); payload != nil {
		return payload
	}
	return text
}

func newRowMark(event change) rowMark {
	hash := fnv.New64a()
	hash.Write(event.after)
	mark := rowMark{Row: hash.Sum64(), Commit: commitMillis(event.source, &Record{})}
	if hash.Write(event.source); mark.Commit != 0 {
		mark.Creation = hash.Sum64()
	}
	return mark
}

// repeats reports whether a creation has been delivered before, or whether a row of a snapshot is known from an earlier time.
func (m rowMark) repeats(last rowMark, op byte) bool {
	if op == 'c' {
		return m.Creation != 0 && m.Creation == last.Creation
	}
	return m.Row == last.Row && m.Commit != last.Commit
}

// changesKey reports whether the row after an update has a part of the record's key, and the whole row before it has not.
func (c *KeyChecker) changesKey(ctx context.Context, key []byte, update change) (changes bool) {
	if update.before == nil {
		return false
	}
	text, err := c.keys.text(ctx, browse.KeysOf(c.table.Name), key, nil)
	if text = jsonscan.Trim(text); err != nil || len(text) == 0 {
		return false
	}
	isNew := func(part []byte) bool { return hasValue(update.after, part) && !hasValue(update.before, part) }
	if text[0] != '{' {
		return isNew(text)
	}
	_ = jsonscan.Members(text, func(name, part []byte) error { // invalid JSON has no parts
		before, after := jsonscan.Member(update.before, string(name)), jsonscan.Member(update.after, string(name))
		changes = changes || isNew(part) || before != nil && after != nil && !bytes.Equal(before, after)
		return nil
	})
	return changes
}

// hasValue reports whether a member of an object has some text, with or without quotes.
func hasValue(object, text []byte) (has bool) {
	_ = jsonscan.Members(object, func(_, member []byte) error { // it has been parsed
		has = has || bytes.Equal(bytes.Trim(member, `"`), bytes.Trim(text, `"`))
		return nil
	})
	return has
}

// surveyKeys prepares sampleSharesKeys, which most statements never ask. Flink also reads events that a sample takes for plain rows.
func (t *Table) surveyKeys(ctx context.Context, sample []Record, schemas browse.Schemas) {
	sampled := t.Copy()
	sampled.seen = &seen{}
	t.sharesKeys = sync.OnceValue(func() bool {
		checker, known := NewKeyChecker(sampled, schemas), KeyMap{}
		for i := range sample {
			if i > 0 && (sample[i].Partition != sample[i-1].Partition || sample[i].Offset < sample[i-1].Offset) {
				clear(known)
			}
			if errors.Is(checker.Check(ctx, &sample[i], known), ErrKeyNotUnique) {
				return true
			}
		}
		return false
	})
}

func (t *Table) sampleSharesKeys() bool { return t.sharesKeys != nil && t.sharesKeys() }
