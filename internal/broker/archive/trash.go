package archive

import (
	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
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
