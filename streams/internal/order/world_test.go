package order

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
)

// world is an application that gives payments new keys, and joins them with a table. It has logs, commits and a clock, but
// no broker. A record's timestamp is also its identity.
type world struct {
	*testing.T
	shape
	now       time.Time
	plan      *Plan
	logs      map[Partition][]*kgo.Record
	commits   map[Partition]Commit
	next      map[string]string // the topic to which the records of each one go on
	tasks     []*worker
	instances []*watcher

	rows      map[string]int64    // the last update of each key that has been written
	want      map[int64]int64     // the row for each payment
	writtenAt map[int64]time.Time // of the payments
	reader    map[int64]int32
}

type shape struct {
	writers, readers, instances int
	twoHops, movesTable, cached bool
	tableFirst                  bool
	settings                    Settings
}

func newWorld(t *testing.T, s shape) *world {
	w := &world{T: t, shape: s, now: time.Unix(1e9, 0), logs: map[Partition][]*kgo.Record{}, commits: map[Partition]Commit{},
		next: map[string]string{}, rows: map[string]int64{}, want: map[int64]int64{}, writtenAt: map[int64]time.Time{}, reader: map[int64]int32{}}
	var sources []*Source
	add := func(topic string, subtopology, partitions int, feeder *Source) *Source {
		source := &Source{Subtopology: subtopology}
		for n := range int32(partitions) {
			source.Partitions = append(source.Partitions, Partition{Topic: topic, Number: n})
		}
		if feeder != nil {
			source.Feeders, source.NeedsTime, source.FollowsCache = []*Source{feeder}, true, s.cached
			w.next[feeder.Partitions[0].Topic] = topic
		}
		sources = append(sources, source)
		return source
	}
	payments := add("payments", 0, s.writers, nil)
	if s.twoHops {
		payments = add("between", 2, s.readers, payments)
	}
	add("rekeyed", 1, s.readers, payments).LooksUp = !s.tableFirst
	var table *Source
	if s.movesTable {
		table = add("moved", 1, s.readers, add("table", 3, s.readers, nil))
	} else {
		table = add("table", 1, s.readers, nil)
	}
	table.FillsTable, table.LoadsFirst = !s.tableFirst, s.tableFirst
	w.plan = NewPlan(sources, s.settings)
	for range s.instances {
		w.instances = append(w.instances, &watcher{world: w, Watch: NewWatch(w.plan)})
	}
	for _, p := range w.plan.Inputs {
		if id := w.plan.taskOf(p); w.task(id) == nil {
			task := &worker{world: w, id: id, saved: state{-1, -1, map[string]int64{}, map[string]int64{}, map[int64]int64{}, 0}}
			task.restart()
			instance := w.instances[len(w.tasks)%s.instances]
			w.tasks, instance.workers = append(w.tasks, task), append(instance.workers, task)
		}
	}
	return w
}

func (w *world) task(id TaskID) *worker {
	if i := slices.IndexFunc(w.tasks, func(t *worker) bool { return t.id == id }); i >= 0 {
		return w.tasks[i]
	}
	return nil
}

func (w *world) append(topic string, number int32, r kgo.Record) {
	p := Partition{Topic: topic, Number: number}
	r.Topic, r.Offset = topic, int64(len(w.logs[p]))
	w.logs[p] = append(w.logs[p], &r)
}

// pay writes a payment. A filter drops one without a key.
func (w *world) pay(number int, key string, at int64) {
	w.append("payments", int32(number), kgo.Record{Key: []byte(key), Timestamp: time.UnixMilli(at)})
	if key != "" {
		w.want[at], w.writtenAt[at], w.reader[at] = w.rows[key], w.now, kafka.PartitionOf([]byte(key), w.readers)
	}
}

func (w *world) update(key string, at int64) {
	w.append("table", kafka.PartitionOf([]byte(key), w.readers), kgo.Record{Key: []byte(key), Timestamp: time.UnixMilli(at)})
	w.rows[key] = at
}

func (w *world) ends() map[Partition]int64 {
	ends := map[Partition]int64{}
	for _, p := range w.plan.Inputs {
		ends[p] = int64(len(w.logs[p]))
	}
	return ends
}

// results counts the payments that have been joined, those with a wrong row, and those behind the horizon.
func (w *world) results() (joined, wrong, late int, unordered int64) {
	for _, t := range w.tasks {
		for payment, row := range t.joined {
			if row < w.want[payment] || row > w.want[payment] && !w.tableFirst {
				wrong++
			}
		}
		joined, late, unordered = joined+len(t.joined), late+t.late, unordered+t.order.Unordered().Total()
	}
	return joined, wrong, late, unordered
}

// state is what a task commits.
type state struct {
	streamTime, passed   int64
	partitionTimes, rows map[string]int64
	joined               map[int64]int64
	late                 int
}

func (s state) clone() state {
	s.partitionTimes, s.rows, s.joined = maps.Clone(s.partitionTimes), maps.Clone(s.rows), maps.Clone(s.joined)
	return s
}

func (s *state) StreamTime() int64                { return s.streamTime }
func (s *state) PassedTime() int64                { return min(s.passed, s.streamTime) }
func (s *state) PartitionTime(topic string) int64 { return s.partitionTimes[topic] }

