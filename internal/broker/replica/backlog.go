package replica

import (
	"slices"
	"time"
)

// A follower that returns has a backlog in some partitions, while producers already wait for it in others. In one fetch
// session, a new record would wait until each partition with a backlog has had its turn. So those partitions have a lane
// of their own. The follower decides that alone, and its leader just sees two sessions.
//
// A replica has a backlog while a response leaves it below the leader's high watermark, which also proves that no
// producer waits for it. Once a response takes it there, it changes lanes, keeps up, and can join the ISR. Its first turn is
// a short one, so that the replicas that lack little are found early.
//
// Both lanes share the disk, where a new record waits for the sync in progress. A backlog that arrived at the network's
// speed would make that sync take seconds. So it comes in steps: the follower fetches one while it syncs the one before,
// and goes no further ahead. The disk always has work, but little of it. If the disk is done first, the network is the
// limit, and the steps grow.
//
// One step for each sync is too little if syncs take long, however much the disk could write in that time. Producers would
// then outrun a follower that could keep up with them. So a step goes on, over several responses, until it is larger than
// what they have added to the backlog during the step before.

const (
	// backlogStep is the size of the steps of all lanes together, while the disk is the limit. A cloud's volume writes it in
	// 17 ms, beside which the fixed cost of a sync is small.
	backlogStep = 2 << 20
	// minBacklogStep is the smallest step of one lane.
	minBacklogStep = 256 << 10
	// maxBacklogStep limits the steps of all lanes together, for a follower that cannot outrun the producers.
	maxBacklogStep = 32 << 20
	// overtaking is how many times faster than the producers a follower tries to be.
	overtaking = 1.5
	// firstTurnBytes limits the first records that a partition gets in the backlog's lane.
	firstTurnBytes = 64 << 10
	// maxBacklogHold is the longest wait for a step's sync. A failing disk must not stop the partitions on other disks.
	maxBacklogHold = 500 * time.Millisecond
)

// hasBacklog reports whether this follower may lack committed records. The partition's lock is held.
func (p *Partition) hasBacklog() bool {
	if log := p.log.Load(); log != nil && p.leaderWatermark >= 0 {
		return log.End() < p.leaderWatermark
	}
	return p.state == nil || !slices.Contains(p.state.ISR, p.manager.node)
}

// steps is the state of a fetcher in a backlog's lane.
type steps struct {
	size      int      // the wish for the next one; see maxBytes
	awaited   []logEnd // what the one before the last has written; it is durable unless the hold has timed out
	syncing   []logEnd // what the last one has written
	shortTurn bool     // a partition has had a short turn in it

	written []logEnd // by the earlier responses of this step
	owed    float64  // the bytes that this step lacks to outrun the producers
	growth  float64  // the bytes that producers have added during this step
}

// countGrowth notes a partition's new high watermark. It takes the new records for as large as those that it copies.
func (s *steps) countGrowth(q *fetchedPartition, watermark int64) {
	if q.watermark >= 0 && watermark > q.watermark {
		s.growth += float64(watermark-q.watermark) * q.bytesPerOffset
	}
}

// begin begins the next step.
func (s *steps) begin(limit int) {
	s.awaited, s.syncing, s.written = s.syncing, s.written, nil
	s.owed = min(overtaking*s.growth, float64(limit))
	s.growth = 0
}

// countTurn notes the records that a response has for a partition.
func (s *steps) countTurn(q *fetchedPartition, bytes int) {
	if bytes > 0 && !q.fullTurns {
		q.fullTurns = true
		s.shortTurn = s.shortTurn || bytes <= firstTurnBytes
	}
}

// maxBytes returns the size limit for the next response.
func (f *fetcher) maxBytes() int32 {
	limit := f.manager.fetching.MaxBytes
	if !f.backlog {
		return limit
	}
	return int32(min(max(f.steps.size, f.shareOf(backlogStep), minBacklogStep), int(limit)))
}

// shareOf divides bytes among the lanes that have a backlog.
func (f *fetcher) shareOf(bytes int) int { return bytes / max(int(f.manager.backlogLanes.Load()), 1) }

// maxPartitionBytes returns the size limit for a partition's next records.
func (f *fetcher) maxPartitionBytes(q *fetchedPartition) int32 {
	limit := f.manager.fetching.MaxPartitionBytes
	if f.backlog && !q.fullTurns {
		return min(limit, firstTurnBytes)
	}
	return limit
}

// tookStep counts a response. If that ends a step, it holds the next fetch until the step before is durable, and chooses its size.
func (f *fetcher) tookStep(bytes int, written []logEnd, now time.Time) {
	if f.held || bytes == 0 { // a second request was in flight, or this was no step
		f.steps.syncing = append(f.steps.syncing, written...)
		return
	}
	if !f.steps.shortTurn { // the batches of those that are left are too large for one
		for _, q := range f.active {
			q.fullTurns = q.fullTurns || q.inSession
		}
	}
	f.steps.shortTurn = false
	f.steps.written = append(f.steps.written, written...)
	f.steps.owed -= float64(bytes)
	if f.steps.owed > 0 && areDurable(f.steps.awaited) {
		return
	}
	f.held = f.reporter.holdFetch(&f.reporter.backlogHold, f.steps.syncing, now, f.resume)
	f.steps.begin(f.shareOf(maxBacklogStep))
	if f.held {
		f.steps.size = bytes / 2
	} else {
		f.steps.size = bytes * 2
	}
}

// countLane counts a lane that has got its first partition (+1), or has lost its last one (-1).
func (f *fetcher) countLane(change int32) {
	if f.backlog {
		f.manager.backlogLanes.Add(change)
	}
}
