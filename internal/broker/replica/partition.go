package replica

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/broker/eraser"
	"github.com/gregorhq/gregor/internal/broker/indexer"
	"github.com/gregorhq/gregor/internal/broker/isr"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Partition is this node's replica of one partition.
type Partition struct {
	kafka.TopicPartition
	TopicID kafka.TopicID

	manager  *Manager
	traffic  *Traffic // of the topic
	settings atomic.Pointer[Settings]
	log      atomic.Pointer[storage.Log]  // nil until it is open
	move     atomic.Pointer[storage.Move] // nil unless the log is being moved; writers hold Manager.reopening
	// watermark is the high watermark: consumers read below it. Writers hold mu; readers need not.
	watermark      atomic.Int64
	compactionHold atomic.Pointer[compactionHold] // may be nil
	tiers          tiers
	indexer        *indexer.Replica
	eraser         *eraser.Replica
	// clientBytes counts what clients have written to this replica, and read from it while it was the leader.
	clientBytes atomic.Int64
	// fetcher replicates this partition, or is nil. Writers hold mu.
	fetcher atomic.Pointer[fetcher]

	mu          sync.Mutex
	density     density
	arrivals    arrivals
	role        role
	leaderEpoch int32
	leader      kafka.NodeID
	lead        *leadership         // nil unless this node became the leader with a usable log
	inSync      int                 // the size of the ISR in the metadata
	replicas    int                 // the number of assigned replicas
	failed      string              // why the log could not be opened; empty if there was no error
	collides    bool                // the cause is storage.ErrCaseCollision
	absent      error               // the cause, if it is storage.ErrLogLost or storage.ErrDirectoryOffline; else nil
	damage      damage              // of the current log
	minEpoch    int32               // the lowest leader epoch in which the replica should lead; see epochs.go
	state       *metadata.Partition // from the most recently applied metadata

	refused   refusedBatches         // by producer id
	held      map[int64]*heldBatches // by producer id; see transactions.go
	waiting   produceQueue
	postponed postponed
	parked    parked
	deletions deletions
	handover  *handover // nil unless a change of leader is planned
	// leaderWatermark is the high watermark that this follower's leader has last reported; -1 for none.
	leaderWatermark int64
	// savedStart is the durable start of the log, which a follower reports to its leader.
	savedStart int64
	// appendError is why the last records from the leader could not be appended; empty if there was no error.
	appendError   string
	askingForTail bool
	heldByPause   bool // it is in Manager.heldBack
	// holesBefore is the end of the records that a salvage may have lost, and that the bucket still has.
	holesBefore int64
	// opensAt is the leader epoch from which producers may write. The settings of a promoted or restored topic arrive a moment before it.
	opensAt int32
	// committed reports a new high watermark to the state machine that uses this log. It is nil if no state machine
	// uses the log.
	committed func(offset int64)
	// scheduler is nil unless this node leads the partition and the topic has timed delivery.
	scheduler *scheduler
}

// State is the replica's role in the most recently applied metadata.
type State struct {
	Leader      kafka.NodeID
	LeaderEpoch int32
	Leading     bool
}

// State returns the replica's role.
func (p *Partition) State() State {
	p.mu.Lock()
	defer p.mu.Unlock()
	return State{p.leader, p.leaderEpoch, p.role == roleLeader}
}

// Log returns the partition's log, or nil if it is not open.
func (p *Partition) Log() *storage.Log { return p.log.Load() }

// Settings returns the topic's settings.
func (p *Partition) Settings() *Settings { return p.settings.Load() }

// HighWatermark returns the offset up to which consumers can read.
func (p *Partition) HighWatermark() int64 { return p.watermark.Load() }

// LastStableOffset returns the offset up to which read_committed consumers can read (KIP-98).
func (p *Partition) LastStableOffset() int64 {
	watermark := p.watermark.Load() // must be read before FirstUnstable; see its doc comment
	if log := p.log.Load(); log != nil {
		return min(watermark, log.FirstUnstable())
	}
	return watermark
}

