// Package tablesink keeps the positions of a task whose sink is a host.TableSink. It owns the task's open and stopped tables, and
// decides where each one continues, when it commits, and when it stops. The worker polls and converts the records, and passes
// them through a Run.
//
// A host.TableSink stores its position with its rows, so the table says where a task starts, and the group only follows. The
// task keeps one rule: what the sink holds of a topic is exactly the records between the stored position and openTable.position.
// Whenever that is in doubt, as after an error in the middle of a batch, the task drops the topic (stops.go).
//
// Whether a position still fits its topic is decided in one place, when a table is opened (open.go). So after an event
// such as a log that was cut back, or another writer, the task commits what it can, and restarts. That takes longer than a
// heartbeat, so a task that has a successor learns of it, and does not come back.
package tablesink

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker/copycheck"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
)

const (
	// tendInterval is how often a task calls host.TableSink.Tend.
	tendInterval = time.Second
	// parallelTables is how many tables a task opens or commits at a time. Each takes several round trips.
	parallelTables = 8
	// brokerTimeout limits a request to the brokers.
	brokerTimeout = 15 * time.Second
)

// The options of a table sink that the worker has to know.
const (
	CatalogOption = "iceberg.catalog.uri" // empty for tables in a directory
	UpsertOption  = "iceberg.tables.upsert-mode-enabled"
)

// Parts of messages that the worker's refusals have too.
const (
	TableWins  = "each table has its own position; to read the topics again, name new tables in iceberg.tables"
	UseCatalog = "set " + CatalogOption + " and iceberg.catalog.warehouse for a REST catalog"
)

// Task is what a Run needs from the task that it is a part of.
type Task struct {
	Connector      string
	Number         int
	Config         connect.Config
	Logger         *slog.Logger
	CommitInterval time.Duration
	IsTolerant     bool   // the task skips bad records
	LossOption     string // the option that is "continue" if the task may pass deleted records

	Writing context.Context            // outlasts the task's context, so that a stop lets the running call finish
	Putting sync.Locker                // guards the Run
	Labels  map[string]host.TableLabel // by topic: the tables that the task has seen; it gives the same map to its next Run

	Lose      func(follow.Event) error // returns an error unless the task may go on without vanished records
	Committed func(started time.Time)  // counts a commit; called concurrently
	Recovered func()                   // ends the task's outage
	Show      func([]host.TableStatus) // puts the tables into the task's status; see SplitMissingTopics
	Workers   func() ([]string, error) // names all workers
}

// RestartError is an error that may go away when the task restarts. Unlike a *connect.RetryError, it never repeats a batch.
type RestartError struct{ err error }

func (e *RestartError) Error() string { return e.err.Error() }
func (e *RestartError) Unwrap() error { return e.err }

// Run keeps the positions of a host.TableSink until its task ends or restarts. The caller holds Task.Putting during each call,
// except those of Begin, End and Close.
type Run struct {
	task      Task
	writer    host.TableSink
	reader    *follow.Follower
	began     time.Time
	commitDue time.Time

	opening     context.Context // ends when the task does
	stopOpening context.CancelFunc

	open     map[string]*openTable // by topic
	failures []error               // these end the task
	isInPut  bool                  // the sink has got a batch that is not finished
	skipped  map[string]int64      // by topic: the bad records of that batch
	bad      map[string]badRecord  // by topic: the first one, if the task may not skip it
	watch    copycheck.Watch
	trimDue  time.Time // see trimCache
	shown    sync.Map  // by topic: the stored host.TablePosition; read without the lock

	missing    atomic.Pointer[[]string] // see findMissingTopics
	missingDue time.Time

	stoppedMu sync.Mutex               // a change of stopped needs this lock too, so that the status needs only this one
	stopped   map[string]*stoppedTable // by topic
}

// openTable is a table whose topic is assigned to the task.
type openTable struct {
	state    host.TableState
	id       follow.ID
	assigned map[int32]bool

	position host.TablePosition // after the records that the sink has accepted
	stored   host.TablePosition // as of the last commit, or where the task has started
	hasMoved bool               // since then
	isUrgent bool               // the commit does not wait until it is due
	isCopied bool               // the group has the stored position

	lostStarts map[int32]int64 // where the partitions of a new table begin, if one has lost its start; see Screen
}

// New returns a Run without tables. The context is that of the task. The caller must call Close.
func New(ctx context.Context, task Task, writer host.TableSink) *Run {
	r := &Run{task: task, writer: writer, began: time.Now(), open: map[string]*openTable{}, skipped: map[string]int64{}}
	r.bad, r.stopped = map[string]badRecord{}, map[string]*stoppedTable{}
	if !task.IsTolerant {
		writer.StopAtRejections()
	}
	r.opening, r.stopOpening = context.WithCancel(ctx)
	return r
}

// Join opens the task's reader, which gets whole topics, and starts at the positions of their tables.
func (r *Run) Join(reading follow.Options) (_ *follow.Follower, err error) {
	balancer := wholeTopics{kgo.CooperativeStickyBalancer(), r.task.Config, r.task.Number}
	reading.Client = append(reading.Client, kgo.Balancers(balancer))
	reading.Assigned = r.assign
	r.reader, err = follow.Open(reading)
	return r.reader, err
}

