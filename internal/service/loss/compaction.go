package loss

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// maxComparedKeys limits the records of a topic that a survey reads to learn whether compaction removes any.
const maxComparedKeys = 200_000

var (
	errRemovable   = errors.New("compaction removes a record")
	errTooManyKeys = errors.New("the topic has too many records")
)

// compacts reports whether an effect is that of compaction.
func (e Effect) compacts() bool {
	return e.Key == cleanupPolicy || slices.Contains(cleanupLimits["compact"], e.Key)
}

// narrowToCompaction returns an empty cut if compaction removes none of a cut's records. Otherwise, it returns that cut.
func (s Surveyor) narrowToCompaction(ctx context.Context, c *cut) *cut {
	if c.unread != nil {
		return c
	}
	ctx, cancel := context.WithTimeout(ctx, s.Patience/2)
	defer cancel()
	switch err := s.findRemovable(ctx, c); {
	case err == nil:
		return cutOf(c.topic, nil)
	case !errors.Is(err, errRemovable):
		c.uncompared = admin.Reason(err)
	}
	return c
}

// findRemovable returns errRemovable at the first tombstone, record without a key, or repeated key.
func (s Surveyor) findRemovable(ctx context.Context, c *cut) error {
	source, seed, left := browse.NewSource(s.Admin.Kafka(), c.topic, s.Patience), maphash.MakeSeed(), maxComparedKeys
	for partition, end := range c.before { // any order
		keys := map[uint64]bool{}
		err := source.Scan(ctx, partition, c.starts[partition], end, func(r *browse.Record) error {
			key := maphash.Bytes(seed, r.Key)
			if r.Key == nil || r.Value == nil || keys[key] {
				return errRemovable
			}
			keys[key] = true
			if left--; left < 0 {
				return errTooManyKeys
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
