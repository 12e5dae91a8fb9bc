package worker

// A host.TableSink stores its position with its rows, so the table says where a task starts, and the group only follows. The
// task keeps one rule: what the sink holds of a topic is exactly the records between the stored position and openTable.position.
// Whenever that is in doubt, as after an error in the middle of a batch, the task drops the topic (sink_table_stops.go).
//
// Whether a position still fits its topic is decided in one place, when a table is opened (sink_table_open.go). So after an event
// such as a log that was cut back, or another writer, the task commits what it can, and restarts. That takes longer than a
// heartbeat, so a task that has a successor learns of it, and does not come back.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
)

const (
	// tendInterval is how often a task calls host.TableSink.Tend.
	tendInterval = time.Second
	// parallelTables is how many tables a task opens or commits at a time. Each takes several round trips.
	parallelTables = 8
)

// tableRun is the part of a sinkRun that keeps the positions of a host.TableSink. It is guarded by sinkRun.putting.
type tableRun struct {
	*sinkRun
	writer host.TableSink
	began  time.Time

	opening     context.Context // ends when the task does
	stopOpening context.CancelFunc

	open     map[string]*openTable // by topic
	failures []error               // these end the task
	isInPut  bool                  // the sink has got a batch that is not finished
	skipped  map[string]int64      // by topic: the bad records of that batch
	bad      map[string]badRecord  // by topic: the first one, if the task may not skip it
	marksDue time.Time             // see markEnds
	trimDue  time.Time             // see trimCache
	shown    sync.Map              // by topic: the stored host.TablePosition; read without the lock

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
	watch    tombstoneWatch
}

func newTableRun(ctx context.Context, s *sinkRun, writer host.TableSink) *tableRun {
	r := &tableRun{sinkRun: s, writer: writer, began: time.Now(), open: map[string]*openTable{}, skipped: map[string]int64{}}
	r.bad, r.stopped = map[string]badRecord{}, map[string]*stoppedTable{}
	if !s.pipeline.tolerant {
		writer.StopAtRejections()
	}
	r.opening, r.stopOpening = context.WithCancel(ctx)
	if s.labels == nil {
		s.labels = map[string]host.TableLabel{}
	}
	return r
}

func (r *tableRun) brokers() *admin.Client { return admin.New(r.reader.Client(), brokerTimeout) }

// admit checks that a batch continues the positions of its tables, and removes the records of those that have stopped.
func (r *tableRun) admit(batch []kgo.FetchTopicPartition) ([]kgo.FetchTopicPartition, error) {
	if err := r.markEnds(); err != nil {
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
			return nil, &kafkaError{fmt.Errorf("topic %q has changed since its table was opened", p.Topic)}
		}
		r.commitAndStop(p.Topic, r.checkHoles(t, p))
	}
	return slices.DeleteFunc(batch, hasStopped), r.failure()
}

// Put implements connect.Sink. If only some tables fail, the batch counts as accepted for the others.
func (r *tableRun) Put(ctx context.Context, records []*connect.Record) error {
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
		return &kafkaError{errors.New(retry.Error())}
	}
	return err
}

// Close implements connect.Sink.
func (r *tableRun) Close() error { return r.writer.Close() }