// Begin precedes the first poll. The caller calls stop after the last one.
func (r *Run) Begin() (stop func()) {
	r.commitDue = time.Now()
	return r.showTables()
}

// Due returns when Tend has to be called, even if no record arrives.
func (r *Run) Due() time.Time { return r.commitDue }

func (r *Run) brokers() *admin.Client { return admin.New(r.reader.Client(), brokerTimeout) }

// Admit checks that a batch continues the positions of its tables, and removes the records of those that have stopped.
func (r *Run) Admit(batch []kgo.FetchTopicPartition) ([]kgo.FetchTopicPartition, error) {
	if err := r.survey(); err != nil {
		return nil, err
	}
	hasStopped := func(p kgo.FetchTopicPartition) bool { return r.stopped[p.Topic] != nil }
	for _, p := range batch {
		if hasStopped(p) {
			continue
		}
		t := r.open[p.Topic]
		isOwn := t != nil && t.assigned[p.Partition] && !t.id.Differs(r.reader.ID(p.Topic))
		if !isOwn || p.Records[0].Offset < t.position.Partitions[p.Partition].Next {
			return nil, &RestartError{fmt.Errorf("topic %q has changed since its table was opened", p.Topic)}
		}
		r.commitAndStop(p.Topic, r.checkHoles(t, p))
	}
	return slices.DeleteFunc(batch, hasStopped), r.failure()
}

// Put implements connect.Sink. If only some tables fail, the batch counts as accepted for the others.
func (r *Run) Put(ctx context.Context, records []*connect.Record) error {
	r.isInPut = true
	err := r.writer.Put(ctx, records)
	if some, ok := errors.AsType[*host.TableError](err); ok {
		r.stopEach(some)
		if len(some.Rejected) == 0 {
			return nil
		}
		return some.Rejected
	}
	if retry, ok := errors.AsType[*connect.RetryError](err); ok { // the sink may hold a part of the batch, so it must not get it again
		return &RestartError{errors.New(retry.Error())}
	}
	return err
}

// Close implements connect.Sink.
func (r *Run) Close() error {
	r.stopOpening()
	return r.writer.Close()
}

// Settle moves the positions past a batch, if the sink has accepted it and its dead letters are stored. A table with a bad
// record moves up to that record, and stops.
func (r *Run) Settle(batch []kgo.FetchTopicPartition, accepted bool) {
	if accepted {
		batch = r.beforeBadRecords(batch)
	} else {
		clear(r.bad)
	}
	for _, p := range batch {
		switch t := r.open[p.Topic]; {
		case t == nil:
		case accepted:
			t.advance(p)
			r.watch.Advance(p.Topic, p.Partition, t.position.Partitions[p.Partition].Next)
			t.position.Skipped += r.skipped[p.Topic]
		case r.isInPut:
			r.drop(p.Topic)
		}
		delete(r.skipped, p.Topic)
	}
	r.isInPut = false
	for topic, bad := range r.bad {
		r.commitAndStop(topic, bad.cause)
	}
	clear(r.bad)
}

func (r *Run) drop(topic string) (last host.TableStatus) {
	delete(r.open, topic)
	r.watch.Remove(topic)
	r.shown.Delete(topic)
	r.fail(host.Guard(func() error {
		last = r.writer.Drop(topic)
		return nil
	}))
	return last
}

// fail ends the task after its current step, and drops topics. It does nothing if err is nil.
func (r *Run) fail(err error, topics ...string) {
	if err == nil {
		return
	}
	if errors.Is(err, host.ErrTableChanged) {
		err = &RestartError{err}
	}
	r.failures = append(r.failures, err)
	for _, topic := range topics {
		r.drop(topic)
	}
}

// Tend commits the tables that are due, and does the periodic work.
func (r *Run) Tend(context.Context) error {
	isTime := time.Now().After(r.commitDue)
	if isTime && len(r.failures) == 0 {
		r.fail(r.survey())
		r.fail(r.trimCache())
		r.findMissingTopics()
		err := r.writer.Tend(r.task.Writing)
		if some, ok := errors.AsType[*host.TableError](err); ok {
			r.stopEach(some)
		} else {
			r.fail(err, slices.Collect(maps.Keys(r.open))...)
		}
		r.commitDue = time.Now().Add(tendInterval)
	}
	var due []string
	for topic, t := range r.open {
		if t.hasMoved && (t.isUrgent || r.writer.Due(topic)) {
			due = append(due, topic)
		}
	}
	if len(due) > 0 || isTime {
		r.commitTopics(r.task.Writing, due)
	}
	hasGotOn := len(due) > 0 || time.Since(r.began) > r.task.CommitInterval
	if hasGotOn && len(r.failures) == 0 {
		r.task.Recovered()
	}
	return r.failure()
}

