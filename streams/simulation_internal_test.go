package streams

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/order"
	"github.com/gregorhq/gregor/streams/internal/store"
)

// Simulation runs the tasks of an application on logs in memory, and on a clock of its own. The tasks, their order, their
// commits' metadata and the trimming of changelogs are an app's. A seed decides how fast each task is, and when it restarts.
type Simulation struct {
	Now time.Time

	t        *testing.T
	random   *rand.Rand
	config   Config
	layout   *topicLayout
	logs     map[partition]*simulatedLog
	commits  map[partition]order.Commit
	tasks    []*simulatedTask
	current  *simulatedTask
	warnings brokers.Warnings

	watch    *order.Watch
	observed map[partition]order.Commit // by the observation that is under way, or nil
}

type simulatedLog struct {
	records []*kgo.Record
	end     int64
}

func (l *simulatedLog) from(offset int64) []*kgo.Record {
	i, _ := slices.BinarySearchFunc(l.records, offset, func(r *kgo.Record, at int64) int { return int(r.Offset - at) })
	return l.records[i:]
}

// simulatedTask is a task with what it has written since its last commit.
type simulatedTask struct {
	*runningTask
	results, rows []engine.Message
	slowness      int // it takes one turn in that many steps
}

func (t *simulatedTask) Send(m engine.Message) { t.results = append(t.results, m) }
func (t *simulatedTask) Log(m engine.Message)  { t.rows = append(t.rows, m) }

// NewSimulation starts the tasks. Each input topic has the same number of partitions, and each output has one.
func NewSimulation(t *testing.T, random *rand.Rand, topology *Topology, c Config, partitions int32, now time.Time) *Simulation {
	s := &Simulation{Now: now, t: t, random: random, config: c.withDefaults(), logs: map[partition]*simulatedLog{},
		commits: map[partition]order.Commit{}}
	s.warnings.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	existing := kadm.TopicDetails{}
	for _, n := range topology.nodes {
		if n.kind == sourceNode && !n.internal {
			existing[n.topics[0]] = kadm.TopicDetail{Partitions: kadm.PartitionDetails{}}
			for number := range partitions {
				existing[n.topics[0]].Partitions[number] = kadm.PartitionDetail{}
			}
		}
	}
	var err error
	s.layout, err = planTopics(topology, s.config, existing)
	s.check(err)
	s.watch = order.NewWatch(s.layout.plan)
	for _, id := range s.layout.tasks() {
		task := &simulatedTask{slowness: []int{1, 1, 1, 2, 6}[random.IntN(5)]}
		s.tasks = append(s.tasks, task)
		s.open(task, id)
	}
	return s
}

func (s *Simulation) check(err error) {
	if err != nil {
		s.t.Helper()
		s.t.Fatal(err)
	}
}

func (s *Simulation) log(p partition) *simulatedLog {
	if s.logs[p] == nil {
		s.logs[p] = &simulatedLog{}
	}
	return s.logs[p]
}

// Write appends a record to its topic.
func (s *Simulation) Write(m engine.Message) *kgo.Record {
	if m.Partition < 0 {
		m.Partition = kafka.PartitionOf(m.Key, int(max(s.layout.partitions[m.Topic], 1)))
	}
	if m.Timestamp == engine.NoTimestamp {
		m.Timestamp = s.Now.UnixMilli()
	}
	l := s.log(partition{Topic: m.Topic, Number: m.Partition})
	r := &kgo.Record{Topic: m.Topic, Partition: m.Partition, Offset: l.end, Key: m.Key, Value: m.Value, Headers: m.Headers,
		Timestamp: time.UnixMilli(m.Timestamp)}
	l.records, l.end = append(l.records, r), l.end+1
	return r
}

// Note writes a record together with the results of the task that is running.
func (s *Simulation) Note(topic, value string) {
	s.current.Send(engine.Message{Topic: topic, Value: []byte(value)})
}

// Read returns the records of an output.
func (s *Simulation) Read(topic string) []*kgo.Record { return s.log(partition{Topic: topic}).records }

func (s *Simulation) stateDir(id taskID) string {
	if s.config.StateDir == "" {
		return ""
	}
	return filepath.Join(s.config.StateDir, id.String())
}

