package archive

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// maxReaders is how many partitions of a node date an object at once, and how many erase. Each holds a chunk outside the budget.
const maxReaders = 16

// tiering applies the plans for the tiered partitions that this node leads.
type tiering struct {
	worker
	partitions      map[*replica.Partition]*tiered
	queue           []*tiered // waiting for an upload
	undated         []*tiered // waiting for the age of an object
	unerased        []*tiered // waiting for a turn to erase
	dating, erasing int       // the partitions whose turn it is
	uploads         int
	quota           quota.Bucket
	throttled       bool
	releases        releases
	checks          checks
	rereading       int  // damaged parts
	bucketChecked   bool // this process has once found that the cluster is not behind its bucket
}

// tiered is the work in progress on a partition.
type tiered struct {
	*replica.Partition
	changing, uploading bool      // uploading includes the time in the queue
	waiting             []backlog // oldest first
	age                 objectAge
	erasure             objectErasure
	bucketChecked       bool  // as of the last pass
	checkedTo           int64 // the objects before it were in the bucket when their release was due
	mending             int   // lost objects
	erasedTo            int64
	awaitsEpoch         bool // it is in releases.waiting
}

// backlog says since when the segments before an offset have been due.
type backlog struct{ end, since int64 }

func (t *tiering) pass() {
	var topics []wire.TieredTopic
	t.bucketChecked = t.bucketChecked || t.health.writable(t.Image().Archive().Claim) == nil
	known := t.partitions
	t.partitions = map[*replica.Partition]*tiered{}
	t.replicas.Partitions(func(p *replica.Partition) {
		list, is := p.Tier()
		if !is || p.CheckLeader(-1) != kafka.None {
			return
		}
		q := cmp.Or(known[p], &tiered{Partition: p})
		t.partitions[p] = q
		q.bucketChecked = t.bucketChecked
		if n := len(topics); n == 0 || topics[n-1].Topic != p.Topic {
			topics = append(topics, wire.TieredTopic{Topic: p.Topic})
		}
		plan, sum := t.advance(q), &topics[len(topics)-1]
		sum.Bytes, sum.Objects = sum.Bytes+list.Bytes, sum.Objects+list.Objects
		for _, s := range plan.due {
			sum.LagBytes, sum.LagSegments = sum.LagBytes+s.Size, sum.LagSegments+1
			sum.LagSince = min(cmp.Or(sum.LagSince, q.waiting[0].since), q.waiting[0].since)
		}
	})
	t.health.change(func() { t.health.topics = topics })
	t.findGaps()
	t.repeatChecks()
	t.rereadDamage()
	t.coverUploads()
	t.startUploads()
	t.after(t.interval(), t.pass)
}

// advance does what is due for a partition, and queues its next upload.
func (t *tiering) advance(q *tiered) plan {
	plan, ok := makePlan(q, t.replicas.Image(), t.confirmedTime())
	q.waiting = slices.DeleteFunc(q.waiting, func(b backlog) bool { return len(plan.due) == 0 || b.end <= plan.due[0].Base })
	if due, n := plan.due, len(q.waiting); len(due) > 0 && (n == 0 || q.waiting[n-1].end < due[len(due)-1].End) {
		q.waiting = append(q.waiting, backlog{due[len(due)-1].End, t.now()})
	}
	if !ok {
		return plan
	}
	if plan.changes && !q.changing {
		q.changing = true
		t.change(wire.ChangeTier, plan.change, t.then(func(err error) {
			if q.changing = false; err == nil {
				t.advance(q)
				t.startUploads()
			}
		}))
	}
	if err := q.Release(plan.change.Epoch, t.checkedRelease(q, plan, t.releasable(q, plan)), plan.roll); err != nil {
		t.Logger.Warn("cannot apply the local retention", "partition", q.TopicPartition.String(), "error", err)
	}
	if !plan.changes && plan.trashed > q.LogStart() {
		t.replicas.ExpireIntoTrash(q.Partition, plan.trashed, plan.cause)
	}
	if plan.doubtful != nil {
		t.date(q)
	}
	if len(plan.due) > 0 && !q.uploading {
		q.uploading, t.queue = true, append(t.queue, q)
	}
	return plan
}

func (t *tiering) startUploads() {
	configs, claim := t.Configs(), t.Image().Archive().Claim
	charge := func(bytes int64) time.Duration {
		return t.quota.Charge(float64(bytes), float64(configs.Int("remote.log.manager.copy.max.bytes.per.second")), time.Second, t.Runtime.Now())
	}
	for len(t.queue) > 0 && !t.throttled && t.health.writable(claim) == nil && int64(t.uploads) < configs.Int("remote.log.manager.copier.thread.pool.size") {
		if wait := charge(0); wait > 0 {
			t.throttled = true
			t.after(wait, func() {
				t.throttled = false
				t.startUploads()
			})
			return
		}
		q := t.queue[0]
		t.queue = t.queue[1:]
		plan, _ := makePlan(q, t.replicas.Image(), t.confirmedTime())
		if q.uploading = len(plan.due) > 0 && !q.Eraser().Erasing() && !q.erasure.busy && q.mending == 0; q.uploading {
			object, size := plan.nextObject()
			charge(size)
			t.upload(q, plan, object, claim)
		}
	}
}

func (t *tiering) upload(q *tiered, plan plan, o metadata.Object, claim string) {
	t.uploads++
	o.ID, o.Uploaded = t.newObjectID(), t.stamp()
	finish := func(err error) {
		if t.uploads, q.uploading = t.uploads-1, false; err == nil { // otherwise, the next pass tries again
			t.releases.wanted = true
			t.advance(q)
			t.coverUploads()
		}
		t.startUploads()
	}
	t.store(func(h bucket.Home) (err error) {
		o, err = tier.Upload(h, plan.log, o)
		return err
	}, func(err error) {
		if !errors.Is(err, tier.ErrLog) {
			t.stats.Copies.Count(o.Size, err)
			t.health.note(writing, err)
		}
		if err != nil {
			finish(err)
			return
		}
		commit := plan.change
		if commit.Add, commit.Claim = &o, claim; plan.list.Objects == 0 {
			commit.Start = o.Base
		}
		t.change(wire.ChangeTier, commit, t.then(finish))
	})
}