// commitTopics commits those tables whose positions have moved, and then the group.
func (r *Run) commitTopics(ctx context.Context, topics []string) {
	topics = slices.DeleteFunc(topics, func(topic string) bool { return r.open[topic] == nil || !r.open[topic].hasMoved })
	errs := eachTable(topics, func(_ int, topic string) (err error) {
		t, started := r.open[topic], time.Now()
		if t.state, err = r.writer.Commit(ctx, topic, clonePosition(t.position)); err == nil {
			r.task.Committed(started)
		}
		return err
	})
	for i, topic := range topics {
		if errs[i] != nil {
			r.task.Logger.Warn("cannot commit a table, so it will continue from its last commit", "topic", topic, "error", errs[i])
			r.stop(topic, errs[i])
		} else {
			r.noteStored(r.open[topic])
		}
	}
	r.copyToGroup(ctx)
}

// eachTable calls do for parallelTables topics at a time, and returns the error of each.
func eachTable(topics []string, do func(i int, topic string) error) []error {
	errs, slots := make([]error, len(topics)), make(chan struct{}, parallelTables)
	var running sync.WaitGroup
	for i, topic := range topics {
		slots <- struct{}{}
		running.Go(func() {
			errs[i] = host.Guard(func() error { return do(i, topic) })
			<-slots
		})
	}
	running.Wait()
	return errs
}

func (r *Run) noteStored(t *openTable) {
	topic := t.position.Topic
	if !t.state.Upserts {
		r.watch.Remove(topic)
	}
	t.stored = clonePosition(t.position)
	t.hasMoved, t.isUrgent, t.isCopied = false, false, false
	r.task.Labels[topic] = t.label()
	r.shown.Store(topic, t.stored)
}

// Revoke commits the tables of partitions that the task has to give up, and then unassigns these.
func (r *Run) Revoke(_ context.Context, partitions map[string][]int32) {
	r.commitTopics(r.task.Writing, slices.Collect(maps.Keys(partitions)))
	r.Unassign(partitions)
}

// Unassign drops the tables of which the task has no partition left.
func (r *Run) Unassign(partitions map[string][]int32) {
	for topic, numbers := range partitions {
		assigned := r.assignedOf(topic)
		for _, number := range numbers {
			delete(assigned, number)
		}
		switch {
		case len(assigned) > 0:
		case r.open[topic] != nil:
			r.drop(topic)
		case r.stopped[topic] != nil:
			r.forgetStop(topic)
		}
	}
}

// assignedOf returns the task's partitions of a topic, or nil if its table is neither open nor stopped.
func (r *Run) assignedOf(topic string) map[int32]bool {
	if t := r.open[topic]; t != nil {
		return t.assigned
	}
	if s := r.stopped[topic]; s != nil {
		return s.assigned
	}
	return nil
}

// End commits and drops all tables. It returns the task's error, given the one that has ended its loop.
func (r *Run) End(ctx context.Context, cause error) error {
	r.stopOpening()
	r.task.Putting.Lock()
	defer r.task.Putting.Unlock()
	r.commitTopics(ctx, slices.Collect(maps.Keys(r.open)))
	for topic := range r.open {
		r.drop(topic)
	}
	if cause == nil && len(r.failures) > 0 {
		cause = r.failures[0]
	}
	return cause
}

// Notice acts on what has happened to the topics, and returns the events that the task has to handle too. After these, an
// error ends the task.
func (r *Run) Notice(events []follow.Event) (others []follow.Event, _ error) {
	for _, e := range events {
		switch t := r.open[e.Topic]; {
		case t == nil, e.Moves() && !t.assigned[e.Partition]:
		case e.EndsTopic():
			r.commitTopics(r.task.Writing, []string{e.Topic})
		case e.Kind == follow.Vanished:
			r.commitAndStop(e.Topic, r.skip(t, e.Partition, e.To))
		case e.Kind == follow.CutBack: // the log may have grown again when the table is next opened
			t.position.Partitions[e.Partition].CutTo, t.hasMoved = &e.To, true
			r.fail(&RestartError{e})
		case e.Kind == follow.Grown:
			r.fail(t.grow(int(e.To)))
		}
		if !e.Moves() {
			others = append(others, e)
		}
	}
	return others, r.failure()
}

// Excuse turns the loss of unread records into a warning, if the task has opened a table whose topic is not gone.
func (r *Run) Excuse(loss error, gone map[string]bool) error {
	for topic := range r.task.Labels {
		if !gone[topic] {
			host.Of(r.opening).Warn(loss.Error())
			return nil
		}
	}
	return loss
}

// skip moves a position to the start of its log, if the connector may go on without the records in between.
func (r *Run) skip(t *openTable, partition int32, start int64) error {
	mark := t.position.Partitions[partition]
	if start <= mark.Next {
		return nil
	}
	if hasBegun := t.state.Position != nil || mark.Checksum != 0; hasBegun {
		e := follow.Event{Kind: follow.Vanished, Topic: t.position.Topic, Partition: partition, From: mark.Next, To: start}
		if err := r.task.Lose(e); err != nil {
			return err
		}
		t.hasMoved = true
	}
	t.addGap(partition, start)
	r.watch.Advance(t.position.Topic, partition, start)
	return nil
}
