package streams

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/service/follow"
)

// A task puts a snapshot first only as far as it has been written. It cannot tell from its own partition whether more rows follow:
// the partition may have none yet, and the last row goes to only one. So an application that has yet to read a table looks at the last
// record of each partition, and joins its group only once the snapshot is over.

const (
	// snapshotSilence is how long a snapshot without an end must have had no row to count as over.
	snapshotSilence = 30 * time.Second
	// snapshotPause is the time between two looks.
	snapshotPause = 500 * time.Millisecond
)

// awaitSnapshots waits for the snapshots of the tables that streams look up.
func (s *session) awaitSnapshots(ctx context.Context) error {
	began := time.Now()
	for _, n := range s.topology.nodes {
		if !s.topology.awaitsSnapshot(n) {
			continue
		}
		for _, topic := range s.layout.Load().topicsOf(n, s.config) {
			w := &snapshotWatch{instance: s.instance, source: n, topic: topic, tails: map[int32]*snapshotTail{}, grewAt: began}
			if err := w.await(ctx); err != nil {
				return fmt.Errorf("streams: look for a snapshot in topic %s: %w", topic, err)
			}
		}
	}
	return nil
}

// snapshotWatch follows the end of one topic of change events.
type snapshotWatch struct {
	*instance
	source *node
	topic  string
	tails  map[int32]*snapshotTail
	grewAt time.Time // limits the wait if there is no row, or if the producer's clock is fast
}

// snapshotTail is the last record of a partition before an offset.
type snapshotTail struct {
	end       int64
	at        time.Time // zero if there is no record
	continues bool      // it is a row of a snapshot, and not the last
}

func (w *snapshotWatch) await(ctx context.Context) error {
	pauses := backoff.New(snapshotPause, snapshotPause)
	for waited := false; ; waited = true {
		isOver, err := w.isOver(ctx)
		if err != nil || isOver && !waited {
			return err
		}
		const message = "a join waits for the end of a snapshot"
		if !isOver && w.warnings.IsDue(message) {
			w.logger.Info(message, "topic", w.topic)
		}
		// After the end, the pause is for the rows that are still on their way to other partitions.
		if err := pauses.Wait(ctx); err != nil || isOver {
			return err
		}
	}
}

func (w *snapshotWatch) isOver(ctx context.Context) (bool, error) {
	commits, err := w.brokers.AllCommits(ctx)
	if err != nil {
		return false, err
	}
	hasRun := false
	for _, commit := range commits.Sorted() {
		if commit.Topic != w.topic && !w.source.global { // a global table has no commits of its own
			continue
		}
		if commit.At > 0 { // the table is in use, and a later snapshot only replaces its rows
			return true, nil
		}
		hasRun = hasRun || commit.At == 0
	}
	isComplete, err := w.readTails(ctx)
	if err != nil {
		return false, err
	}
	var latest time.Time
	for _, tail := range w.tails {
		if !tail.at.IsZero() && !tail.continues {
			return true, nil
		}
		if tail.at.After(latest) {
			latest = tail.at
		}
	}
	if latest.IsZero() {
		return isComplete && (hasRun || time.Since(w.grewAt) >= snapshotSilence), nil
	}
	return isComplete && max(time.Since(latest), time.Since(w.grewAt)) >= snapshotSilence, nil
}

// readTails updates the tails. They are not complete while a leader does not answer, or an open transaction hides records.
func (w *snapshotWatch) readTails(ctx context.Context) (isComplete bool, err error) {
	state, err := w.brokers.Describe(ctx, follow.Cursor{Topic: w.topic, Fixed: true})
	if err != nil {
		return false, err
	}
	var inputs []partition
	for n := range w.layout.Load().partitions[w.topic] {
		inputs = append(inputs, partition{Topic: w.topic, Number: n})
	}
	ends, highWatermarks := w.listBothEnds(ctx, inputs)
	isComplete = len(ends) == len(inputs) && len(highWatermarks) == len(inputs)
	for p, end := range ends {
		isComplete = isComplete && highWatermarks[p] <= end
		if known := w.tails[p.Number]; known != nil && known.end == end {
			continue
		}
		last, err := w.lastRecord(ctx, p, state.Logs[p.Number].Start, end)
		if err != nil {
			return false, err
		}
		tail := &snapshotTail{end: end}
		if last != nil {
			if tail.continues, err = w.source.continuesSnapshot(ctx, last.Value); err != nil {
				return false, err
			}
			tail.at, w.grewAt = last.Timestamp, time.Now()
		}
		w.tails[p.Number] = tail
	}
	return isComplete, nil
}

// lastRecord returns the last record in the offsets [start, end), or nil. Markers and aborted records can follow it.
func (in *instance) lastRecord(ctx context.Context, p partition, start, end int64) (last *kgo.Record, err error) {
	var reading sync.WaitGroup
	defer reading.Wait()
	for span := int64(16); last == nil && err == nil && start < end; span *= 16 {
		from := max(start, end-span)
		reader := in.brokers.ReadRange(&reading, p, from, end, nil)
		for isOpen := true; isOpen && ctx.Err() == nil; {
			var batch []*kgo.Record
			if batch, isOpen = reader.Next(ctx.Done()); len(batch) > 0 {
				last = batch[len(batch)-1]
			}
		}
		reader.Close()
		end, err = from, cmp.Or(ctx.Err(), reader.Err())
	}
	return last, err
}
