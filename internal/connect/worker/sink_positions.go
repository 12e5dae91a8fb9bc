package worker

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker/tablesink"
	"github.com/gregorhq/gregor/internal/service/follow"
)

// sinkPositions keeps track of how far a sink has got. Most sinks leave that to their consumer group. A host.TableSink stores
// it with its rows; see tablesink.Run. The caller holds sinkRun.putting, except during Begin and End.
type sinkPositions interface {
	// Join opens the task's reader.
	Join(reading follow.Options) (*follow.Follower, error)
	// Begin precedes the first poll, and stop follows the last one.
	Begin() (stop func())
	// End commits for the last time. It returns the task's error, given the one that has ended its loop.
	End(ctx context.Context, cause error) error

	// Revoke commits before the task gives up partitions. Unassign is for those that it has already lost.
	Revoke(ctx context.Context, partitions map[string][]int32)
	Unassign(partitions map[string][]int32)

	// Admit returns the part of a batch that the sink may get. Settle then moves the positions, if the sink has accepted it.
	Admit(batch []kgo.FetchTopicPartition) ([]kgo.FetchTopicPartition, error)
	Settle(batch []kgo.FetchTopicPartition, accepted bool)
	// Screen takes an admitted batch once it is converted, and checks the copies; see package copycheck. If it stops only some topics,
	// hasStopped is not nil.
	Screen(ctx context.Context, fetched []kgo.FetchTopicPartition, batch []*connect.Record) (hasStopped func(topic string) bool, _ error)
	// Tend commits what is due. The task calls it after each batch, and at the time that Due returns.
	Tend(ctx context.Context) error
	Due() time.Time

	topicPositions
}

// topicPositions lets one topic of a sink stop or lose records while the others go on.
type topicPositions interface {
	// Notice returns the events that are left to the task, and an error that ends the task after them.
	Notice(events []follow.Event) ([]follow.Event, error)
	// Excuse returns nil if the task goes on, although unread records were deleted with their topics.
	Excuse(loss error, gone map[string]bool) error
	// FollowsHole implements host.Host.FollowsHole.
	FollowsHole(topic string, partition int32, offset int64) bool

	// NoteBad reports whether a record that the task may not skip stops only its topic. BadRecord then returns it, until Settle.
	NoteBad(record *kgo.Record, cause error) bool
	BadRecord(topic string) *kgo.Record
	CountAfterBadRecords(records []*kgo.Record) int
	NoteSkipped(topic string)
}

// sharedFate implements topicPositions for a task whose topics fail together.
type sharedFate struct{}

func (sharedFate) Notice(events []follow.Event) ([]follow.Event, error) { return events, nil }
func (sharedFate) Excuse(loss error, _ map[string]bool) error           { return loss }
func (sharedFate) FollowsHole(string, int32, int64) bool                { return false }
func (sharedFate) NoteBad(*kgo.Record, error) bool                      { return false }
func (sharedFate) BadRecord(string) *kgo.Record                         { return nil }
func (sharedFate) CountAfterBadRecords([]*kgo.Record) int               { return 0 }
func (sharedFate) NoteSkipped(string)                                   {}

// groupPositions implements sinkPositions with the offsets of the connector's consumer group.
type groupPositions struct {
	sharedFate
	run       *sinkRun
	commitDue time.Time
	failure   error // of assign
}

func (g *groupPositions) Join(reading follow.Options) (*follow.Follower, error) {
	if g.run.copies.sink != nil {
		reading.Assigned = g.assign
	}
	return follow.Open(reading)
}

// assign implements follow.Options.Assigned. After an error, the task reads none of the new partitions, and restarts.
func (g *groupPositions) assign(ctx context.Context, _ *kgo.Client, offsets follow.Offsets) error {
	s := g.run
	s.putting.Lock()
	defer s.putting.Unlock()
	limited, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	if err := s.copies.assign(limited, offsets); ctx.Err() != nil { // the client assigns these partitions again
		return ctx.Err()
	} else if err != nil {
		g.failure = &kafkaError{err}
		clear(offsets)
	}
	return nil
}

