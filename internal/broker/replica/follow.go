package replica

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file contains both sides of replication: how a leader answers followers, and what a follower does with the
// responses (KIP-101, KIP-279, KIP-320, KIP-595).

// readForFollower reads records up to the end of the log, committed or not. If the follower's log is not a prefix of
// this one, the result says where they diverge, and everything else in the request is ignored.
func (p *Partition) readForFollower(r *FetchRequest, want *FetchPartition, result *wire.FetchResult, maxBytes int, atLeastOne bool) {
	done := completionsPool.Get().(*completions)
	p.mu.Lock()
	log, code := p.admit(r, want, result)
	if code == kafka.None && result.DivergingEpoch < 0 {
		now := p.manager.rt.Now()
		p.lead.Fetched(r.Follower.ID, r.Follower.Epoch, want.Offset, want.Durable, want.LogStart, log.End(), now)
		p.lead.Follower(r.Follower.ID).LocalStart = want.LocalStart
		p.completeDeletions(done)
		p.advance(log, done)
		p.propose(done)
		watermark := p.watermark.Load()
		result.HighWatermark, result.LastStableOffset = watermark, watermark
		pace := p.lead.pace(*r.Follower)
		wait := pace.wait(&p.manager.movesSent, p.moveRate(r.Follower.ID), log.Size(), want.Offset >= watermark, now)
		want.atEnd = want.Offset >= log.End()
		switch end := log.End(); {
		case want.atEnd || maxBytes == 0 && !atLeastOne:
		case p.manager.throttles.delaysSending(&p.Settings().Throttle, p.Partition, r.Follower.ID, p.lead.ISR):
			r.throttle(throttlePause)
		case wait > 0:
			r.throttle(wait)
		case p.lead.RepeatsFetch(r.Follower.ID, want.Offset) && log.VerifyBatch(want.Offset) != nil:
			// The records on this node's disk are damaged. Another replica will take over as the leader.
			result.Error = kafka.KafkaStorageError
		default:
			maxBytes, atLeastOne = pace.step(maxBytes, atLeastOne)
			next := p.sendRange(r, log, want, result, maxBytes, end, atLeastOne)
			dateRecords(log, result, next, now.UnixMilli())
			p.lead.Sent(r.Follower.ID, next)
			pace.copied(&p.manager.movesSent, result.Size(), int64(result.Size()), now)
		}
		p.flushIfSent(log)
	}
	p.mu.Unlock()
	done.run()
	done.reset()
	completionsPool.Put(done)
}

// admit checks whether this node can serve a follower's request, and stores errors in the result. The partition's lock
// is held.
func (p *Partition) admit(r *FetchRequest, want *FetchPartition, result *wire.FetchResult) (*storage.Log, kafka.ErrorCode) {
	refuse := func(code kafka.ErrorCode) (*storage.Log, kafka.ErrorCode) {
		result.Error = code
		return nil, code
	}
	if code := p.leads(want.Epoch); code != kafka.None {
		return refuse(code)
	}
	log := p.log.Load()
	switch known := p.lead.Follower(r.Follower.ID); {
	case known == nil:
		return refuse(kafka.UnknownTopicOrPartition)
	case r.Follower.Epoch < known.BrokerEpoch:
		return refuse(kafka.StaleBrokerEpoch)
	}
	result.LogStart = log.LogStart()
	if want.LastEpoch >= 0 && p.diverges(want, result) {
		return log, result.Error
	}
	if want.Offset > log.End() || want.Offset < result.LogStart {
		return refuse(kafka.OffsetOutOfRange) // the follower may restart its log at result.LogStart
	}
	return log, kafka.None
}

// logState is the state of a follower's log, as its fetch requests describe it.
type logState struct {
	epoch     int32 // leader epoch
	offset    int64 // the end of the log
	lastEpoch int32 // the leader epoch of the last record
	logStart  int64
	watermark int64
	durable   int64
	moveRate  int64 // see Partition.moveRate; not sent
	// localStart is the first offset on the disk. Retention and tiering move it, but not logStart.
	localStart int64
}

// logState returns the state of the log for the next fetch from a leader. ok is false if this node does not follow that
// leader.
func (p *Partition) logState(leader kafka.NodeID) (state logState, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	log := p.log.Load()
	if !p.follows(leader) || log == nil || log.Offline() {
		return logState{}, false
	}
	return logState{epoch: p.leaderEpoch, offset: log.End(), lastEpoch: log.LatestEpoch(), logStart: p.savedStart,
		watermark: p.watermark.Load(), durable: log.Durable(), moveRate: p.moveRate(p.manager.node), localStart: log.LogStart()}, true
}