// settle moves the positions past a batch, if the sink has accepted it and its dead letters are stored. A table with a bad
// record moves up to that record, and stops.
func (r *tableRun) settle(batch []kgo.FetchTopicPartition, accepted bool) {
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

func (r *tableRun) drop(topic string) (last host.TableStatus) {
	delete(r.open, topic)
	r.shown.Delete(topic)
	r.fail(host.Guard(func() error {
		last = r.writer.Drop(topic)
		return nil
	}))
	return last
}

// fail ends the task after its current step, and drops topics. It does nothing if err is nil.
func (r *tableRun) fail(err error, topics ...string) {
	if err == nil {
		return
	}
	if errors.Is(err, host.ErrTableChanged) {
		err = &kafkaError{err}
	}
	r.failures = append(r.failures, err)
	for _, topic := range topics {
		r.drop(topic)
	}
}

// tend commits the tables that are due, and does the periodic work.
func (r *tableRun) tend() error {
	isTime := time.Now().After(r.commitDue)
	if isTime && len(r.failures) == 0 {
		r.fail(r.markEnds())
		r.fail(r.trimCache())
		r.findMissingTopics()
		err := r.writer.Tend(r.writing)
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
		r.commitTopics(r.writing, due)
	}
	hasGotOn := len(due) > 0 || time.Since(r.began) > r.options.CommitInterval
	if hasGotOn && len(r.failures) == 0 {
		r.trouble.recovered()
	}
	return r.failure()
}

// commitTopics commits those tables whose positions have moved, and then the group.
func (r *tableRun) commitTopics(ctx context.Context, topics []string) {
	topics = slices.DeleteFunc(topics, func(topic string) bool { return r.open[topic] == nil || !r.open[topic].hasMoved })
	errs := eachTable(topics, func(_ int, topic string) (err error) {
		t, started := r.open[topic], time.Now()
		if t.state, err = r.writer.Commit(ctx, topic, clonePosition(t.position)); err == nil {
			r.activity.committed(started)
		}
		return err
	})
	for i, topic := range topics {
		if errs[i] != nil {
			r.logger.Warn("cannot commit a table, so it will continue from its last commit", "topic", topic, "error", errs[i])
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

func (r *tableRun) noteStored(t *openTable) {
	topic := t.position.Topic
	t.stored = clonePosition(t.position)
	t.hasMoved, t.isUrgent, t.isCopied = false, false, false
	r.labels[topic] = t.label()
	r.shown.Store(topic, t.stored)
}

// unassign drops the tables of which the task has no partition left.
func (r *tableRun) unassign(partitions map[string][]int32) {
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
func (r *tableRun) assignedOf(topic string) map[int32]bool {
	if t := r.open[topic]; t != nil {
		return t.assigned
	}
	if s := r.stopped[topic]; s != nil {
		return s.assigned
	}
	return nil
}

// end commits and drops all tables. It returns the task's error, given the one that has ended its loop.
func (r *tableRun) end(ctx context.Context, cause error) error {
	r.stopOpening()
	r.putting.Lock()
	defer r.putting.Unlock()
	r.commitTopics(ctx, slices.Collect(maps.Keys(r.open)))
	for topic := range r.open {
		r.drop(topic)
	}
	if cause == nil && len(r.failures) > 0 {
		cause = r.failures[0]
	}
	return cause
}

// notice acts on what has happened to the topics, and returns the events that sinkRun.handle has to see too.
func (r *tableRun) notice(events []follow.Event) (others []follow.Event) {
	for _, e := range events {
		switch t := r.open[e.Topic]; {
		case t == nil, e.Moves() && !t.assigned[e.Partition]:
		case e.EndsTopic():
			r.commitTopics(r.writing, []string{e.Topic})
		case e.Kind == follow.Vanished:
			r.commitAndStop(e.Topic, r.skip(t, e.Partition, e.To))
		case e.Kind == follow.CutBack: // the log may have grown again when the table is next opened
			t.position.Partitions[e.Partition].CutTo, t.hasMoved = &e.To, true
			r.fail(&kafkaError{e})
		case e.Kind == follow.Grown:
			r.fail(t.grow(int(e.To)))
		}
		if !e.Moves() {
			others = append(others, e)
		}
	}
	return others
}

// skip moves a position to the start of its log, if the connector may go on without the records in between.
func (r *tableRun) skip(t *openTable, partition int32, start int64) error {
	mark := t.position.Partitions[partition]
	if start <= mark.Next {
		return nil
	}
	if hasBegun := t.state.Position != nil || mark.Checksum != 0; hasBegun {
		e := follow.Event{Kind: follow.Vanished, Topic: t.position.Topic, Partition: partition, From: mark.Next, To: start}
		if err := r.lose(e, "set "+lossOption.Name+"=continue"); err != nil {
			return err
		}
		t.hasMoved = true
	}
	t.addGap(partition, start)
	return nil
}