// leads returns an error unless this node leads the partition and can serve requests. clientEpoch is the leader epoch
// that the client knows, or -1. The partition's lock is held.
func (p *Partition) leads(clientEpoch int32) kafka.ErrorCode {
	switch {
	case p.role == roleDeleted:
		return kafka.UnknownTopicOrPartition
	case clientEpoch != -1 && clientEpoch < p.leaderEpoch:
		return kafka.FencedLeaderEpoch
	case clientEpoch > p.leaderEpoch:
		return kafka.UnknownLeaderEpoch
	case p.role != roleLeader:
		return kafka.NotLeaderOrFollower
	case p.lead == nil || p.log.Load() == nil || p.log.Load().Offline():
		return kafka.KafkaStorageError
	}
	return kafka.None
}

// CheckLeader is like leads, for callers that do not hold the lock.
func (p *Partition) CheckLeader(clientEpoch int32) kafka.ErrorCode {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leads(clientEpoch)
}

// apply applies the partition's new state from the metadata. The caller has opened the log, or has tried to.
func (p *Partition) apply(state *metadata.Partition) {
	var done completions
	p.mu.Lock()
	p.changeState(state, &done)
	p.mu.Unlock()
	p.manager.follow(p)
	done.run()
}

// changeState is the part of Partition.apply that runs with the partition's lock held.
func (p *Partition) changeState(state *metadata.Partition, done *completions) {
	p.setState(state)
	log := p.log.Load()
	p.flushPostponed(log) // the followers for which it waits may no longer count
	role := p.roleIn(state)
	leading := role == roleLeader
	newEpoch := leading && (p.role != roleLeader || state.LeaderEpoch != p.leaderEpoch)
	stepDown := p.role == roleLeader && !leading
	if state.LeaderEpoch != p.leaderEpoch {
		p.parked.wakeAll(done) // waiting clients and followers have to learn about the new leader
	}
	p.parked.wakeSessions(done)
	p.role, p.leaderEpoch = role, state.LeaderEpoch
	if p.handover != nil && p.handover.epoch < p.leaderEpoch {
		p.endHandover(done)
	}
	switch {
	case stepDown:
		p.lead = nil
		p.failAll(kafka.NotLeaderOrFollower, done)
	case newEpoch && log != nil && !log.Offline():
		p.becomeLeader(log, state, done)
	case leading && p.lead != nil:
		p.lead.Adopt(state, p.manager.rt.Now())
		p.manager.followerNews.collect(p)
		p.advance(log, done)
		p.completeDeletions(done)
	}
	if leading && p.underMinInSync() {
		p.waiting.fail(kafka.NotEnoughReplicasAfterAppend, done)
	}
	p.checkEpoch()
	p.schedule()
	p.attachIndex()
	p.propose(done)
}

// becomeLeader makes this node the leader in a new epoch. The partition's lock is held.
func (p *Partition) becomeLeader(log *storage.Log, state *metadata.Partition, done *completions) {
	p.continueTier(log)
	p.lead = &leadership{Tracker: isr.NewTracker(p.manager.node, state, log.LogStart(), log.End(), p.manager.rt.Now())}
	if err := log.AssignEpochStart(state.LeaderEpoch); err != nil {
		p.manager.logger.Error("cannot save the start of the leader epoch", "partition", p.TopicPartition, "error", err)
	}
	// Flush the records from earlier epochs: like new records, they can be committed only once they are on disk.
	log.Directory().Flush(log)
	p.advance(log, done)
}

// advance raises the leader's high watermark to the end of the records that all in-sync replicas have. It queues
// completions for the requests that were waiting for those records. The partition's lock is held.
func (p *Partition) advance(log *storage.Log, done *completions) {
	if p.role != roleLeader || p.lead == nil || p.waitsForPause() {
		return
	}
	if p.underMinInSync() {
		return // otherwise, records would be committed with too few copies (KIP-966)
	}
	s := p.settings.Load()
	end := log.Durable()
	if s.Memory {
		if leo := log.End(); leo-end < s.Storage.FlushMessages {
			end = leo
		}
	}
	if end = p.lead.Committed(end, s.Memory); end <= p.watermark.Load() {
		return
	}
	p.raiseWatermark(log, end, done)
	released := len(done.batches)
	p.waiting.release(end, p.LogStart(), done)
	for _, batch := range done.batches[released:] {
		batch.replicated = !done.flushed && len(p.lead.ISR) > 1
	}
	if p.committed != nil {
		done.commits = append(done.commits, commit{p.committed, end})
	}
}

