// Package worker runs connectors. Like Kafka Connect, it keeps configurations, offsets and statuses in three topics,
// and shares the tasks with the other workers of its group.
//
// One worker leads the group. Only the leader writes connector configurations, and it asks each connector how to divide
// its work into tasks. Every worker reads the three topics, and starts or stops the tasks assigned to it so that they
// match the state recorded there.
package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/child"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/plugin"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Options configure a worker. A child process gets them as JSON, and makes its own for the fields that are left out.
type Options struct {
	Logger  *slog.Logger      `json:"-"`
	Plugins []*connect.Plugin `json:"-"`
	// Children is nil if connectors run in the worker's own process.
	Children *Children
	// Client returns a client for the cluster.
	Client kit.Connect `json:"-"`
	// Access is how queries reach it, which make their own clients.
	Access kit.Access `json:"-"`
	// NamesTasks puts the connector's name in the client ids of its tasks. See wire.ConnectorClientID.
	NamesTasks bool
	// Rack is the worker's rack or zone, or empty. Only sinks state it. The worker's other readers must see the latest records,
	// so they stay with the leaders.
	Rack string
	// URL is where the other workers of the group reach this one. Transport sends requests to them; nil for plain HTTP.
	URL       string
	Transport http.RoundTripper `json:"-"`
	// Idle reports whether no connector has ever been created, in which case the worker need not run. Start is called
	// when a request needs the worker to run. Both are nil if the worker always runs.
	Idle  func() bool `json:"-"`
	Start func()      `json:"-"`
	// Masks has the rules of the node's console.mask, for the queries that the worker completes.
	Masks []string `json:"-"`
	// NodesBelow names the nodes below a wire.ConnectorLevel, also those that are down. It is nil outside a node.
	NodesBelow func(level int) []string `json:"-"`
	// Configured is called after the worker has read changes of connectors. It must not block, and may be nil.
	Configured func() `json:"-"`
	// OnlyOwn makes the worker ignore the connectors that other groups have stored in its topics.
	OnlyOwn bool
	// Registry is the schema registry for converters that do not name one.
	Registry convert.Registry
	// Files is the directory in which connectors may access files. "" allows no files, and "/" allows all files.
	Files string
	// StateDir has the directories for the caches of tasks. It is empty if there is no place for them.
	StateDir string
	// RealmsFile is the node's krb5.conf, or "".
	RealmsFile string
	// PluginPath lists directories that contain additional connectors as standalone programs. New adds them to Plugins.
	PluginPath []string
	// Version is the Kafka Connect version that the REST API reports.
	Version string
	// SilenceLimit replaces the default of host.Host.Silence. Only tests set it.
	SilenceLimit time.Duration

	Group                                 string
	ConfigTopic, OffsetTopic, StatusTopic string
	OffsetPartitions, StatusPartitions    int32
	Replication                           int16             // of these topics; 0 means up to 3 replicas
	Defaults                              map[string]string // defaults for connector options, such as value.converter
	ExactlyOnce                           bool              // write source records and positions in one transaction
	CommitInterval                        time.Duration     // how often sinks commit offsets
	RebalanceDelay                        time.Duration     // how long to delay reassigning a missing worker's tasks
	SessionTimeout, HeartbeatInterval     time.Duration
	Providers                             map[string]func(path, key string) (string, error) `json:"-"` // by name: values for ${name:path:key}
	ProviderSettings                      map[string]string                                 // the settings from which Providers was made
}

type stateTopic struct {
	name        string
	partitions  int32
	replication int16
	explicit    bool
}

func (o Options) stateTopics() []stateTopic {
	replication := o.Replication
	if replication == 0 {
		replication = 3
	}
	return []stateTopic{
		{o.ConfigTopic, 1, replication, o.Replication != 0},
		{o.OffsetTopic, o.OffsetPartitions, replication, o.Replication != 0},
		{o.StatusTopic, o.StatusPartitions, replication, o.Replication != 0},
	}
}

