package groups

import (
	"encoding/binary"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Sender combines the rows of one task. It is not safe for concurrent use.
type Sender struct {
	// Buffer must be set before the first row.
	Buffer blocks.Buffer

	group     *continuous.Group
	outbox    blocks.Outbox
	batch     *batch // nil while it is empty
	bytes     int    // of both
	sendsRows bool

	sliceStart, sliceEnd int64 // of the last row
	key, encoded         []byte
	inputs               []value.Value
	alone                []expr.State
}

// NewSender returns a sender without rows. sendsRows turns combining off, so that each row is judged and can be named by itself.
func NewSender(g *continuous.Group, route blocks.Route, sendsRows bool) *Sender {
	s := &Sender{group: g, outbox: blocks.NewOutbox(route), sendsRows: sendsRows, alone: make([]expr.State, len(g.Aggregates))}
	s.outbox.Layout, s.outbox.Window, s.outbox.Lateness = int64(g.Layout.Number), continuous.ClockOf(g.Window, g.TTL), g.Lateness
	if sendsRows {
		s.outbox.Flags = blocks.HasRows
	}
	return s
}

// Add takes the row of env, and its time. After an error, the sender is as it was.
func (s *Sender) Add(env *expr.Env, ms int64, from *blocks.Place) (err error) {
	g := s.group
	if s.key = s.key[:0]; g.Window != nil {
		s.key = appendTime(s.key, s.sliceOf(ms))
	}
	if s.key, err = g.AppendKey(s.key, env); err != nil {
		return err
	}
	if s.inputs, err = g.Grouping.Inputs(s.inputs[:0], env); err != nil {
		return err
	}
	if s.sendsRows {
		return s.addAlone(ms, from)
	}
	if s.batch == nil {
		s.batch = batches.Get().(*batch)
	}
	e, states, grown := s.batch.find(s.key, len(g.Aggregates))
	more, err := g.Add(states, s.inputs)
	e.rows, e.latest, e.from, e.bytes = e.rows+1, max(e.latest, ms), *from, e.bytes+more
	isFull := s.hold(ms, grown+more) || len(s.batch.entries) >= s.outbox.Entries || e.bytes > maxEntryBytes
	if err != nil || !isFull {
		return err
	}
	return s.Flush()
}

func (s *Sender) sliceOf(ms int64) int64 {
	if ms >= s.sliceStart && ms < s.sliceEnd {
		return s.sliceEnd
	}
	w := s.group.Window
	start, end := w.SliceStart(ms), w.SliceEnd(ms)
	if isWhole := w.SliceEnd(start) == end && w.SliceEnd(end-1) == end; isWhole { // clocks that change by half an hour can cut it
		s.sliceStart, s.sliceEnd = start, end
	}
	return end
}

func (s *Sender) hold(ms int64, bytes int) (isFull bool) {
	s.bytes += bytes
	return s.Buffer.Hold(ms, bytes) && s.bytes > blocks.LeastBatchBytes
}

func (s *Sender) addAlone(ms int64, from *blocks.Place) error {
	clear(s.alone)
	if _, err := s.group.Add(s.alone, s.inputs); err != nil {
		return err
	}
	size, err := s.pack(&entry{key: string(s.key), rows: 1, latest: ms, from: *from}, s.alone)
	if err == nil && s.hold(ms, size) {
		return s.Flush()
	}
	return err
}

// pack adds a partial result to the block of its partition, and returns its size.
func (s *Sender) pack(e *entry, states []expr.State) (size int, err error) {
	group := e.key
	if s.group.Window != nil {
		group = group[timeSize:]
	}
	s.key = append(s.key[:0], group...)
	entries, err := s.outbox.For(s.key, s.outbox.BlockBytes)
	if err != nil {
		return 0, err
	}
	s.encoded = appendStates(s.encoded[:0], states)
	b, before := *entries, len(*entries)
	b = binary.AppendVarint(binary.AppendVarint(blocks.AppendText(b, e.key), e.latest), e.rows)
	*entries = blocks.AppendText(blocks.AppendPlace(b, &e.from), s.encoded)
	return len(*entries) - before, nil
}

// Flush sends all rows, and the time.
func (s *Sender) Flush() error {
	if b := s.batch; b != nil {
		s.batch = nil
		defer b.recycle()
		for i := range b.entries {
			if _, err := s.pack(&b.entries[i], b.statesOf(int32(i), len(s.group.Aggregates))); err != nil {
				return err
			}
		}
	}
	if err := s.outbox.SendAll(); err != nil {
		return err
	}
	s.bytes = 0
	s.Buffer.Release()
	return nil
}
