package keyindex

// A Table can hold pairs instead of entries. Their keys are not hashed, so they can be listed, and a batch of neighbouring keys touches
// few blocks.

import (
	"bytes"
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// Pair is a key with any value. The key must not be empty, or begin with a long run of the byte 0xff.
type Pair struct{ Key, Value []byte }

// PutPairs sorts and stores pairs. The last one for a key counts, and a nil value removes the key.
func (t *Table) PutPairs(ctx context.Context, pairs []Pair) error {
	slices.SortStableFunc(pairs, func(a, b Pair) int { return bytes.Compare(a.Key, b.Key) })
	size := 0
	for _, p := range pairs {
		size += entryBytes + len(p.Key) + len(p.Value)
	}
	return t.put(ctx, size, func(set func(key, value []byte) error, remove func(key []byte) error) (err error) {
		var key []byte
		for i := 0; i < len(pairs) && err == nil; i++ {
			key = append(append(key[:0], t.prefix[:]...), pairs[i].Key...)
			switch {
			case i+1 < len(pairs) && bytes.Equal(pairs[i+1].Key, pairs[i].Key):
			case pairs[i].Value == nil:
				err = remove(key)
			default:
				err = set(key, pairs[i].Value)
			}
		}
		return err
	})
}

// Values returns the value of each key, or nil if the key is unknown.
func (t *Table) Values(ctx context.Context, keys [][]byte) ([][]byte, error) {
	values := make([][]byte, len(keys))
	err := t.iterate(ctx, func(iterator *pebble.Iterator) {
		var key []byte
		for i := 0; i < len(keys) && iterator.Error() == nil; i++ {
			key = append(append(key[:0], t.prefix[:]...), keys[i]...)
			if iterator.SeekGE(key) && bytes.Equal(iterator.Key(), key) {
				values[i] = append([]byte{}, iterator.Value()...)
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return values, nil
}

// PairsAfter returns the pairs that follow a key, or the first ones if that is nil. It stops at one of the two limits.
func (t *Table) PairsAfter(ctx context.Context, after []byte, maxPairs, maxBytes int) ([]Pair, error) {
	var pairs []Pair
	err := t.iterate(ctx, func(iterator *pebble.Iterator) {
		isValid, size := iterator.SeekGE(slices.Concat(t.prefix[:], after, []byte{0})), 0
		for ; isValid && len(pairs) < maxPairs && size < maxBytes; isValid = iterator.Next() {
			p := Pair{bytes.Clone(iterator.Key()[len(t.prefix):]), append([]byte{}, iterator.Value()...)}
			pairs, size = append(pairs, p), size+len(p.Key)+len(p.Value)
		}
	})
	if err != nil {
		return nil, err
	}
	return pairs, nil
}