// Worker is a member of a group that runs connectors.
type Worker struct {
	options Options
	logger  *slog.Logger
	client  *kgo.Client // for requests and status records
	topics  *admin.Reader
	state   *state
	offsets *offsetStore
	member  *member
	configs configWriter
	api     *api

	children *child.Pool // nil without Options.Children

	replayed   atomic.Int64 // how many records of the three topics the worker has read
	catchingUp atomic.Bool

	joinedOnce sync.Once
	ready      chan struct{} // closed when the worker has joined its group for the first time

	background context.Context // canceled once the worker has left its group
	end        context.CancelFunc

	changed chan struct{} // a signal that the tasks may no longer match the state
	stopped sync.WaitGroup

	mu        sync.Mutex
	held      []taskID // the tasks that the group has assigned to this worker
	ending    bool     // the worker is stopping, so a late assignment must not start tasks
	suspended bool     // see Suspend
	leading   bool
	leaderURL string
	running   map[taskID]*run
	plans     map[string]*plan
	requested []string          // the queries whose requests the leader is carrying out
	assigned  []taskID          // on the leader: all tasks as of the last rebalance
	reported  map[string]status // the latest status that this worker has written, by key

	// statusMu guards statuses. It is separate from mu because Produce, which callers invoke with mu held, waits for
	// earlier callbacks when the client's buffer is full.
	statusMu sync.Mutex
	statuses map[int32]*kgo.Record // the last status record that this worker wrote to each partition
}

// run is a task that was started. It stays in Worker.running after it has failed, so that it does not restart
// automatically.
type run struct {
	generation int
	cancel     context.CancelFunc
	done       chan struct{}
	failed     bool
	activity   *Activity
	tables     []host.TableStatus
}

// FilesSetting is the node setting that supplies Options.Files.
const FilesSetting = kit.FilesSetting

// New returns a worker, which does nothing until it receives a request or Run is called. The caller must call Close
// after Run. The context bounds the time spent loading plugins.
func New(ctx context.Context, options Options) (*Worker, error) {
	level := new(logLevel)
	options.Logger = slog.New(levelHandler{options.Logger.Handler(), level})
	options.Plugins = plugin.Load(ctx, options.Logger, options.PluginPath, options.Plugins)
	client, err := options.Client(kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
	if err != nil {
		return nil, err
	}
	w := &Worker{
		options: options, logger: options.Logger, client: client, state: newState(options, level), ready: make(chan struct{}), changed: make(chan struct{}, 1),
		running: map[taskID]*run{}, plans: map[string]*plan{}, reported: map[string]status{}, statuses: map[int32]*kgo.Record{},
	}
	w.configs.worker = w
	w.offsets = &offsetStore{options: &w.options, logger: w.logger, client: client, state: w.state, do: w.do}
	if c := options.Children; c != nil {
		p := &parent{options: &w.options, logger: w.logger}
		w.children = child.NewPool(child.Options{Args: c.Args, Logger: w.logger, Accept: p.accept})
	}
	w.background, w.end = context.WithCancel(context.Background())
	w.member = &member{client: client, options: options, rejoin: make(chan struct{}, 1), balance: &balancer{delay: options.RebalanceDelay}}
	w.api = newAPI(w)
	return w, nil
}

// Close releases the connections and processes of a worker that is not running.
func (w *Worker) Close() {
	if w.children != nil {
		w.children.Close()
	}
	w.client.Close()
}

// apply applies records from the three topics.
func (w *Worker) apply(records []*kgo.Record) {
	for _, r := range withoutOutdated(records, w.options.OffsetTopic) {
		w.state.apply(r)
	}
	w.replayed.Add(int64(len(records)))
	isConfig := func(r *kgo.Record) bool { return r.Topic == w.options.ConfigTopic }
	if w.options.Configured != nil && slices.ContainsFunc(records, isConfig) {
		w.options.Configured()
	}
	w.wake()
}

// Run creates the group's topics if they do not exist, and then runs connectors until the context is canceled. It stops
// all tasks and leaves the group before it returns. After an error, it can be called again.
func (w *Worker) Run(ctx context.Context) (err error) {
	if err = createStateTopics(ctx, w.client, w.options); err != nil {
		return err
	}
	w.keepSegmentsSmall(ctx)
	if w.topics, err = admin.NewReader(w.options.Client, w.apply); err != nil {
		return err
	}
	w.offsets.topics = w.topics
	w.topics.Follow(w.options.ConfigTopic, w.options.OffsetTopic, w.options.StatusTopic)
	w.stopped.Go(func() {
		w.topics.Run(w.background, func(err error) { w.logger.Warn("cannot read connector state", "error", err) })
	})
	tasks := make(chan struct{})
	go func() {
		defer close(tasks)
		w.reconcileUntil(ctx)
	}()
	if w.options.StateDir != "" {
		go w.sweepStateDirs(ctx) // not waited for, since a disk can hang
	}
	w.readState(ctx)
	w.member.run(ctx, w)
	<-tasks // stop the tasks before leaving, so that the other workers can take them over without a delay
	w.member.leave()
	w.end()
	w.stopped.Wait()
	w.configs.close()
	return nil
}

// Ready returns a channel that is closed when the worker has joined its group.
func (w *Worker) Ready() <-chan struct{} { return w.ready }

// ID identifies the worker in the REST API.
func (w *Worker) ID() string {
	_, address, _ := strings.Cut(w.options.URL, "://")
	return address
}

// leader returns the URL of the worker that leads the group, or "".
func (w *Worker) leader() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.leaderURL
}