// raiseWatermark raises the high watermark, on leaders and followers. It queues the completions for the requests that
// were waiting for it. The partition's lock is held.
func (p *Partition) raiseWatermark(log *storage.Log, end int64, done *completions) {
	p.watermark.Store(end)
	log.SetHighWatermark(end)
	done.advanced = log.Directory()
	p.parked.wakeAll(done)
	p.deletions.releaseCommitted(end, done)
}

// propose proposes a new ISR to the controller if necessary. The partition's lock is held.
func (p *Partition) propose(done *completions) {
	log := p.log.Load()
	if p.lead == nil || log == nil || p.replicas < 2 && !p.lead.Recovering {
		return
	}
	m, s := p.manager, p.settings.Load()
	p.lead.HandingOver = p.handover != nil
	view := isr.View{Limits: m.lag, Now: m.rt.Now(), End: log.End(), Watermark: p.watermark.Load(),
		MinISR: s.MinInsync.Needed(p.state), Memory: s.Memory, Brokers: m}
	wasAdmitting := p.lead.Admitting()
	if proposal := p.lead.Propose(&view); proposal != nil {
		done.proposals = append(done.proposals, proposed{p, proposal})
	}
	if wasAdmitting && !p.lead.Admitting() && !log.Offline() {
		p.advance(log, done)
	}
	if deadline := p.lead.Deadline(&view); !deadline.IsZero() {
		m.proposals.checkAt(p, deadline, view.Now)
	}
}

// underMinInSync reports whether the ISR is too small for records to be committed. It also is while the partition has eligible
// leader replicas, which the controller takes to have all committed records: it may have a higher min.insync.replicas than this
// node, or may not have cleared them yet. The partition's lock is held.
func (p *Partition) underMinInSync() bool {
	return p.state != nil && (p.inSync < p.settings.Load().MinInsync.Needed(p.state) || len(p.state.ELR) > 0)
}

// durable is called by the directory's flusher or its workers when more of the log is on disk. A leader then advances its high
// watermark, and a follower reports its progress to its leader.
func (p *Partition) durable(int64) {
	done := completionsPool.Get().(*completions)
	p.mu.Lock()
	if log := p.log.Load(); log != nil {
		done.flushed = true
		p.advance(log, done)
	}
	report := p.role == roleFollower && p.leader != kafka.NoNode
	p.mu.Unlock()
	if report {
		p.manager.report(p)
	}
	done.run()
	done.reset()
	completionsPool.Put(done)
}

// failAll fails all pending produce requests and deletions, and makes the waiting fetch requests read again. The
// partition's lock is held.
func (p *Partition) failAll(code kafka.ErrorCode, done *completions) {
	p.waiting.fail(code, done)
	p.failHeld(code, done)
	p.handover.answer(done)
	p.deletions.fail(code, done)
	p.parked.wakeAll(done)
}

// failIfOffline fails all pending requests if the log's directory has failed.
func (p *Partition) failIfOffline() {
	var done completions
	p.mu.Lock()
	if log := p.log.Load(); log != nil && log.Directory().Failed() != nil {
		p.failAll(kafka.KafkaStorageError, &done)
	}
	p.mu.Unlock()
	done.run()
}

// append writes the batches that one connection has staged for this partition, in order.
func (p *Partition) append(batches []*Staged, appends []*storage.Append, now int64, done *completions) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.appendLocked(batches, appends, now, done)
}

