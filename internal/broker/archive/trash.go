package archive

import (
	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// ReadObjects downloads about maxBytes of some objects that the trash keeps, from an offset on. The caller accounts for that
// memory. It calls done from any goroutine, with at least one chunk or with an error.
func (s *Service) ReadObjects(objects []tier.Stored, from, maxBytes int64, done func([]tier.Chunk, error)) {
	if s.Remote == nil {
		done(nil, errNoBucket)
		return
	}
	var chunks []tier.Chunk
	var bytes int64
	s.tiering.use(func(h bucket.Home) error {
		h.Budget = h.Budget.Prepaid()
		return s.tiering.surely(h, func() error {
			for c := range (tier.BulkReader{Home: h, From: from, MaxBytes: maxBytes}).Read(objects...) {
				if c.Err != nil && len(chunks) == 0 {
					return c.Err
				}
				if c.Err != nil {
					break // the caller may not need this chunk
				}
				chunks = append(chunks, c)
				bytes += int64(len(c.Batches))
			}
			return nil
		})
	}, func(err error) {
		s.Stats.Fetches.Count(bytes, err)
		done(chunks, err)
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
