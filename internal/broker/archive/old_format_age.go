package archive

// An object's MaxTime comes from the headers of its batches, which can state too early a time; see old_format_age.go in package
// storage. No record was written after the upload, so retention goes by the later of the two times. That needs no
// request, and is usually only a moment late. But an object with old records, such as a backfill, would stay for a whole
// retention more. The leader reads such an object once its headers have expired, and then goes by its records. That does
// not apply to the default retention, which counts from the arrival, and takes the upload for it.

import (
	"cmp"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// objectAge is what the leader has read of a partition's oldest object.
type objectAge struct {
	known   bool
	id      uint64
	largest int64 // timestamp of its records
	queued  bool  // the partition is in tiering.undated, or its object is being read
}

// timeOf returns the time from which an object's retention counts, and whether reading the object may let it go much
// sooner.
func (a objectAge) timeOf(o metadata.Object, retention limits, now int64) (ms int64, worthReading bool) {
	ms = max(o.MaxTime, o.Uploaded)
	if retention.fromArrival {
		return ms, false
	}
	if a.known && a.id == o.ID {
		return a.largest, false
	}
	expiresSoon := retention.isOld(ms, now+retention.ms/mergedShare)
	return ms, retention.isOld(o.MaxTime, now) && !expiresSoon
}

// date queues a partition whose oldest object has to be read.
func (t *tiering) date(q *tiered) {
	if q.age.queued {
		return
	}
	q.age.queued = true
	t.undated = append(t.undated, q)
	t.dateNext()
}

// dateNext reads an object for the first partitions in the queue that still need it.
func (t *tiering) dateNext() {
	for len(t.undated) > 0 && t.dating < maxReaders {
		q := t.undated[0]
		t.undated = t.undated[1:]
		if plan, _ := makePlan(q, t.replicas.Image(), t.confirmedTime()); plan.doubtful != nil {
			t.readAge(q, plan)
		} else {
			q.age.queued = false
		}
	}
}

func (t *tiering) readAge(q *tiered, plan plan) {
	o, largest := *plan.doubtful, int64(0)
	note := func(b record.Batch) error {
		largest = max(largest, plan.log.Timestamps().LargestTime(b, o.Uploaded))
		return nil
	}
	t.dating++
	t.use(func(h bucket.Home) error {
		for c := range (tier.BulkReader{Home: h}).Read(tier.Stored{Partition: q.ID(), Object: o}) {
			if err := cmp.Or(c.Err, record.Split(c.Batches, note)); err != nil {
				return err // the next pass tries again
			}
		}
		return nil
	}, func(err error) {
		q.age = objectAge{known: err == nil, id: o.ID, largest: largest}
		t.dating--
		t.dateNext()
		if err != nil {
			t.Logger.Warn("cannot read an expiring object", "partition", q.TopicPartition.String(), "error", err)
			return
		}
		t.advance(q)
	})
}