// appendLocked is append for callers that hold the partition's lock.
func (p *Partition) appendLocked(batches []*Staged, appends []*storage.Append, now int64, done *completions) {
	if code := p.leads(-1); code != kafka.None {
		for _, s := range batches {
			p.refuse(s, code, done)
		}
		return
	}
	log := p.log.Load()
	settings := p.settings.Load()
	if settings.Closed != nil || p.leaderEpoch < p.opensAt {
		p.refuseClosed(cmp.Or(settings.Closed, ErrOpening), batches, done)
		return
	}
	if p.handover != nil {
		batches, appends = p.refuseAcksOne(batches, appends)
	}
	anyUndecided := slices.ContainsFunc(batches, func(s *Staged) bool { return s.undecided })
	if len(p.refused.byKey) > 0 || anyUndecided || settings.Succeeds {
		batches, appends = p.refuseSome(log, batches, appends, done)
	}
	if p.underMinInSync() {
		batches, appends = p.refuseAcksAll(batches, appends, done)
	}
	batches, appends = p.holdUnconfirmed(log, batches, appends, done)
	from := log.End()
	if settings.Limits.Keyed {
		batches = p.appendChecked(log, batches, now, done)
	} else if len(appends) > 0 {
		// The error is also recorded in each batch that was not written.
		_ = log.AppendAsLeader(p.leaderEpoch, now, appends)
	}
	logStart := p.LogStart()
	wrote, bytes := 0, 0
	for _, s := range batches {
		if size := len(s.Batch); p.appended(s, log, logStart, done) {
			wrote++
			bytes += size
		}
	}
	if wrote == 0 {
		return
	}
	switch directory := log.Directory(); {
	case done.alone && !settings.Memory:
		p.postponed = postponed{} // this sync covers them
		if directory.FlushAlone(log) {
			done.round = directory
		}
	case !settings.Memory && p.mayPostpone(batches):
		p.postpone(log, from, wrote, bytes)
	case !settings.Memory || log.End()-log.Durable() >= settings.Storage.FlushMessages:
		directory.FlushAppends(log, p.postponed.appends+wrote)
		p.postponed = postponed{}
	}
	p.parked.wakeFollowers(done)
	if settings.Memory {
		p.advance(log, done)
	}
}

// refuseAcksAll refuses the batches with acks=all, because too few replicas are in sync. It returns the other batches.
func (p *Partition) refuseAcksAll(batches []*Staged, appends []*storage.Append, done *completions) ([]*Staged, []*storage.Append) {
	kept, keptAppends := batches[:0], appends[:0]
	for _, s := range batches {
		if s.request.Acks == -1 {
			p.refuse(s, kafka.NotEnoughReplicas, done)
			continue
		}
		kept, keptAppends = append(kept, s), append(keptAppends, &s.Append)
	}
	return kept, keptAppends
}

// appended completes a batch after the write, or parks it until it is committed. It reports whether records were
// written.
func (p *Partition) appended(s *Staged, log *storage.Log, logStart int64, done *completions) (wrote bool) {
	switch s.Err {
	case kafka.None:
	case kafka.KafkaStorageError:
		p.refuse(s, s.Err, done)
		return false
	default:
		p.reject(s, s.Err, done)
		return false
	}
	s.LogStart = logStart
	if s.Duplicate {
		p.noteDuplicate(s)
	} else {
		wrote = true
		s.AppendedRecords, s.AppendedBytes = int32(s.Batch.Count()), int32(len(s.Batch))
		p.density.add(s.Batch)
		p.judgeArrival(s, log)
		stats := p.traffic
		stats.BatchesIn.Add(1)
		stats.RecordsIn.Add(int64(s.Batch.Count()))
		p.clientBytes.Add(int64(len(s.Batch)))
		stats.BytesIn.Add(int64(len(s.Batch)))
	}
	if s.request.Acks == 1 {
		p.lead.Acknowledged = max(p.lead.Acknowledged, s.LastOffset+1)
	}
	if s.request.Acks != -1 || s.LastOffset < p.watermark.Load() {
		done.addBatch(s)
		return wrote
	}
	p.waiting.add(s, s.LastOffset+1)
	return wrote
}

// check validates a producer's batch. It needs no lock.
func (p *Partition) check(batch record.Batch, now int64) record.ValidationResult {
	return record.Validate(batch, &p.settings.Load().Limits, p.manager.Directory().Decompression(), now)
}