// follows reports whether this node follows a leader. The partition's lock is held.
func (p *Partition) follows(leader kafka.NodeID) bool {
	return p.role == roleFollower && p.leader == leader && leader != p.manager.node && p.manager.registered.Load()
}

// checkLog returns an error if the log cannot be read. The partition's lock is held.
func (p *Partition) checkLog() kafka.ErrorCode {
	if log := p.log.Load(); log == nil || log.Offline() {
		return kafka.KafkaStorageError
	}
	return kafka.None
}

// fetchOutcome says how to continue after a response from the leader.
type fetchOutcome uint8

const (
	fetchApplied fetchOutcome = iota
	fetchStale                // the log has changed since the request: fetch again
	fetchFailed               // fetch again after a delay
)

// applyFetched applies the leader's response to this replica. The requested argument is the log state that this replica
// reported in its fetch request. The caller starts the sync.
func (p *Partition) applyFetched(leader kafka.NodeID, requested logState, r *kmsg.FetchResponseTopicPartition) fetchOutcome {
	done := completionsPool.Get().(*completions)
	p.mu.Lock()
	result := p.applyFetchedLocked(leader, requested, r, done)
	if result == fetchApplied {
		p.leaderWatermark = r.HighWatermark
		p.checkLane()
	} else {
		p.parked.wakeSessions(done) // the log may have been truncated
	}
	p.mu.Unlock()
	done.run()
	done.reset()
	completionsPool.Put(done)
	return result
}

func (p *Partition) applyFetchedLocked(leader kafka.NodeID, requested logState, r *kmsg.FetchResponseTopicPartition, done *completions) fetchOutcome {
	log := p.log.Load()
	// After a leader or epoch change, the response may belong to a different history of the log.
	if !p.follows(leader) || p.leaderEpoch != requested.epoch || log == nil || log.Offline() || log.End() != requested.offset {
		return fetchStale
	}
	switch code := kafka.ErrorCode(r.ErrorCode); {
	case p.manager.stopped.Load(): // the fetcher has not stopped yet, but the log may be closing
		return fetchFailed
	case r.DivergingEpoch.Epoch >= 0:
		return p.truncate(log, r.DivergingEpoch.Epoch, r.DivergingEpoch.EndOffset)
	case code == kafka.OffsetOutOfRange && r.LogStartOffset > requested.offset:
		if p.settings.Load().Storage.Tiered {
			p.askForTail(log)
			return fetchFailed
		}
		return p.startOver(log, r.LogStartOffset, nil)
	case code != kafka.None:
		return fetchFailed
	}
	if err := p.appendFetched(log, r.RecordBatches, r.LogStartOffset); err != nil {
		if err.Error() != p.appendError {
			p.appendError = err.Error()
			p.manager.logger.Warn("cannot append records from the leader, retrying", "partition", p.TopicPartition.String(), "leader", int(leader), "error", err)
		}
		if log.Directory().Full() {
			p.adoptBounds(log, r, done) // deleting what the leader has deleted makes room
		}
		return fetchFailed
	}
	p.appendError = ""
	backdate(log, r, requested.offset)
	if !p.adoptBounds(log, r, done) {
		return fetchFailed
	}
	return fetchApplied
}

// adoptBounds raises the high watermark and the log start to the leader's, as far as the log reaches. The response must
// show that the log is a prefix of the leader's. The partition's lock is held.
func (p *Partition) adoptBounds(log *storage.Log, r *kmsg.FetchResponseTopicPartition, done *completions) (ok bool) {
	if end := min(r.HighWatermark, log.End()); end > p.watermark.Load() {
		p.raiseWatermark(log, end, done)
	}
	if start := min(r.LogStartOffset, p.watermark.Load()); start > p.savedStart {
		// Retention may already have deleted these records, in which case DeleteRecordsBefore does nothing. The log
		// start must be saved even then, because the leader may be waiting for this follower's log start to become
		// durable.
		if err := log.DeleteRecordsBefore(start); err != nil {
			return false
		}
		p.manager.logStarts.add(p)
		p.parked.wakeSessions(done)
	}
	return true
}

