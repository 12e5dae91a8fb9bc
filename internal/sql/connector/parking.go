package connector

// This file connects lookups.Parking to the library's join. Its processor gets both the joined records and the table's changes.

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/lookups"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
)

// withChanges adds the changes of a table to some pairs, as pairs without a left row.
func withChanges(pairs *streams.Stream[[]byte, pair], changes *stream, name string) *streams.Stream[[]byte, pair] {
	rights := streams.MapValues(changes, func(r row) pair { return pair{right: r} }, streams.WithName(name+"-change"))
	return pairs.Merge(rights, streams.WithName(name+"-merge"))
}

// parkingLookup returns the segment of a lookup without an event time. With AS OF PROCTIME(), it has the same stores, but parks nothing.
// So a replacement can add or remove that.
func (q *query) parkingLookup(records, rows *stream, i int) *segment {
	l, name := q.Lookups[i], continuous.LookupStep(i)
	table := q.table(rows, i)
	pairs := streams.LeftJoinStreamTable(records, table, pairOf, streams.WithName(name+"-join"), streams.WithTableFirst())
	raw := q.bytesOf(name)
	log, index := streams.NewKVStore(name+"-parked", raw, raw), streams.NewKVStore(name+"-index", raw, raw).WithoutChangelog()
	in := withChanges(pairs, table.ToStream(streams.WithName(name+"-changes")), name)
	s := newSegment(q, in, name+"-match", func(s *segment, f *flow) (_ func(pairRecord) error, err error) {
		p := &parker{flow: f, lookup: l, progress: &q.tables[i], setQueue: f.task.Queue()}
		if p.match, err = q.matchLookup(s, f, i); err != nil {
			return nil, err
		}
		return p.take, p.start(log.Open(f.c.ProcessorContext), index.Open(f.c.ProcessorContext))
	}, streams.WithStores(log, index))
	s.operator.Parks = true
	return s
}

// parker is such a lookup in one task.
type parker struct {
	*flow
	lookup   *continuous.Lookup
	progress *tableProgress
	match    func(pairRecord) error
	parking  *lookups.Parking
	buffer   streamhook.Buffer
	setQueue func(done, queued int64)
	shown    int64 // the parked records that the status knows of
	data     []byte
}

func (p *parker) start(log, index blocks.Store) (err error) {
	now := func() int64 { return p.query.now().UnixMilli() }
	p.parking, err = lookups.NewParking(lookups.ParkingConfig{Limits: p.limits, Log: log, Index: index, Now: now, Release: p.release})
	if err != nil {
		return err
	}
	setReleasing := p.task.Mark(streamcommit.ReleasingName)
	p.buffer = p.task.Buffer(func() error {
		p.parking.Flush()
		p.setQueue(p.parking.Queue())
		setReleasing(p.parking.Releasing())
		return nil
	})
	p.task.Hold(p.parking.Earliest)
	p.task.OnTurn(p.work)
	p.c.onClose = chain(p.c.onClose, func() { p.show(0) })
	return nil
}

func (p *parker) show(waiting int64) {
	p.progress.parked.Add(waiting - p.shown)
	p.shown = waiting
}

func (p *parker) work(isOver func() bool) error {
	wait := p.missWait.Milliseconds()
	err := p.parking.Work(p.progress.completeAt.Load()-wait, isOver)
	if oldest := p.parking.Oldest(); oldest != blocks.Never {
		p.progress.ask(oldest + wait)
	}
	p.show(p.parking.Waiting())
	return err
}

func (p *parker) take(r pairRecord) error {
	switch {
	case r.Value.left == nil:
		return p.takeChange(r.Key, r.Value.right)
	case r.Value.right != nil && !p.parking.IsReleasing(r.Key):
		return p.match(r)
	case r.Value.right == nil && (!p.lookup.Parks || bytes.Equal(r.Key, nullKey)):
		return p.match(r)
	}
	p.data = binary.AppendVarint(binary.AppendVarint(p.data[:0], r.Timestamp.UnixMilli()), int64(len(r.Headers)))
	for _, h := range r.Headers {
		p.data = value.Append(blocks.AppendText(p.data, h.Key), bytesValue(h.Value))
	}
	p.data = value.AppendAll(p.data, r.Value.left)
	p.parking.Park(r.Key, r.Timestamp.UnixMilli(), p.data)
	p.buffer.Hold(streamhook.NoResult, 0)
	return nil
}

func (p *parker) takeChange(key []byte, r row) error {
	switch {
	case p.parking.Waiting() == 0:
		return nil
	case r == nil:
		return p.parking.SetRow(key, nil)
	}
	return p.parking.SetRow(key, value.AppendAll(nil, r))
}

// release blames a failure on the parked record, and not on the one that the task is processing.
func (p *parker) release(data, right []byte) (err error) {
	in := blocks.Reader{Rest: data}
	r := pairRecord{Timestamp: time.UnixMilli(in.Number())}
	for n := in.Number(); n > 0 && !in.HasFailed; n-- {
		r.Headers = append(r.Headers, streams.Header{Key: string(in.Text()), Value: valueBytes(in.Value())})
	}
	if r.Value.left, err = decodeRow(in.Rest); err == nil && right != nil {
		r.Value.right, err = decodeRow(right)
	}
	if err != nil {
		return err
	}
	p.buffer.Hold(streamhook.NoResult, 0)
	if err := p.match(r); err != nil {
		p.task.Fail(&rowError{err, r.Value.left, 1, r.Timestamp})
	}
	return nil
}