// worker is a task.
type worker struct {
	world *world
	id    TaskID
	order *Task
	state
	saved  state
	unsent []*kgo.Record
}

func (t *worker) HasClocks() bool { return t.id.Subtopology == 1 || t.world.writers%2 == 0 }

// restart drops all since the last commit.
func (t *worker) restart() {
	t.state, t.unsent = t.saved.clone(), nil
	t.order = NewTask(t.id, t, new(Trace))
	var queues []*Queue
	for _, p := range t.world.plan.Inputs {
		if t.world.plan.taskOf(p) == t.id {
			q := NewQueue(p)
			t.order.Resume(q, t.world.commits[p])
			q.First, queues = q.Fetched, append(queues, q)
		}
	}
	t.order.SetInputs(t.world.plan, queues)
}

func (t *worker) fetch(q *Queue, most int) {
	log := t.world.logs[q.Partition]
	if left := log[q.Fetched:]; len(left) > 0 && !q.IsFull() {
		q.End = int64(len(log))
		t.order.Push(q, slices.Clone(left[:min(most, len(left))]))
	}
}

func (t *worker) turn(most int) {
	w := t.world
	if t.order.NeedsEnds(w.now) {
		t.order.SetEnds(w.ends(), w.ends(), w.now)
	}
	t.order.Begin(w.now)
	for range most {
		q := t.order.Next()
		if q == nil {
			break
		}
		t.process(q)
		t.order.Pop(q)
	}
	t.order.End()
	t.passed = max(t.passed, t.order.Horizon())
}

func (t *worker) process(q *Queue) {
	r := q.Head()
	at := millisOf(r)
	if q.source.LoadsFirst {
		t.rows[string(r.Key)] = at
		return
	}
	t.order.trace.NoteInput(at)
	if q.upstream != nil && at < t.PassedTime() {
		t.late++
	}
	t.streamTime, t.partitionTimes[r.Topic] = max(t.streamTime, at), max(t.partitionTimes[r.Topic], at)
	switch {
	case q.source.FillsTable:
		t.rows[string(r.Key)] = at
	case q.Topic == "rekeyed":
		if _, again := t.joined[at]; again {
			t.world.Errorf("payment %d is joined twice", at)
		}
		t.joined[at] = t.rows[string(r.Key)]
		if t.joined[at] > at && q.source.LooksUp {
			t.order.trace.NoteLaterRow()
		}
	case len(r.Key) > 0:
		t.order.trace.NoteWrite(r.Key, nil, nil, true)
		t.unsent = append(t.unsent, r)
	}
}

func (t *worker) send() {
	for _, r := range t.unsent {
		t.world.append(t.world.next[r.Topic], kafka.PartitionOf(r.Key, t.world.readers), *r)
	}
	t.unsent = nil
	t.order.Published()
}

func (t *worker) commit() {
	t.send()
	for _, q := range t.order.inputs {
		offset := max(q.Next, q.First)
		metadata := streamcommit.Metadata{Time: t.partitionTimes[q.Topic], Emitted: t.order.Marks(q, offset)}
		t.world.commits[q.Partition] = Commit{offset, metadata.Encode()}
	}
	t.saved = t.clone()
}

func (t *worker) publish() {
	if !t.world.cached {
		t.send()
	}
	for _, q := range t.order.inputs {
		last := t.world.commits[q.Partition]
		t.world.commits[q.Partition] = Commit{last.Offset, t.order.WithProgress(q, last)}
	}
}

// watcher is an instance.
type watcher struct {
	*Watch
	world   *world
	workers []*worker
	commits map[Partition]Commit
	ends    map[Partition]int64
}

func (in *watcher) tasks() (tasks []*Task) {
	for _, t := range in.workers {
		tasks = append(tasks, t.order)
	}
	return tasks
}

// step does a third of an observation.
func (in *watcher) step() {
	switch w := in.world; {
	case in.commits == nil:
		in.Begin(in.tasks(), w.now)
		in.commits = maps.Clone(w.commits)
	case in.ends == nil:
		in.ends = w.ends()
	default:
		in.Apply(NewObservation(w.plan, in.commits, in.ends), in.tasks(), func(TaskID) bool { return true }, w.now)
		in.commits, in.ends = nil, nil
	}
}

// tick lets 100 ms pass. Task 0_0 processes the given number of records, and the others all that they can. Each task commits
// only once. The function arrive, which may be nil, runs just before the observation, so the input always looks busy.
func (w *world) tick(ofFirst int, arrive func()) {
	w.now = w.now.Add(100 * time.Millisecond)
	for i, t := range w.tasks {
		if w.commits[t.order.inputs[0].Partition].Metadata == "" {
			t.commit()
		}
		for _, q := range t.order.inputs {
			t.fetch(q, 1000)
		}
		if i == 0 {
			t.turn(ofFirst)
		} else {
			t.turn(1e6)
		}
		t.publish()
	}
	if arrive != nil {
		arrive()
	}
	for _, in := range w.instances {
		if !in.Due(in.tasks()).After(w.now) {
			in.step()
			in.step()
			in.step()
		}
	}
}
