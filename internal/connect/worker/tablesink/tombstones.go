package tablesink

// A table of upserts stops if it would lack rows or deletions; see package copycheck. Its position has the marks of its partitions.
// An idle table makes no commit, so the group's label has its time.

import (
	"bytes"
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker/copycheck"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/follow"
)

// watchTable begins to check a table that has just been opened.
func (r *Run) watchTable(t *openTable, logs []follow.Log) {
	if !t.state.Upserts {
		return
	}
	for i, mark := range t.position.Partitions {
		r.watch.Add(t.position.Topic, int32(i), mark.Next, logs[i].End, copycheck.Mark{WholeAt: t.position.WholeAt, WholeTo: mark.WholeTo})
	}
}

// takeMarks copies the marks from the watch to a table's position.
func (r *Run) takeMarks(t *openTable) {
	p, wholeAt := &t.position, int64(math.MaxInt64)
	for i := range p.Partitions {
		mark, isWatched := r.watch.Mark(p.Topic, int32(i))
		if !isWatched {
			return
		}
		t.hasMoved = t.hasMoved || mark.WholeTo > p.Partitions[i].WholeTo
		p.Partitions[i].WholeTo, wholeAt = mark.WholeTo, min(wholeAt, mark.WholeAt)
	}
	p.WholeAt = wholeAt
	if !t.hasMoved && r.watch.IsWorthStoring(p.Topic, t.stored.WholeAt, wholeAt) {
		t.stored.WholeAt, t.isCopied = wholeAt, false
	}
}

// survey does the periodic work of the watch.
func (r *Run) survey() error {
	if !r.watch.IsDue() {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.task.Writing, brokerTimeout)
	defer cancel()
	missed, err := r.watch.Survey(ctx, r.brokers())
	if err != nil {
		return &RestartError{err}
	}
	for _, t := range r.open {
		r.takeMarks(t)
	}
	for _, p := range missed {
		if t := r.open[p.Topic]; t != nil {
			r.commitAndStop(p.Topic, r.passHole(t))
		}
	}
	return nil
}

// checkHoles looks for offsets that are missing before and between fetched records.
func (r *Run) checkHoles(t *openTable, p kgo.FetchTopicPartition) error {
	if r.watch.Check(p) {
		if err := r.passHole(t); err != nil {
			return err
		}
	}
	if r.watch.IsCompacted(p.Topic) {
		t.noteThinning(p)
	}
	return nil
}

// abortKey is the key of the marker that aborts a transaction.
var abortKey = []byte{0, 0, 0, 0}

// noteThinning notes whether compaction has removed records before or between the fetched ones.
func (t *openTable) noteThinning(p kgo.FetchTopicPartition) {
	mark := &t.position.Partitions[p.Partition]
	next := mark.Next
	for _, record := range p.Records {
		endsAbortedRecords := record.Attrs.IsControl() && bytes.Equal(record.Key, abortKey)
		if record.Offset > next && !endsAbortedRecords {
			mark.ThinnedTo = p.LastStableOffset
		}
		next = record.Offset + 1
	}
}

// FollowsHole implements host.Host.FollowsHole.
func (r *Run) FollowsHole(topic string, partition int32, offset int64) bool {
	return offset < r.open[topic].position.Partitions[partition].ThinnedTo
}

// passHole returns an error, unless the user has accepted that a table may have missed tombstones.
func (r *Run) passHole(t *openTable) error {
	stop := &host.TableStop{
		Reason: copycheck.MissedTombstones(t.position.Topic),
		Event:  fmt.Sprint("behind since ", t.position.WholeAt),
		Risk:   "it may keep the rows of deleted keys",
	}
	t.hasMoved = true // the next task must find the same time, or the token would not fit
	if err := stop.Check(r.task.Config, t.state); err != nil {
		return err
	}
	r.watch.Accept(t.position.Topic)
	r.takeMarks(t)
	return nil
}

// Screen stops the new tables of upserts that would lack rows. hasStopped is nil unless it has stopped one.
func (r *Run) Screen(ctx context.Context, _ []kgo.FetchTopicPartition, batch []*connect.Record) (hasStopped func(string) bool, _ error) {
	for topic, record := range copycheck.Samples(batch) {
		if t := r.open[topic]; t != nil && t.lostStarts != nil && record.Value != nil {
			r.stop(topic, r.checkStart(ctx, t, record))
			t.lostStarts = nil
			if r.open[topic] == nil {
				hasStopped = func(topic string) bool { return r.open[topic] == nil }
			}
		}
	}
	return hasStopped, r.failure()
}

// checkStart takes the first record for a table whose topic has lost its start.
func (r *Run) checkStart(ctx context.Context, t *openTable, first *connect.Record) error {
	p, table := &t.position, copycheck.TableOf(first)
	if isKeyed, err := r.writer.DeletesByKey(ctx, first); err != nil || !isKeyed || table == "" {
		return err
	}
	isWhole, err := copycheck.HasAllRows(ctx, r.brokers(), kafka.TopicID(t.id), t.lostStarts)
	if err != nil {
		return &RestartError{err}
	}
	if isWhole { // the table lacks none of these records
		p.Gaps, p.Missing, t.stored.Gaps, t.stored.Missing = nil, 0, nil, 0
		r.shown.Store(p.Topic, t.stored)
		return nil
	}
	stopped := r.startStop(t.state.Name, p.Topic)
	if stopped == nil {
		return nil
	}
	return fmt.Errorf("table %s has stopped, because %s. To copy the table again, %s; to continue without these rows, set %s",
		t.state.Name, copycheck.LostStart(p.Topic), copycheck.SnapshotRemedy(r.task.Connector, p.Topic, table), stopped.Acceptance())
}
