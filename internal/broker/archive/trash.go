package archive

import (
	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// ReadObject downloads about maxBytes of an object that the trash keeps, from an offset on. It calls done from any goroutine,
// with whole chunks and the offset after them.
func (s *Service) ReadObject(p metadata.PartitionID, o metadata.Object, from int64, maxBytes int, done func([]byte, int64, error)) {
	if s.Remote == nil {
		done(nil, from, errNoBucket)
		return
	}
	var batches []byte
	var next int64
	s.tiering.use(func(h bucket.Home) error {
		return s.tiering.surely(h, func() (err error) {
			batches, next, err = tier.ReadFrom(h, p, o, from, maxBytes)
			return err
		})
	}, func(err error) {
		s.Stats.Fetches.Count(int64(len(batches)), err)
		done(batches, next, err)
	})
}

// ListObjects calls done from any goroutine, with the ids of a topic's objects in the bucket, or nil if it has more than a limit.
func (s *Service) ListObjects(topic kafka.TopicID, limit int, done func(map[uint64]bool, error)) {
	if s.Remote == nil {
		done(nil, errNoBucket)
		return
	}
	ids := map[uint64]bool{}
	s.tiering.use(func(h bucket.Home) error {
		return h.Walk(tier.TopicDirectory(topic), func(name string) bool {
			_, o, _ := tier.ParseName(name)
			if ids[o.ID] = true; len(ids) > limit {
				ids = nil
			}
			return ids != nil
		})
	}, func(err error) { done(ids, err) })
}
