package archive

import "github.com/gregorhq/gregor/internal/cluster/metadata"

// releases keeps uploaded segments on the disk until the bucket epoch has risen after their commit. Before that, a copy of
// the cluster could take their object for a failed upload. The partitions of a node share these epochs.
type releases struct {
	covered *metadata.Image // from before the last raise; nil until then
	wanted  bool
	raising bool
	waiting []*tiered
}

// releasable returns how far a plan's release can be carried out now, and queues the rest.
func (t *tiering) releasable(q *tiered, plan plan) int64 {
	r, limit := &t.releases, max(plan.list.Start, plan.log.LogStart())
	if r.covered != nil {
		last, ok := r.covered.ObjectAt(q.ID(), r.covered.Tier(q.ID()).End-1)
		if ok && isListed(t.replicas.Image(), q.ID(), last) {
			limit = max(limit, last.End)
		}
	}
	if plan.release > limit && !q.awaitsEpoch {
		q.awaitsEpoch = true
		r.waiting = append(r.waiting, q)
		r.wanted = true
	}
	return min(plan.release, limit)
}

// coverUploads raises the bucket epoch if an upload or a release needs that.
func (t *tiering) coverUploads() {
	r := &t.releases
	if !r.wanted || r.raising {
		return
	}
	r.wanted, r.raising = false, true
	image := t.replicas.Image()
	t.raiseEpoch(func(err error) {
		waiting := r.waiting
		r.waiting, r.raising = nil, false
		for _, q := range waiting {
			q.awaitsEpoch = false
		}
		if err != nil {
			r.wanted = true // the next pass tries again, and the sweep reports a lasting failure
			return
		}
		r.covered = image
		for _, q := range waiting {
			t.advance(q)
		}
		t.coverUploads()
	})
}
