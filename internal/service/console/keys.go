package console

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/keyed"
)

// narrowToKey limits an open selection to its key, if it has one.
func (s *selection) narrowToKey(ctx context.Context) (err error) {
	var key []byte
	switch {
	case s.key == nil && s.keyOf == "":
		return nil
	case s.source.Mask.HidesKey(): // a user could otherwise test guesses
		return conflict("masked", "ask an administrator for the role unmasked", "the keys of %s are masked", s.name)
	case s.key != nil && s.keyOf != "":
		return invalid("key", "use either key or key_of")
	case s.key != nil:
		key = []byte(*s.key)
	default:
		if key, err = s.keyOfRecord(ctx); err != nil {
			return err
		}
	}
	partition, err := s.source.OnlyKey(ctx, key)
	if errors.Is(err, keyed.ErrNoIndex) || errors.Is(err, keyed.ErrUnsupported) {
		return invalid("key", "%v", err)
	}
	s.ranges = slices.DeleteFunc(s.ranges, func(r admin.Range) bool { return r.Partition != partition })
	return err
}

// keyOfRecord returns the key of the record at s.keyOf. A page has no other name for a key that it shows decoded or cut.
func (s *selection) keyOfRecord(ctx context.Context) (key []byte, err error) {
	partition, offset, err := s.parsePlace("key_of", s.keyOf)
	if err != nil {
		return nil, err
	}
	err = s.source.Scan(ctx, partition, offset, offset+1, func(r *browse.Record) error {
		key = bytes.Clone(r.Key)
		return browse.ErrStop
	})
	if err == nil && key == nil {
		err = invalid("key_of", "the record %s/%s has no key, or has been deleted", s.name, s.keyOf)
	}
	return key, err
}

// parsePlace parses the PARTITION/OFFSET of a record in the topic of an open selection.
func (s *selection) parsePlace(field, text string) (int32, int64, error) {
	first, second, _ := strings.Cut(text, "/")
	partition, err := strconv.ParseUint(first, 10, 31)
	offset, err2 := strconv.ParseUint(second, 10, 62)
	if err != nil || err2 != nil || int(partition) >= len(s.topic.Partitions) {
		return 0, 0, invalid(field, "invalid %s %.40q: use the PARTITION/OFFSET of a record", field, text)
	}
	return int32(partition), int64(offset), nil
}
