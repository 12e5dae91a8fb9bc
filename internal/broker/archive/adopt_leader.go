package archive

import (
	"errors"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// objectsPerCommit limits the size of a metadata.ListAdoption.
	objectsPerCommit = 2000
	// maxDescribed limits the descriptions that a node keeps from a preview.
	maxDescribed = 100_000
)

// listRequest asks a leader to adopt the objects of a partition. The sender repeats it until the result is done.
type listRequest struct {
	Ticket          uint64
	Partition       metadata.PartitionID
	Claim           string
	DryRun, Discard bool
	OnlyGaps        bool // the cluster is not behind, so a list without a gap is right
}

type listResult struct {
	Done     bool
	Notes    []string
	Conflict string // about the objects that would be given up
}

// listAdopter is a leader's part in an adoption. It works on one partition at a time.
type listAdopter struct {
	worker
	request   listRequest
	busy      bool
	result    listResult
	err       error
	described map[string]metadata.Object // by name
}

func (l *listAdopter) serve(r listRequest, answer func(listResult, error)) {
	l.loop.Do(func() {
		if !l.busy && r != l.request {
			l.start(r)
		}
		if l.busy {
			answer(listResult{}, nil)
			return
		}
		answer(l.result, l.err)
	})
}

func (l *listAdopter) start(r listRequest) {
	l.request, l.result, l.err = r, listResult{Done: true}, nil
	p := l.replicas.TopicByID(r.Partition.Topic).Partition(r.Partition.Partition)
	if p == nil || p.CheckLeader(-1) != kafka.None {
		l.err = kafka.NotLeaderOrFollower
		return
	}
	if _, _, gap := p.Gap(); r.OnlyGaps && !gap {
		return
	}
	if l.described == nil || len(l.described) > maxDescribed {
		l.described = map[string]metadata.Object{}
	}
	epoch, log := p.State().LeaderEpoch, p.Log()
	m := &merge{id: r.Partition, claim: r.Claim, log: log, logStart: log.LogStart(), logEnd: log.End(), image: l.replicas.Image(),
		now: l.stamp(), described: l.described}
	end := func(err error) { l.busy, l.err = false, err }
	l.busy = true
	l.use(m.run, unlessFailed(end, func() {
		l.result.Notes, l.result.Conflict = m.notes(), m.conflict(r.Discard)
		switch {
		case r.DryRun:
			end(nil)
		case l.result.Conflict != "" && !r.Discard:
			end(errors.New(l.result.Conflict))
		default:
			l.commit(m, m.change(epoch), end)
		}
	}))
}

// commit sends a change in parts. Only the last one raises the version, so that a repeated adoption finds the rest.
func (l *listAdopter) commit(m *merge, rest metadata.ListAdoption, done func(error)) {
	part := rest
	if len(rest.Add) > objectsPerCommit {
		part.Add, part.Version = rest.Add[:objectsPerCommit], 0
	}
	if n := len(part.Add); n > 0 && part.Add[n-1].End > m.logEnd {
		if m.log.End() != m.logEnd {
			done(errors.New("it has taken new records: stop its producers, and try again"))
			return
		}
		// In a new epoch, the leader starts its log again after the list.
		part.NextEpoch = max(part.Epoch, part.Add[n-1].LastEpoch) + 1
		m.logEnd = part.Add[n-1].End
	}
	l.change(wire.AdoptList, part, l.then(unlessFailed(done, func() {
		rest.Add, rest.Cut = rest.Add[len(part.Add):], metadata.NoCut
		rest.Epoch = max(part.Epoch, part.NextEpoch)
		if len(rest.Add) == 0 {
			l.findGaps()
			done(nil)
			return
		}
		l.commit(m, rest, done)
	})))
}