// open starts a task at its last commit.
func (s *Simulation) open(t *simulatedTask, id taskID) {
	config := s.config.forTask(id.Partition, s.Now)
	config.cache, config.StateDir = &cacheBudget{max: s.config.CacheMaxBytes}, s.stateDir(id)
	config.warnings = &s.warnings
	if s.layout.plan.NeedsHorizon(id.Subtopology) {
		config.horizon = new(store.Horizon(-1))
	}
	task, err := s.layout.topology.openTask(config, t, id.Subtopology)
	s.check(err)
	t.runningTask = &runningTask{streamTask: task, out: &taskOutput{}, queues: map[partition]*inputQueue{}, order: task.orderInputs()}
	t.results, t.rows = nil, nil
	for _, p := range s.layout.partitionsOf(id) {
		q := newQueue(p)
		q.First, t.queues[p] = s.commits[p].Offset, q
		if c, isCommitted := s.commits[p]; isCommitted {
			t.resume(q, c)
		} else {
			t.order.Move(q.Queue, 0)
		}
	}
	s.restore(t)
	s.check(t.start(s.Now))
	t.setInputs(s.layout.plan)
	s.commit(t)
}

func (s *Simulation) restore(t *simulatedTask) {
	t.openTrimmedLogs()
	s.check(t.beginRestore())
	for _, topic := range t.Changelogs() {
		saved, _ := t.savedOffset(topic)
		for _, r := range s.log(partition{Topic: topic, Number: t.id.Partition}).from(saved) {
			t.trimmed[topic].note(r)
			s.check(t.Restore(message(r)))
		}
	}
	s.save(t)
}

func (s *Simulation) save(t *simulatedTask) {
	offsets := map[string]int64{}
	for topic := range t.inDatabase {
		offsets[topic] = s.log(partition{Topic: topic, Number: t.id.Partition}).end
	}
	t.saveMarks(offsets)
	s.check(t.Save(offsets))
}

// restart loses what a task has done since its last commit. Without transactions, it commits first.
func (s *Simulation) restart(t *simulatedTask) {
	if s.config.AtLeastOnce {
		s.commit(t)
	}
	s.check(t.Close())
	if dir := s.stateDir(t.id); dir != "" && s.random.IntN(2) == 0 {
		s.check(os.RemoveAll(dir))
	}
	s.clean(t)
	s.open(t, t.id)
}

// SetIdleTimeout restarts all tasks with that setting.
func (s *Simulation) SetIdleTimeout(d time.Duration) {
	s.config.IdleTimeout = d
	s.layout.plan = s.layout.topology.planOrder(s.layout, s.config)
	s.watch, s.observed = order.NewWatch(s.layout.plan), nil
	for _, t := range s.tasks {
		s.restart(t)
	}
}

// clean does to a task's changelogs all that their configs allow a broker to do.
func (s *Simulation) clean(t *simulatedTask) {
	for topic, n := range s.layout.topology.changelogsOf(t.id.Subtopology, s.config) {
		l, config := s.log(partition{Topic: topic, Number: t.id.Partition}), changelogConfig(n)
		isOlder := func(r *kgo.Record, key string) bool {
			if config[key] == nil {
				return key == "min.compaction.lag.ms"
			}
			limit, _ := strconv.ParseInt(*config[key], 10, 64)
			return limit >= 0 && s.Now.Sub(r.Timestamp).Milliseconds() > limit
		}
		for strings.Contains(*config["cleanup.policy"], "delete") && len(l.records) > 0 && isOlder(l.records[0], "retention.ms") {
			l.records = l.records[1:]
		}
		last := map[string]*kgo.Record{}
		for _, r := range l.records {
			last[string(r.Key)] = r
		}
		l.records = slices.DeleteFunc(l.records, func(r *kgo.Record) bool {
			return strings.Contains(*config["cleanup.policy"], "compact") && last[string(r.Key)] != r && isOlder(r, "min.compaction.lag.ms")
		})
	}
}

func (s *Simulation) sendResults(t *simulatedTask) {
	for _, m := range t.results {
		s.Write(m)
	}
	t.results = nil
}

