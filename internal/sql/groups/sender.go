package groups

import (
	"encoding/binary"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// SenderConfig is what a Sender needs of its task.
type SenderConfig struct {
	Limits
	Partitions int
	// SendsRows turns combining off, so that each row is judged and can be named by itself.
	SendsRows bool
	// Heartbeat is how long a partition may lack the sender's time while no window depends on it. With 0, that has no limit.
	Heartbeat time.Duration
	Progress  func() Progress
	// Send must not keep the block.
	Send func(partition int, block []byte, ms int64) error
}

// Sender combines the rows of one task. It is not safe for concurrent use.
type Sender struct {
	SenderConfig
	// Buffer must be set before the first row.
	Buffer Buffer
	group  *continuous.Group

	batch  *batch // nil while it is empty
	blocks [][]byte
	bytes  int // of both

	// All partitions have heard of this time.
	told   int64
	toldAt time.Time

	sliceStart, sliceEnd int64 // of the last row
	key, block, encoded  []byte
	inputs               []value.Value
	alone                []expr.State
}

// NewSender returns a sender without rows.
func NewSender(g *continuous.Group, c SenderConfig) *Sender {
	return &Sender{SenderConfig: c, group: g, blocks: make([][]byte, c.Partitions), told: -1, alone: make([]expr.State, len(g.Aggregates))}
}

// Add takes the row of env, and its time. After an error, the sender is as it was.
func (s *Sender) Add(env *expr.Env, ms int64, from *Place) (err error) {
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
	if s.SendsRows {
		return s.addAlone(ms, from)
	}
	if s.batch == nil {
		s.batch = batches.Get().(*batch)
	}
	e, states, grown := s.batch.find(s.key, len(g.Aggregates))
	more, err := g.Add(states, s.inputs)
	e.rows, e.latest, e.from, e.bytes = e.rows+1, max(e.latest, ms), *from, e.bytes+more
	isFull := s.hold(ms, grown+more) || len(s.batch.entries) >= s.Entries || e.bytes > maxEntryBytes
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
	return s.Buffer.Hold(ms, bytes) && s.bytes > leastBatchBytes
}

func (s *Sender) addAlone(ms int64, from *Place) error {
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
	partition := int(kafka.PartitionOf(s.key, s.Partitions))
	if len(s.blocks[partition]) >= s.BlockBytes {
		if err := s.send(partition, 0, s.Progress()); err != nil {
			return 0, err
		}
	}
	s.encoded = appendStates(s.encoded[:0], states)
	b, before := s.blocks[partition], len(s.blocks[partition])
	b = binary.AppendVarint(binary.AppendVarint(appendText(b, e.key), e.latest), e.rows)
	s.blocks[partition] = appendText(appendPlace(b, &e.from), s.encoded)
	return len(s.blocks[partition]) - before, nil
}

func (s *Sender) send(partition int, flags int64, at Progress) error {
	if s.SendsRows {
		flags |= hasRows
	}
	b := binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(s.block[:0], flags), int64(s.group.Layout.Number)), at.Time)
	s.block = append(appendPlace(b, &at.Leader), s.blocks[partition]...)
	s.blocks[partition] = s.blocks[partition][:0]
	return s.Send(partition, s.block, max(at.Time, 0))
}

// Flush sends all rows, and the time. A partition without rows gets an empty block if a window there may depend on that.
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
	at := s.Progress()
	tellsAll := s.isNews(at.Time)
	for partition, block := range s.blocks {
		if len(block) == 0 && !tellsAll {
			s.blocks[partition] = nil
		} else if err := s.send(partition, isLast, at); err != nil {
			return err
		}
	}
	if tellsAll {
		s.told, s.toldAt = at.Time, time.Now()
	}
	s.bytes = 0
	s.Buffer.Release()
	return nil
}

// isNews is true now and then even if no window closes, because a partition that hears nothing takes its input for idle.
func (s *Sender) isNews(ms int64) bool {
	w, lateness := s.group.Window, s.group.Lateness.Milliseconds()
	if w == nil || ms <= s.told {
		return false
	}
	closesWindow := s.told < 0 || w.SliceEnd(s.told-lateness) <= ms-lateness
	return closesWindow || s.Heartbeat > 0 && time.Since(s.toldAt) >= s.Heartbeat
}
