package archive

// An object's MaxTime comes from the headers of its batches, which can state too early a time; see age.go in package
// storage. No record was written after the upload, so retention goes by the later of the two times. That needs no
// request, and is usually only a moment late. But an object with old records, such as a backfill, would stay for a whole
// retention more. The leader reads such an object once its headers have expired, and then goes by its records.

import (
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
	queued  bool  // the partition is in tiering.undated
}

// timeOf returns the time from which an object's retention counts, and whether reading the object may let it go much
// sooner.
func (a objectAge) timeOf(o metadata.Object, retention limits, now int64) (ms int64, worthReading bool) {
	if a.known && a.id == o.ID {
		return a.largest, false
	}
	ms = max(o.MaxTime, o.Uploaded)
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
	if len(t.undated) == 1 {
		t.dateNext()
	}
}

// dateNext reads an object for the first partition in the queue that still needs it. A node reads one at a time.
func (t *tiering) dateNext() {
	for len(t.undated) > 0 {
		q := t.undated[0]
		if plan, _ := makePlan(q, t.replicas.Image(), t.confirmedTime()); plan.doubtful != nil {
			t.readAge(q, plan)
			return
		}
		q.age.queued = false
		t.undated = t.undated[1:]
	}
}

func (t *tiering) readAge(q *tiered, plan plan) {
	o, largest := *plan.doubtful, int64(0)
	once := func(download func() error) error { return download() } // the next pass tries again
	t.use(func(h bucket.Home) error {
		return tier.ReadAll(h, q.ID(), o, once, func(batches []byte) error {
			return record.Split(batches, func(b record.Batch) error {
				largest = max(largest, plan.log.Timestamps().LargestTime(b, o.Uploaded))
				return nil
			})
		})
	}, func(err error) {
		q.age = objectAge{known: err == nil, id: o.ID, largest: largest}
		t.undated = t.undated[1:]
		t.dateNext()
		if err != nil {
			t.Logger.Warn("cannot read an expiring object", "partition", q.TopicPartition.String(), "error", err)
			return
		}
		t.advance(q)
	})
}