// sync waits until the state includes all that the three topics have now.
func (w *Worker) sync(ctx context.Context) error { return w.topics.Sync(ctx) }

// wake makes the worker compare its tasks with the state.
func (w *Worker) wake() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// allTasks implements the decisions interface.
func (w *Worker) allTasks(ctx context.Context) ([]taskID, error) {
	if err := w.topics.Sync(ctx); err != nil {
		return nil, err
	}
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.assigned = w.state.tasks()
	return w.assigned, nil
}

// tasks returns the tasks of all connectors, sorted. The caller holds mu.
func (s *state) tasks() []taskID {
	var all []taskID
	for name, c := range s.connectors {
		if c.config == nil || c.target == stopped {
			continue
		}
		for i := range c.tasks {
			all = append(all, taskID{name, i})
		}
	}
	slices.SortFunc(all, taskID.compare)
	return all
}

// released implements the decisions interface.
func (w *Worker) released(t taskID) bool {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	return w.state.statuses[t.statusKey()].State == unassigned
}

func (t taskID) statusKey() string { return fmt.Sprintf("task-%s-%d", t.Connector, t.Task) }

// joined implements the decisions interface.
func (w *Worker) joined(ctx context.Context, r round, held []taskID) <-chan struct{} {
	w.mu.Lock()
	if r.leading && !w.leading {
		w.logger.Info("became the leader of the worker group", "group", w.options.Group)
	}
	if w.leaderURL = r.LeaderURL; !w.ending {
		w.held, w.leading = held, r.leading
	}
	var stopping []*run
	for _, t := range r.Revoked {
		if task := w.running[t]; task != nil {
			stopping = append(stopping, task)
		}
	}
	w.mu.Unlock()
	w.wake()
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for _, task := range stopping {
			<-task.done
		}
	}()
	if err := w.topics.Sync(ctx); err == nil {
		w.state.goLive()
		w.joinedOnce.Do(func() { close(w.ready) })
		w.wake()
	}
	return stopped
}

// goLive records that the state has caught up with the topics. The worker ignores restart commands that it read before
// this call, because they are old. It carries out those that it reads afterwards.
func (s *state) goLive() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.live = true
}

// lost implements the decisions interface.
func (w *Worker) lost(err error) {
	w.logger.Warn("stopping all tasks, because the worker has lost its group membership", "group", w.options.Group, "error", err)
	w.mu.Lock()
	w.held, w.leading = nil, false
	w.mu.Unlock()
	w.wake()
}

// reconcileUntil starts and stops tasks to match the state until the context is canceled, and then waits for all tasks
// to stop.
func (w *Worker) reconcileUntil(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-w.changed:
			w.reconcile()
		}
	}
	w.mu.Lock()
	w.held, w.leading, w.ending = nil, false, true
	w.mu.Unlock()
	w.reconcile()
	w.mu.Lock()
	tasks := slices.Collect(maps.Values(w.running))
	w.mu.Unlock()
	for _, task := range tasks {
		<-task.done
	}
	w.reconcile() // reports that the tasks have stopped
	flush, cancel := context.WithTimeout(context.Background(), brokerTimeout)
	defer cancel()
	_ = w.client.Flush(flush) // sends the pending status records
	w.statusMu.Lock()
	last := slices.Collect(maps.Values(w.statuses))
	w.statusMu.Unlock()
	_ = w.topics.AwaitRecords(flush, last)
}

// reconcile starts and stops tasks.
func (w *Worker) reconcile() {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.state.restarts {
		w.restart(r)
	}
	w.state.restarts = nil
	for id, task := range w.running {
		c := w.state.connectors[id.Connector]
		if !slices.Contains(w.held, id) || !c.runs(id.Task) || c.generation != task.generation {
			task.cancel()
			select {
			case <-task.done:
				delete(w.running, id)
				w.reportEnd(id, c)
			default: // reconcile runs again when the task ends
			}
		}
	}
	for _, id := range w.held {
		c := w.state.connectors[id.Connector]
		switch {
		case w.running[id] != nil || c == nil || id.Task >= len(c.tasks):
		case c.runs(id.Task) && !w.suspended:
			w.start(id, c)
		case c.runs(id.Task) || c.target == paused:
			w.report(id.statusKey(), paused, nil)
		}
		w.correctStatus(id.statusKey())
	}
	if w.leading && w.state.live {
		w.lead()
		return
	}
	for name, p := range w.plans { // a plan that was interrupted must start over if this worker leads again
		p.cancel()
		delete(w.plans, name)
	}
}