func (s *Simulation) commit(t *simulatedTask) {
	s.current = t
	s.check(t.moveHorizon(t.order.Horizon(), true))
	s.check(t.Flush())
	s.sendResults(t)
	for _, m := range t.rows {
		t.trimmed[m.Topic].note(s.Write(m))
	}
	t.rows = nil
	t.expireChangelogs()
	for _, q := range t.inputs {
		offset, metadata, _ := t.progress(q)
		q.committed, q.metadata = offset, metadata
		s.commits[q.Partition] = q.lastCommit()
	}
	t.order.Published()
	for topic, trimmed := range t.trimmed {
		l := s.log(partition{Topic: topic, Number: t.id.Partition})
		l.records = l.from(trimmed.marks.Floor())
	}
	s.save(t)
}

func (s *Simulation) publishProgress(t *simulatedTask) {
	s.check(t.finishResults())
	s.sendResults(t)
	for _, q := range t.inputs {
		q.metadata = t.order.WithProgress(q.Queue, q.lastCommit())
		s.commits[q.Partition] = q.lastCommit()
	}
	t.order.Published()
}

func (s *Simulation) ends() map[partition]int64 {
	ends := map[partition]int64{}
	for _, p := range s.layout.plan.Inputs {
		ends[p] = s.log(p).end
	}
	return ends
}

// shortTurn ends after a number of records.
type shortTurn struct {
	context.Context
	left int
}

func (t *shortTurn) Err() error {
	if t.left--; t.left <= 0 {
		return context.DeadlineExceeded
	}
	return nil
}

func (s *Simulation) turn(t *simulatedTask) {
	s.current = t
	for _, q := range t.inputs {
		l := s.log(q.Partition)
		if left := l.from(q.Fetched); len(left) > 0 && s.random.IntN(4) > 0 {
			q.End = l.end
			t.order.Push(q.Queue, slices.Clone(left[:min(1+s.random.IntN(40), len(left))]))
		}
	}
	if t.order.NeedsEnds(s.Now) {
		t.order.SetEnds(s.ends(), s.ends(), s.Now)
	}
	s.check(t.runAt(&shortTurn{context.Background(), 1 + s.random.IntN(40)}, s.Now))
	switch {
	case s.random.IntN(60) == 0:
		s.restart(t)
	case s.random.IntN(2) == 0:
		s.commit(t)
	case s.config.AtLeastOnce:
		s.publishProgress(t)
	}
}

// observe does one half of an observation. Tasks go on between reading the commits and the ends.
func (s *Simulation) observe() {
	var tasks []*order.Task
	for _, t := range s.tasks {
		tasks = append(tasks, t.order)
	}
	if s.observed == nil {
		s.watch.Begin(tasks, s.Now)
		s.observed = maps.Clone(s.commits)
		return
	}
	s.watch.Apply(order.NewObservation(s.layout.plan, s.observed, s.ends()), tasks, func(order.TaskID) bool { return true }, s.Now)
	s.observed = nil
}

// Step lets some time pass, in which most tasks take a turn.
func (s *Simulation) Step(d time.Duration) {
	s.Now = s.Now.Add(d)
	for _, i := range s.random.Perm(len(s.tasks)) {
		if t := s.tasks[i]; s.random.IntN(t.slowness) == 0 {
			s.turn(t)
		}
	}
	if s.layout.plan.HasWaits() {
		s.observe()
	}
}

// Unfinished describes a task that has input to process, or results to emit before a time. It returns "" if there is none.
func (s *Simulation) Unfinished(until int64) string {
	for _, t := range s.tasks {
		for _, q := range t.inputs {
			if q.committed < s.log(q.Partition).end {
				return fmt.Sprintf("task %v is at %d of %d in %s", t.id, q.committed, s.log(q.Partition).end, q.Topic)
			}
		}
		for _, c := range t.heldClocks {
			if c.node.holds && c.earliestHeld() < until {
				return fmt.Sprintf("task %v holds a result from %d in %s", t.id, c.earliestHeld(), c.node.name)
			}
		}
		if len(t.results) > 0 || t.hasCachedChanges() {
			return fmt.Sprintf("task %v has not committed", t.id)
		}
	}
	return ""
}

// Close closes the tasks.
func (s *Simulation) Close() {
	for _, t := range s.tasks {
		s.check(t.Close())
	}
}
