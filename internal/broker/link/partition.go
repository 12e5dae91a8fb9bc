package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// partition is the copying of one partition, in one leader epoch and one run of its topic.
type partition struct {
	*replica.Partition
	env    *env
	topic  *metadata.LinkedTopic
	epoch  int32
	gone   bool
	source place // has no leader after an error

	loaded    bool         // the next four fields are set
	next      int64        // the end of the copy
	anchor    record.Batch // its last batch, until the source has confirmed it
	lastEpoch int32        // the source's epoch of that batch, or -1
	jump      int64        // where the copy goes on after a gap, or 0
	keepsRows bool         // the rows before that gap stay for now; see trims.go

	heard, matches bool  // the source has answered, and it continues the copy
	start, end     int64 // of the source
	caughtUp       int64

	// Fetching waits while guard is not committed. It becomes mark after each fetchBytes.
	guard, mark     int64
	unmarked, waits int

	problem    error
	failed     bool
	shortSince time.Time // when the source was first seen to end before the copy
}

func (p *partition) copies() bool { return !p.gone && !p.failed && p.topic.State == wire.Copying }

// halt makes the partition find its source again, or stops it if the error is a difference.
func (p *partition) halt(err error) {
	p.source.leader, p.loaded, p.heard, p.matches = kafka.NoNode, false, false, false
	p.problem, p.failed = err, isDifference(err)
}

func (p *partition) ready() bool {
	if !p.loaded {
		if err := p.load(); err != nil {
			p.problem = err
			return false
		}
	}
	return p.HighWatermark() >= p.guard && (p.jump == 0 || p.keepsRows || p.LogStart() >= p.next)
}

func (p *partition) load() error {
	if code := p.CheckLeader(p.epoch); code != kafka.None {
		return code
	}
	if end := p.Log().End(); end != p.next || end == 0 {
		p.next, p.lastEpoch = end, -1
	}
	if p.anchor, p.jump = nil, 0; p.LogStart() < p.next {
		batches, _, err := p.ReadBatches(p.next-1, 1, p.next, false)
		if err != nil {
			return err
		}
		if len(batches) > 0 && !batches[0].IsGap() {
			p.anchor = slices.Clone(batches[0][:record.HeaderSize])
		}
	}
	p.loaded = true
	return nil
}

func (p *partition) position() position {
	switch {
	case p.anchor != nil:
		return position{p.source, p.next - 1, -1}
	case p.jump > 0:
		return position{p.source, p.jump, -1}
	}
	return position{p.source, p.next, p.lastEpoch}
}

// sameOrigin reports whether two batches are the same, or are what compaction may have left of the same. It reads only
// their headers.
func sameOrigin(a, b record.Batch, compacted bool) bool {
	_, stampedA := a.DeleteHorizon()
	_, stampedB := b.DeleteHorizon()
	cleaned := stampedA || stampedB || a.Count() <= a.LastOffsetDelta() || b.Count() <= b.LastOffsetDelta()
	return a.BaseOffset() == b.BaseOffset() && a.LastOffset() == b.LastOffset() &&
		(a.CRC() == b.CRC() || compacted && cleaned && a.Producer() == b.Producer() && a.BaseSequence() == b.BaseSequence())
}

// receive handles the source's answer.
func (p *partition) receive(r *kmsg.FetchResponseTopicPartition) error {
	if r.DivergingEpoch.Epoch >= 0 {
		return differs("the source has replaced the records from offset %d on, which the copy has", r.DivergingEpoch.EndOffset)
	}
	batches, err := batchesOf(r)
	if err != nil {
		return err
	}
	if p.heard, p.end = true, r.HighWatermark; p.anchor != nil {
		return p.confirm(batches)
	}
	if p.jump > 0 && len(batches) == 0 && p.end > p.jump {
		return nil
	}
	if len(batches) > 0 || p.jump > 0 {
		if err := p.store(batches); err != nil {
			return err
		}
	}
	p.start, p.matches, p.problem, p.shortSince = r.LogStartOffset, true, nil, time.Time{}
	return nil
}

// confirm compares the copy's last batch with the source's. The next fetch goes on from there.
func (p *partition) confirm(batches []record.Batch) error {
	if len(batches) == 0 {
		return nil
	}
	if b := batches[0]; b.BaseOffset() < p.next && !b.IsGap() {
		if !sameOrigin(p.anchor, b, true) {
			return differs("the source has other records than the copy at offset %d: it was truncated", p.next-1)
		}
		p.lastEpoch = b.LeaderEpoch()
	}
	p.anchor, p.heard = nil, false
	return nil
}

func (p *partition) store(batches []record.Batch) error {
	at, gaps, lastEpoch := max(p.next, p.jump), false, int32(-1)
	first := at
	for _, b := range batches {
		gaps, first = gaps || b.BaseOffset() > at || b.Count() <= b.LastOffsetDelta(), min(first, b.BaseOffset())
		at, lastEpoch, p.unmarked = b.LastOffset()+1, b.LeaderEpoch(), p.unmarked+len(b)
	}
	behind := p.env.now() - max(p.caughtUp, p.topic.CaughtUp)
	switch {
	case first < p.next:
		return differs("the source has other records than the copy at offset %d: it was truncated", first)
	case gaps && p.next > 0 && p.topic.TombstoneMs >= 0 && behind > p.topic.TombstoneMs && !p.topic.SkipGap:
		return differs("the copy was behind for longer than delete.retention.ms, so compaction may have removed deletions after offset %d", p.next)
	case first > p.next && (p.next > 0 || len(batches) == 0):
		batches = slices.Insert(batches, 0, record.SkipBatch(first-1))
	}
	if p.next == 0 {
		p.caughtUp = p.env.now() // it has no record whose deletion it could have missed
	}
	if err := p.Import(p.epoch, p.next, batches); err != nil {
		return fmt.Errorf("cannot write: %w", err)
	}
	if p.next, p.jump, p.lastEpoch = at, 0, lastEpoch; p.unmarked >= fetchBytes {
		p.guard, p.mark, p.unmarked = p.mark, at, 0
	}
	return nil
}

// relocate handles a source whose range may not include the end of the copy.
func (p *partition) relocate(start, end int64) error {
	switch now := p.env.Runtime.Now(); {
	case end < p.next:
		// A leader that is cut off may be behind for a while.
		err := fmt.Errorf("the source ends at offset %d, but the copy at %d: it was truncated", end, p.next)
		if p.shortSince = cmp.Or(p.shortSince, now); now.Sub(p.shortSince) > 3*p.env.interval {
			return errDiffers{err}
		}
		return err
	case start > p.next && p.mayPass(start):
		p.jump, p.start, p.keepsRows = start, start, true
		p.caughtUp = p.env.now() // the rows whose deletion it could have missed will go
	case start > p.next && (p.next > 0 || p.TopicPartition.Partition < p.topic.Begun) && !p.topic.SkipGap:
		return differs("the source has deleted the %d offsets from %d on %s", start-p.next, p.next, gapPhrase)
	case start > p.next:
		p.jump, p.start, p.keepsRows = start, start, false
	case start < p.next || p.anchor == nil:
		p.lastEpoch = -1
		return errors.New("the source's leader is not ready")
	}
	p.anchor, p.heard, p.lastEpoch = nil, false, -1
	return nil
}