func (g *groupPositions) Begin() (stop func()) {
	g.commitDue = time.Now().Add(g.run.options.CommitInterval)
	return func() {}
}

func (g *groupPositions) End(ctx context.Context, cause error) error {
	g.run.putting.Lock()
	defer g.run.putting.Unlock()
	return cmp.Or(cause, g.run.commit(ctx))
}

func (g *groupPositions) Revoke(ctx context.Context, _ map[string][]int32) {
	if err := g.run.commit(ctx); err != nil {
		g.run.logger.Warn("cannot commit the offsets of revoked partitions, so another task will write some records again",
			"error", err)
	}
}

func (g *groupPositions) Unassign(partitions map[string][]int32) {
	if len(partitions) > 0 {
		g.run.logger.Warn("lost the partitions in the group, so some records may be written again")
	}
}

func (g *groupPositions) Admit(batch []kgo.FetchTopicPartition) ([]kgo.FetchTopicPartition, error) {
	return batch, nil
}

func (g *groupPositions) Screen(ctx context.Context, fetched []kgo.FetchTopicPartition, batch []*connect.Record) (
	func(string) bool, error,
) {
	return nil, g.run.copies.screen(ctx, fetched, batch)
}

func (g *groupPositions) Settle(batch []kgo.FetchTopicPartition, accepted bool) {
	s := g.run
	s.mu.Lock()
	defer s.mu.Unlock()
	if !accepted {
		if _, ok := s.sink.(connect.Keeper); ok {
			// Commit nothing more. The sink may have written some of these records to the same file as earlier records.
			// Committing the earlier records would make the next task start in the middle of that file, and write files
			// with different boundaries instead of writing the same file again.
			clear(s.last)
		}
		return
	}
	for _, p := range batch {
		r := p.Records[len(p.Records)-1]
		if s.last[r.Topic] == nil {
			s.last[r.Topic] = map[int32]*kgo.Record{}
		}
		s.last[r.Topic][r.Partition] = r
		s.copies.advance(r.Topic, r.Partition, r.Offset+1)
	}
}

func (g *groupPositions) Tend(ctx context.Context) error {
	s := g.run
	if g.failure != nil {
		return g.failure
	}
	if err := s.copies.survey(ctx); err != nil && ctx.Err() == nil {
		return err
	}
	keeper, _ := s.sink.(connect.Keeper)
	commits := time.Now().After(g.commitDue) || keeper != nil && keeper.Full()
	if commits {
		if err := s.commit(s.writing); err != nil && ctx.Err() == nil { // a stopping task commits once more
			s.logger.Warn("cannot commit offsets", "error", err)
		}
		g.commitDue = time.Now().Add(s.options.CommitInterval)
	}
	s.mu.Lock()
	err := s.flushError
	s.mu.Unlock()
	if err == nil && commits {
		s.trouble.recovered()
	}
	return err
}

func (g *groupPositions) Due() time.Time { return g.commitDue }

// tableTask returns what the positions of a host.TableSink need from their task.
func (s *sinkRun) tableTask() tablesink.Task {
	if s.labels == nil {
		s.labels = map[string]host.TableLabel{}
	}
	return tablesink.Task{
		Connector:      s.id.Connector,
		Number:         s.id.Task,
		Config:         s.config,
		Logger:         s.logger,
		CommitInterval: s.options.CommitInterval,
		IsTolerant:     s.tolerance.tolerant,
		LossOption:     lossOption.Name,
		Writing:        s.writing,
		Putting:        &s.putting,
		Labels:         s.labels,
		Lose:           func(e follow.Event) error { return s.lose(e, "set "+lossOption.Name+"=continue") },
		Committed:      s.activity.committed,
		Recovered:      s.trouble.recovered,
		Workers:        func() ([]string, error) { return s.askNames(askWorkers, "") },
		Show: func(tables []host.TableStatus) {
			_, _ = s.ask(question{Kind: askTables, Tables: tables}) // fails only if the worker is gone
		},
	}
}