// truncate truncates the log to the last offset that it may have in common with the leader's log. The arguments come
// from the leader's response: epoch is the last leader epoch that the two logs may share, and end is that epoch's end
// offset in the leader's log.
func (p *Partition) truncate(log *storage.Log, epoch int32, end int64) fetchOutcome {
	end = commonEnd(log, epoch, end)
	if watermark := p.watermark.Load(); end < watermark {
		// This happens only after an unclean election.
		p.manager.logger.Error("truncating committed records that the new leader does not have",
			"partition", p.TopicPartition.String(), "leader", int(p.leader), "leader_epoch", p.leaderEpoch, "from", end, "high_watermark", watermark)
		p.watermark.Store(end)
		log.SetHighWatermark(end)
	}
	was := log.End()
	thaw := p.Index().Freeze()
	cut, err := log.Truncate(end)
	thaw(log.End())
	if err != nil {
		return fetchFailed
	}
	p.manager.logger.Info("truncated log to match the leader", "partition", p.TopicPartition.String(),
		"leader", int(p.leader), "leader_epoch", p.leaderEpoch, "from", was, "to", cut)
	return fetchStale
}

// commonEnd returns the offset to which truncate cuts a log.
func commonEnd(log *storage.Log, epoch int32, end int64) int64 {
	if own, ownEnd := log.EndOffsetForEpoch(epoch); own >= 0 {
		end = min(end, ownEnd)
	}
	return min(end, log.End())
}

// startOver empties the log and starts it where the leader's log starts, because the leader has deleted the records
// before that.
func (p *Partition) startOver(log *storage.Log, at int64, producers []byte) fetchOutcome {
	p.manager.logger.Info("log ends before the leader's log start, starting over", "partition", p.TopicPartition.String(),
		"leader", int(p.leader), "end", log.End(), "log_start", at)
	thaw := p.Index().Freeze()
	defer thaw(p.watermark.Load())
	if err := log.StartAt(at, producers); err != nil {
		return fetchFailed
	}
	p.refused.forgetAll()
	p.watermark.Store(at)
	log.SetHighWatermark(at)
	p.manager.logStarts.add(p)
	return fetchStale
}

// appendFetched verifies and appends the batches of a response. leaderStart is where the leader's log starts.
func (p *Partition) appendFetched(log *storage.Log, data []byte, leaderStart int64) error {
	var batches []record.Batch
	for len(data) > 0 {
		if len(data) < record.HeaderSize {
			break // an incomplete batch
		}
		b, err := p.firstFetched(data)
		if err != nil && len(batches) == 0 {
			return err
		}
		if err != nil || b == nil {
			break // append the good batches, and fetch the bad or incomplete one again
		}
		data = data[len(b):]
		batches = append(batches, b)
	}
	if len(batches) == 0 {
		return nil
	}
	stats := &p.manager.Stats
	for _, b := range batches {
		stats.BytesReplicated.Add(int64(len(b)))
		p.refused.written(b.Producer().ID, b)
		p.density.add(b)
	}
	end := log.End()
	if first := batches[0]; max(log.LogStart(), leaderStart) >= end && first.BaseOffset() < end && first.LastOffset() >= end {
		return p.startInsideBatch(log, batches, end)
	}
	return log.AppendAsFollower(p.manager.now(), batches)
}

// firstFetched returns the first batch of a response, or nil if it is incomplete.
func (p *Partition) firstFetched(data []byte) (record.Batch, error) {
	size := record.Batch(data).Size()
	if size < record.HeaderSize {
		return nil, fmt.Errorf("batch of %d bytes: %w", size, kafka.CorruptMessage)
	}
	if size > int64(len(data)) {
		return nil, nil
	}
	b := record.Batch(data[:size:size])
	if b.Magic() != record.Magic || b.CRC() != b.ComputeCRC() || b.LastOffsetDelta() < 0 || b.LeaderEpoch() > p.leaderEpoch {
		return nil, fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), kafka.CorruptMessage)
	}
	return b, nil
}

// startInsideBatch appends batches when the log start offset, start, lies in the middle of the first batch. This
// happens if the leader has deleted the records before start. startInsideBatch also drops any records before start that
// this log still has.
func (p *Partition) startInsideBatch(log *storage.Log, batches []record.Batch, start int64) error {
	base := batches[0].BaseOffset()
	if err := log.TruncateFullyAndStartAt(base); err != nil {
		return err
	}
	p.savedStart = base
	if err := log.AppendAsFollower(p.manager.now(), batches); err != nil {
		return err
	}
	if err := log.DeleteRecordsBefore(start); err != nil {
		return err
	}
	p.manager.logStarts.add(p)
	return nil
}

// watermarkDelay is how long a response that has only a new high watermark waits for records. In a busy partition, they
// usually arrive in time, which halves the number of fetch requests.
const watermarkDelay = 5 * time.Millisecond

// delaysWatermarks reports whether watermarkDelay applies to a request. It does not if consumers read from the follower,
// because they would see the delay.
func (r *FetchRequest) delaysWatermarks() bool { return r.Follower != nil && !r.ServesConsumers }
