package trash

import (
	"cmp"
	"slices"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// maxListed is how many objects a store lists while a command waits.
const maxListed = 20_000

// stockWithBucket is like stockOf, but does not count on the objects that the bucket has lost.
func (s *Service) stockWithBucket(t *loop.Task, r reports, e *metadata.TrashEntry) stock {
	found := r.stockOf(e)
	if !slices.ContainsFunc(found.sources, func(source metadata.TrashSource) bool { return source.From < source.Local }) {
		return found
	}
	var present map[uint64]bool
	var err error
	if e.ObjectCount() <= maxListed {
		present, err = loop.Await(t, func(done func(map[uint64]bool, error)) { s.Archive.ListObjects(e.TopicID, maxListed, done) })
	}
	if present == nil || err != nil {
		found.unlisted = true
		return found
	}
	for n, part := range e.Partitions {
		source := &found.sources[n]
		for _, o := range slices.Backward(part.Objects) {
			if isNeeded := o.Base < source.Local && o.End > source.From; isNeeded && !present[o.ID] {
				source.From = min(o.End, source.Local) // only the last unbroken run counts
				found.noteLost(int32(n), o)
				break
			}
		}
	}
	return found
}

func (s *stock) noteLost(partition int32, o metadata.Object) {
	s.why = cmp.Or(s.why, "the bucket lacks the object "+tier.Name(metadata.PartitionID{Topic: s.entry.TopicID, Partition: partition}, o))
	s.mayCome = true
	if !slices.Contains(s.lacking, partition) {
		s.lacking = append(s.lacking, partition)
	}
}