// runs reports whether a task should run. The connector can be nil.
func (c *connector) runs(task int) bool {
	return c != nil && c.config != nil && c.target == started && task < len(c.tasks)
}

// reportEnd writes the status of a task that has stopped.
func (w *Worker) reportEnd(id taskID, c *connector) {
	if c == nil && w.children != nil {
		w.children.Forget(id.Connector)
	}
	switch {
	case c == nil || c.target == stopped || id.Task >= len(c.tasks):
		w.deleteStatus(id.statusKey())
	case !slices.Contains(w.held, id):
		w.report(id.statusKey(), unassigned, nil)
	}
}

// restart applies a restart command to this worker's tasks.
func (w *Worker) restart(r restart) {
	for id, task := range w.running {
		hasFailed := task.failed || w.reported[id.statusKey()].StoppedTables > 0
		isNamed := r.Task != nil && *r.Task == id.Task
		isIncluded := r.Task == nil && r.IncludeTasks && (hasFailed || !r.OnlyFailed)
		if id.Connector == r.Connector && (isNamed || isIncluded) {
			task.generation = -1 // never matches the connector's generation, so the task restarts
		}
	}
	if p := w.plans[r.Connector]; p != nil && r.Task == nil && (p.err != nil || !r.OnlyFailed) {
		p.cancel()
		delete(w.plans, r.Connector)
	}
}

func (w *Worker) start(id taskID, c *connector) {
	ctx, cancel := context.WithCancel(context.Background())
	r := &run{generation: c.generation, cancel: cancel, done: make(chan struct{}), activity: &Activity{}}
	w.running[id] = r
	j := job{Kind: taskJob, Task: id, Generation: c.generation, Config: merged(c.config, c.tasks[id.Task])}
	if id.Task == 0 {
		w.logWarnings(id.Connector, c)
	}
	go func() {
		defer w.wake()
		defer close(r.done)
		_, err := w.do(ctx, j, r.activity)
		w.mu.Lock()
		defer w.mu.Unlock()
		if err == nil || ctx.Err() != nil {
			r.generation = -1 // restart the task if it has since been reassigned to this worker
			return
		}
		w.logger.Error("task failed", "connector", id.Connector, "task", id.Task, "error", err)
		r.failed = true
		w.report(id.statusKey(), failed, err)
	}()
}

// report writes the status of a task or connector, unless it is unchanged. The caller holds mu.
func (w *Worker) report(key, state string, err error) {
	s := status{State: state, WorkerID: w.ID(), Version: w.options.Version}
	if err != nil {
		trace := trace(err)
		s.Trace, s.Failure = &trace, failureOf(err)
	}
	last, ok := w.reported[key]
	if ok && last.State == s.State && (last.Trace == nil) == (s.Trace == nil) && (last.Trace == nil || *last.Trace == *s.Trace) {
		return
	}
	w.writeStatus(key, s)
}

func (w *Worker) writeStatus(key string, s status) {
	w.reported[key] = s
	value, _ := marshal(s)
	w.produceStatus("status-"+key, value)
}

// correctStatus rewrites a task's status if the task's previous owner has overwritten it.
func (w *Worker) correctStatus(key string) {
	own, ok := w.reported[key]
	if latest := w.state.statuses[key]; ok && latest.State == unassigned && latest.WorkerID != own.WorkerID {
		w.writeStatus(key, own)
	}
}

func (w *Worker) deleteStatus(key string) {
	delete(w.reported, key)
	w.produceStatus("status-"+key, nil)
}

func (w *Worker) produceStatus(key string, value []byte) {
	stamped := kit.Stamp(&kgo.Record{Topic: w.options.StatusTopic, Key: []byte(key), Value: value})
	w.client.Produce(context.Background(), stamped, func(r *kgo.Record, err error) {
		if err != nil {
			w.logger.Warn("cannot write connector status", "key", key, "error", err)
			return
		}
		w.statusMu.Lock()
		defer w.statusMu.Unlock()
		w.statuses[r.Partition] = r
	})
}

// trace formats an error and its causes, one per line. Most errors already contain the text of their cause.
func trace(err error) string {
	lines := []string{err.Error()}
	for err = errors.Unwrap(err); err != nil; err = errors.Unwrap(err) {
		if !strings.Contains(lines[len(lines)-1], err.Error()) {
			lines = append(lines, "Caused by: "+err.Error())
		}
	}
	return strings.Join(lines, "\n")
}
