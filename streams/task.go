package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/deploy"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/internal/order"
	"github.com/gregorhq/gregor/streams/internal/store"
)

// A TaskID identifies a task by its subtopology and partition (Java's TaskId).
type TaskID struct {
	Subtopology int
	Partition   int32
}

// taskID is what the runtime and its packages use in place of TaskID, which the packages cannot import.
type taskID = engine.TaskID

// String returns the ID in Java's format, such as "0_1".
func (id TaskID) String() string { return taskID(id).String() }

// MarshalText implements [encoding.TextMarshaler].
func (id TaskID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (id *TaskID) UnmarshalText(text []byte) error { return (*taskID)(id).UnmarshalText(text) }

// taskConfig contains the settings of a task that are not part of the topology.
type taskConfig struct {
	ApplicationID string
	Partition     int32
	Now           time.Time              // the wall clock when the task starts
	Partitions    func(topic string) int // for sinks with a partitioner; nil means one partition per topic
	EmitInterval  time.Duration          // see Config.EmitInterval; 0 emits after every record
	Errors        ErrorHandlers
	StateDir      string // "" keeps the database in memory
	cache         *cacheBudget

	// These are as in Config.
	AtLeastOnce       bool
	IdleTimeout       time.Duration
	MaxTimestampAhead time.Duration
	AllowStateChanges []string

	awaitsHeldResults bool // see task_gates.go; whoever runs the task has to move its clocks
	hooks             streamhook.Settings

	// Only an app sets these.
	lifetime     context.Context // of concurrent calls
	horizon      *store.Horizon  // see task_horizon.go
	globalStores map[string]any
	openDatabase func(dir string) (store.Database, error)
	admit        func(topic string, size int, ahead time.Duration) error // see streamTask.rejection
	awaitOutput  func(topic string) error                                // see streamTask.requireOutput
	warnings     *brokers.Warnings
	renames      deploy.Renames
}

// forTask returns the settings that an app and a test driver share.
func (c Config) forTask(partition int32, now time.Time) taskConfig {
	return taskConfig{ApplicationID: c.ApplicationID, Partition: partition, Now: now, EmitInterval: max(0, c.EmitInterval),
		Errors: c.Errors, AtLeastOnce: c.AtLeastOnce, IdleTimeout: c.IdleTimeout, MaxTimestampAhead: c.MaxTimestampAhead,
		AllowStateChanges: c.AllowStateChanges, renames: c.renamed(), awaitsHeldResults: !c.IgnoreUpstreamTime && c.MaxTaskIdle >= 0,
		hooks: c.hooked()}
}

func init() {
	engine.NewTask = func(topology, config any, o engine.Options, out engine.Output) (engine.Task, error) {
		c := config.(Config)
		own := c.forTask(o.Partition, o.Now)
		own.Partitions, own.StateDir, own.cache = o.Partitions, c.StateDir, &cacheBudget{max: c.CacheMaxBytes}
		t, err := topology.(*Topology).newTask(own, out)
		if err != nil {
			return nil, err
		}
		return t, nil
	}
	engine.MoveNextClock = func(t engine.Task) (bool, error) { return t.(*streamTask).moveNextClock() }
	engine.AsReleased = func(topology any, applicationID string) (any, string) {
		released := topology.(*Topology).separate
		return released, released.published(Config{ApplicationID: applicationID}).ID
	}
	engine.HasRocksDBExpiry = func(builder any) bool { return builder.(*Builder).segmentedExpiry }
}

// A streamTask runs one or more subtopologies on one partition of each source topic (Java's StreamTask). It is a pure
// state machine: see [engine.Task], which it implements.
type streamTask struct {
	topology   *Topology
	config     taskConfig
	id         taskID
	out        engine.Output
	forwarders []any
	sources    map[string]*source
	patterns   []*source // sources that subscribe by pattern
	stores     map[string]any
	restores   map[string]func(engine.Message) error
	rewrites   map[string]rewriter // by changelog, unless that is a source topic
	lifetimes  map[string]rowLifetime
	turnWork   []func(isOver func() bool) error // see hooks_operator.go
	finished   []func()                         // likewise
	admits     func(int32, int64) bool          // likewise; may be nil
	flushes    []func()
	closes     []func() error
	clocks     [2]schedule     // by PunctuationType
	db         store.Database  // opened by the first store that needs it
	inDatabase map[string]bool // changelogs of the stores in the database
	inMemory   map[string]any  // see app_usage.go
	cache      *cacheBudget
	dropped    int64
	counts     taskCounts
	nodes      []*node
	instances  []*nodeInstance // empty until the task starts

	started    bool
	globalLock sync.RWMutex // guards the rows of the task's own global stores, which other tasks read
	spare      block        // for results
	spareRows  block        // for changelog records, which are held longer

	knownOutputs   map[string]bool // see requireOutput
	lastPartitions partitionCount

	recordContext
	commit     bool
	calls      []*call // see task_calls.go
	delivering bool    // the current record is the result of a call

	// See task_time.go.
	now            int64             // wall clock
	activeAt       int64             // wall clock when the task last had input, or may have had some
	partition      map[string]int64  // partition time by topic
	emitted        map[string]int64  // by window store: the time up to which the results of closed windows have been emitted
	times          map[string]*int64 // of the operators
	committedTimes map[string]int64  // for the operators that have not started yet
	timesDropped   bool              // there are too many operators to commit their times
	deferredEmits  []func()
	trace          order.Trace
	caches         []*cacheState

	// See task_ahead.go.
	ahead               []*aheadTimes
	leader, leaderAhead streamhook.Leader

	// See task_horizon.go and task_gates.go.
	heldClocks            []*heldClock // upstream first
	clockOf               map[*node]*heldClock
	heldExpiries          []heldExpiry
	passed                int64 // the horizon of the operators that have no gate
	punctuatesBehindCache bool
	runsAllSubtopologies  bool
	inputOrder            *order.Task // nil in such a task
	awaitedElsewhere      []*node     // the holders that other tasks wait for
}

// recordContext is what operators can know about the current record, besides the record itself.
type recordContext struct {
	streamTime int64 // highest timestamp so far, -1 before the first record
	input      engine.Message
	hasInput   bool // false in a punctuation and during a commit
	snapshot   snapshotState
	released   *layout.Buffered // the record that a buffer is passing on, or nil
	time       int64            // timestamp of the current record, for the changelog
}

// source is a source node in a task.
type source struct {
	receive func(m engine.Message)
	time    func(m engine.Message) int64 // extracts a queued record's timestamp; if nil, m's timestamp is used
	pattern *regexp.Regexp
	ready   func(key, value []byte) bool // see serde.Remote; nil for other serdes
	node    *node
}

// nodeInstance is one task's instance of a topology node.
type nodeInstance struct {
	task      *streamTask
	node      *node
	processed int64 // number of records, for the metrics
}

// newTask starts a task that runs all subtopologies. When the task writes a record to a repartition topic, the caller
// must feed that record back to the task.
func (t *Topology) newTask(config taskConfig, out engine.Output) (*streamTask, error) {
	task, err := t.openTask(config, out)
	if err == nil {
		err = task.start(config.Now)
	}
	return task, err
}

// openTask creates a task that runs the given subtopologies, or all of them if none are given. It opens the stores, so
// that they can be restored before the task starts.
func (t *Topology) openTask(config taskConfig, out engine.Output, groups ...int) (task *streamTask, err error) {
	task = &streamTask{topology: t, config: config, out: out, forwarders: make([]any, len(t.nodes)), sources: map[string]*source{},
		stores: map[string]any{}, restores: map[string]func(engine.Message) error{}, now: config.Now.UnixMilli(),
		times: map[string]*int64{}, committedTimes: map[string]int64{}, rewrites: map[string]rewriter{},
		partition: map[string]int64{}, emitted: map[string]int64{}, inDatabase: map[string]bool{}, cache: config.cache}
	task.inMemory = map[string]any{}
	task.streamTime, task.passed, task.time = -1, -1, task.now
	task.clockOf, task.runsAllSubtopologies = map[*node]*heldClock{}, len(groups) == 0
	task.config.lifetime = cmp.Or(config.lifetime, context.Background())
	maps.Copy(task.stores, config.globalStores)
	task.id.Partition = config.Partition
	if len(groups) > 0 {
		task.id.Subtopology = groups[0]
	}
	defer func() {
		if err != nil && task.db != nil {
			err = errors.Join(err, task.db.Close())
		}
	}()
	defer task.recoverError(&err)
	for _, n := range t.nodes {
		if len(groups) == 0 || slices.ContainsFunc(groups, func(g int) bool { return slices.Contains(t.subtopologies[g].nodes, n) }) {
			task.nodes = append(task.nodes, n)
		}
	}
	for _, n := range task.nodes {
		for _, s := range n.stores {
			task.open(s)
		}
	}
	return task, nil
}

// start starts the nodes of the task.
func (t *streamTask) start(now time.Time) (err error) {
	defer t.recoverError(&err)
	t.now, t.time = now.UnixMilli(), now.UnixMilli()
	for _, n := range t.nodes {
		at := &nodeInstance{task: t, node: n}
		t.instances = append(t.instances, at)
		t.punctuatesBehindCache = t.punctuatesBehindCache || n.choosesKeys && n.followsCache
		n.start(t, at)
	}
	t.started, t.activeAt = true, t.now
	return nil
}

func (t *streamTask) open(name string) any {
	s, ok := t.stores[name]
	if !ok {
		s = t.topology.stores[name].open(t)
		t.stores[name] = s
	}
	return s
}

// ID returns the ID of the task.
func (t *streamTask) ID() TaskID { return TaskID(t.id) }

// StreamTime returns the highest timestamp so far in milliseconds, or -1 before the first record.
func (t *streamTask) StreamTime() int64 { return t.streamTime }

// source returns the source node that reads a topic, or nil.
func (t *streamTask) source(topic string) *source {
	if s, ok := t.sources[topic]; ok {
		return s
	}
	for _, s := range t.patterns {
		if s.pattern.MatchString(topic) {
			return s
		}
	}
	return nil
}

// Reads implements engine.Task.
func (t *streamTask) Reads(topic string) bool { return t.source(topic) != nil }

// Sources implements engine.Task.
func (t *streamTask) Sources() []string { return slices.Sorted(maps.Keys(t.sources)) }

// Dropped implements engine.Task (Java's dropped-records metric).
func (t *streamTask) Dropped() int64 { return t.dropped }

// Process implements engine.Task. It also runs the punctuations that are due because stream time has advanced.
func (t *streamTask) Process(m engine.Message) error { return t.processFrom(t.source(m.Topic), m) }

func (t *streamTask) processFrom(s *source, m engine.Message) (err error) {
	defer t.recoverError(&err)
	if s == nil {
		return fmt.Errorf("streams: task %s does not read topic %s", t.id, m.Topic)
	}
	t.counts.processed++
	t.activeAt = t.now
	t.input, t.hasInput = m, true
	s.receive(m)
	t.hasInput, t.snapshot.isCurrent = false, false
	t.punctuate(StreamTime, t.punctuationTime())
	return nil
}

// Tick implements engine.Task.
func (t *streamTask) Tick(now time.Time) error { return t.tick(now, now) }

// tick closes idle windows up to a time at which no input was waiting, unless that is zero.
func (t *streamTask) tick(now, idleUntil time.Time) (err error) {
	defer t.recoverError(&err)
	t.now = max(t.now, now.UnixMilli())
	t.deliverResults(math.MaxInt)
	t.punctuate(WallClockTime, t.now)
	if mayIdle := t.config.hooks.MayIdle; mayIdle != nil && !mayIdle() {
		t.activeAt, idleUntil = t.now, time.Time{}
	}
	t.reachAhead(idleUntil.UnixMilli())
	if !idleUntil.IsZero() {
		t.closeIdleWindows(idleUntil.UnixMilli())
	}
	t.reachLeastTimes()
	t.followOwnLimit()
	t.releaseQuietHolders()
	return nil
}

// Flush implements engine.Task. Flushing a cache forwards its changes downstream, where they can modify stores that
// have already been flushed. Flush therefore repeats until the changes have passed through all stores.
func (t *streamTask) Flush() (err error) {
	defer t.recoverError(&err)
	t.flushAll()
	return nil
}

func (t *streamTask) flushAll() {
	for range t.flushes {
		for _, f := range t.flushes {
			f()
		}
	}
}

// CommitWanted reports whether a processor has requested a commit since the last call.
func (t *streamTask) CommitWanted() bool {
	wanted := t.commit
	t.commit = false
	return wanted
}

// Restore implements engine.Task.
func (t *streamTask) Restore(m engine.Message) (err error) {
	defer t.recoverError(&err)
	restore, ok := t.restores[m.Topic]
	if !ok {
		return fmt.Errorf("streams: task %s has no store with changelog %s", t.id, m.Topic)
	}
	return restore(m)
}

// Changelogs returns the changelog topics of the task's stores.
func (t *streamTask) Changelogs() []string { return slices.Sorted(maps.Keys(t.restores)) }

// Close implements engine.Task. Changes that were not saved are lost.
func (t *streamTask) Close() (err error) {
	defer t.recoverError(&err)
	for _, c := range t.closes {
		if e := c(); e != nil && err == nil {
			err = e
		}
	}
	if t.db != nil {
		err = errors.Join(err, t.db.Close())
	}
	return err
}

// origin returns the input record that the current record comes from. As in Java, a record keeps its origin while it
// waits in a buffer.
func (t *streamTask) origin() RecordMetadata {
	if r := t.released; r != nil {
		return RecordMetadata{r.Topic, r.Partition, r.Offset}
	}
	return RecordMetadata{t.input.Topic, t.input.Partition, t.input.Offset}
}

// passOn calls forward, which passes on a record from a buffer.
func (t *streamTask) passOn(r *layout.Buffered, forward func()) {
	outer := t.released
	defer func() { t.released = outer }()
	t.released = r
	forward()
}

func (t *streamTask) drop() { t.dropped++ }

// changelog returns the changelog topic of a store.
func (t *streamTask) changelog(s *storeNode) string {
	if s.changelog != "" {
		return s.changelog
	}
	return t.config.ApplicationID + "-" + s.name + "-changelog"
}

// topic returns the name of a topic in Kafka. Internal topics are prefixed with the application ID.
func (t *streamTask) topic(name string, internal bool) string {
	if internal {
		return t.config.ApplicationID + "-" + t.config.renames.Of(name)
	}
	return name
}

// forwarder passes a node's output records to its children.
type forwarder[K, V any] struct {
	children []childNode[K, V]
	watchers []func(*rec[K, V]) // they see the records, but are no nodes of the topology
	spare    spareRec[K, V]
}

type childNode[K, V any] struct {
	at      *nodeInstance
	process func(*rec[K, V])
}

// forwarderOf returns the forwarder of a node in a task. The builder only connects nodes whose types match, so the type
// assertion cannot fail.
func forwarderOf[K, V any](t *streamTask, n *node) *forwarder[K, V] {
	n = t.topology.own(n)
	if t.forwarders[n.id] == nil {
		t.forwarders[n.id] = &forwarder[K, V]{}
	}
	return t.forwarders[n.id].(*forwarder[K, V])
}

func connect[K, V any](parent *node, at *nodeInstance, process func(*rec[K, V])) {
	if overtakes := at.node.meetsResults && !at.task.topology.own(parent).followsCalls; overtakes {
		inOrder := process
		process = func(r *rec[K, V]) {
			at.task.finishCalls()
			inOrder(r)
		}
	}
	o := forwarderOf[K, V](at.task, parent)
	o.children = append(o.children, childNode[K, V]{at, process})
}

func (o *forwarder[K, V]) forward(r *rec[K, V]) {
	for _, watch := range o.watchers {
		watch(r)
	}
	for i := range o.children {
		o.children[i].run(r)
	}
}

// send forwards a new record without an allocation.
func (o *forwarder[K, V]) send(r rec[K, V]) {
	lent := o.spare.take()
	*lent = r
	o.forward(lent)
	o.spare.giveBack(lent)
}

// run passes a record to a child. It also handles any error in that child, so that the record still reaches the other
// children (KIP-1033).
func (k *childNode[K, V]) run(r *rec[K, V]) {
	defer k.at.recoverNode()
	k.at.processed++
	if wrap := k.at.task.topology.wrapper; wrap != nil {
		wrap(k.at.node.name, func() { k.process(r) })
		return
	}
	k.process(r)
}

// forwardTo passes a record only to the child with the given name.
func (o *forwarder[K, V]) forwardTo(name string, r *rec[K, V]) error {
	for i := range o.children {
		if o.children[i].at.node.name == name {
			o.children[i].run(r)
			return nil
		}
	}
	return fmt.Errorf("streams: no child node %q", name)
}

// addNode adds a processor node. The make function is called once for each task, and returns the function that
// processes a record.
func addNode[K, V, K2, V2 any](b *Builder, name string, parents []*node, stores []string,
	make func(t *streamTask, out *forwarder[K2, V2]) func(*rec[K, V])) *node {
	n := &node{name: name, kind: processorNode, parents: parents}
	n.connect(stores...)
	n.start = func(t *streamTask, at *nodeInstance) {
		process := make(t, forwarderOf[K2, V2](t, n))
		for _, p := range parents {
			connect(p, at, process)
		}
	}
	return b.add(n)
}
