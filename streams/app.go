package streams

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/singleflight"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/streams/internal/disk"
)

// An App runs a topology on a Kafka cluster (Java's KafkaStreams).
//
// Start several instances with the same application ID, in other processes or on other machines, to share the work: the
// partitions of the input topics are divided into tasks, and tasks move when instances join or leave. When a task
// starts, it restores its stores from their changelog topics.
//
// After a crash, records that were processed since the last commit are processed again, unless Config.ExactlyOnce is
// set.
type App struct {
	topology    *Topology
	config      Config
	layout      atomic.Pointer[topicLayout]
	client      *kgo.Client
	globals     *globals
	lifetime    context.Context // done Config.StopTimeout after the app has begun to stop
	reconnected reconnection
	openOnDisk  disk.Opener

	brokers   *brokers
	deployer  *deployer
	restorer  *restorer
	locator   *locator
	stateDirs *stateDirs
	keeper    *positionKeeper // changes only between sessions
	outputs   *outputTopics   // nil before Run

	placements *placements

	logger      *slog.Logger
	warnings    warnings
	state       atomic.Pointer[State]
	paused      atomic.Bool
	gaps        follow.Tally
	measuring   singleflight.Group
	lastMetrics atomic.Pointer[Metrics]

	rejecting rejectingTopics // see app_rejection.go

	// producer writes the records of all tasks. It is the same as a.client unless Config.ExactlyOnce is set; see
	// app_transaction.go.
	producer           *kgo.Client
	transactionalID    string
	transactionTimeout time.Duration
	transactionBegan   time.Time
	fencedAt           time.Time     // see leaveTwin
	busyAtCommit       time.Duration // a.counts.busy when the transaction began
	addsOffsets        bool          // the brokers lack KIP-890, so AddOffsetsToTxn must precede offset commits

	member   *member // nil unless the group is a streams group
	memberID string  // in a streams group
	// mayRejoin is true if the app can use the streams group protocol. If the app's attempt to join with the classic
	// protocol is rejected, it then starts a new session, which tries the streams group protocol first.
	mayRejoin bool

	group    atomic.Pointer[groupInfo] // the latest assignment
	standbys *standbys
	opening  sync.WaitGroup // the goroutines that open tasks and standbys

	mu       sync.Mutex // guards the fields below except the channel; also held to set a.client and a.producer
	tasks    map[TaskID]*runningTask
	starting map[TaskID]context.CancelFunc
	early    map[partition][]kgo.FetchPartition // records for tasks that are still starting
	unknown  map[partition]bool                 // assigned partitions that are not in the topic layout yet
	failure  error
	aborted  bool // the current transaction cannot be committed, so the tasks have to restart
	joined   bool // the group has assigned partitions in this session
	counts   appCounts
	// commitFailingSince is when commits began to fail with retriable errors. It is zero while commits succeed.
	commitFailingSince time.Time
	commitFailure      error // the last of those errors
	cache              *cacheBudget
	purged             time.Time // when processed records were last deleted from repartition topics
	refusedSince       time.Time // when the group began rejecting this member over a protocol mismatch, or zero

	ready chan *runningTask
}

// NewApp returns an App that runs a topology. It does not connect to the cluster yet; see [App.Run].
func NewApp(t *Topology, c Config) (*App, error) {
	c = c.withDeprecated()
	if c.ApplicationID == "" || len(c.Brokers) == 0 {
		return nil, errors.New("streams: Config needs an ApplicationID and Brokers")
	}
	if t.usesStateDir() && c.StateDir == "" {
		return nil, errors.New("streams: Config needs a StateDir, because the topology keeps stores on disk")
	}
	c = c.withDefaults()
	if err := c.check(t); err != nil {
		return nil, err
	}
	c.ClientOptions = slices.Concat([]kgo.Opt{kgo.ClientID(c.ApplicationID)}, c.ClientOptions) // a later option wins
	a := &App{topology: t, config: c, cache: &cacheBudget{max: c.CacheMaxBytes}, tasks: map[TaskID]*runningTask{}, starting: map[TaskID]context.CancelFunc{},
		early: map[partition][]kgo.FetchPartition{}, unknown: map[partition]bool{}, ready: make(chan *runningTask)}
	a.standbys = newStandbys(a)
	a.logger = c.Logger.With("application", c.ApplicationID)
	a.warnings.logger = a.logger
	a.brokers = &brokers{config: &a.config, warnings: &a.warnings, topicCheck: make(chan struct{}, 1)}
	a.deployer = &deployer{topology: t, config: &a.config, brokers: a.brokers, logger: a.logger, warnings: &a.warnings,
		reportGaps: a.reportGaps, published: t.published(a.config)}
	a.restorer = &restorer{config: &a.config, brokers: a.brokers, layout: a.layout.Load, progress: map[TaskID]RestoreMetrics{}}
	a.locator = &locator{group: c.ApplicationID, brokers: a.brokers, layout: a.layout.Load}
	a.stateDirs = newStateDirs(c)
	a.placements = newPlacements(a)
	a.openOnDisk = disk.NewOpener(c.DiskStoreMemory)
	a.transactionTimeout = c.TransactionTimeout
	a.rejecting = rejectingTopics{}
	a.lastMetrics.Store(&Metrics{ApplicationID: c.ApplicationID})
	return a, nil
}

// setClient stores the client that is a member of the group. Run calls it, and so does the callback for assigned
// partitions, because the group may assign partitions before kit.NewClient has returned to Run.
func (a *App) setClient(client *kgo.Client) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.client == nil {
		a.client = client
	}
	if !a.config.ExactlyOnce {
		a.producer = a.client
	}
}

// Run creates missing internal topics, joins the group and processes records until ctx is done or an error
// occurs. When ctx is done, it commits its progress, closes its tasks and leaves the group. It then returns nil, unless
// the commit failed or a task could not be closed. If ctx is done before the app starts to join the group, Run returns
// a context error.
//
// Run waits for brokers that fail after it has started. It returns a [*StateError] if the topology does not fit the
// application's state.
func (a *App) Run(ctx context.Context) error {
	lifetime, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(a.config.StopTimeout, end) })()
	a.lifetime = lifetime
	a.setState(StateJoining)
	err := a.runSessions(ctx)
	if err == nil || errors.Is(err, ctx.Err()) {
		a.setState(StateStopped)
	} else {
		a.setState(StateFailed)
	}
	return err
}

// lastWriteTimeout is how long an app that stops waits for the brokers.
const lastWriteTimeout = 10 * time.Second

func (a *App) runSessions(ctx context.Context) (err error) {
	if err := a.brokers.open(ctx); err != nil {
		return err
	}
	defer a.brokers.close()
	a.outputs = newOutputTopics(ctx, a.lifetime, a.brokers, a.config.metadataMinAge())
	a.checkOutputs(ctx)
	defer a.claimStateDir()()
	defer a.placements.watch()()
	defer a.closeGlobals()
	for first := true; ; first = false {
		err = a.runSession(ctx, a.brokers.client)
		if !errors.Is(err, errRejoin) && (first || !errors.Is(err, ctx.Err()) || err == nil) {
			return err
		}
		if !errors.Is(err, errOtherMembers) {
			a.warnings.log("joining the group again", "reason", err)
		}
		a.setState(StateJoining)
		if a.globals.failure() != nil {
			a.closeGlobals()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(rejoinDelay):
		}
	}
}

func (a *App) closeGlobals() {
	a.globals.close()
	a.globals = nil
}

// rejoinDelay is the time between attempts to join a group that has refused or removed this instance.
const rejoinDelay = 500 * time.Millisecond

// runSession joins the group with one protocol, and processes records until ctx is done or the instance has to leave.
func (a *App) runSession(ctx context.Context, setup *kgo.Client) (err error) {
	a.mu.Lock()
	a.client, a.member, a.standbys, a.failure = nil, nil, newStandbys(a), nil // discard state from an earlier session
	a.joined, a.aborted, a.commitFailingSince = false, false, time.Time{}
	a.group.Store(nil)
	clear(a.starting)
	a.restorer.beginSession()
	clear(a.early)
	clear(a.unknown)
	a.mu.Unlock()
	defer a.opening.Wait()
	if err := a.waitForTopics(ctx); err != nil {
		return err
	}
	if a.globals == nil {
		if a.globals, err = a.startGlobals(ctx); err != nil {
			return err
		}
	}
	features, err := a.brokers.features(ctx)
	if err != nil {
		return err
	}
	if a.config.ExactlyOnce {
		if err := a.startTransactions(ctx, features); err != nil {
			return err
		}
		defer a.closeProducer()
	}
	if a.mayRejoin = a.mayUseStreamsGroup(setup, features); a.mayRejoin {
		if a.member, err = a.joinStreamsGroup(ctx, setup); err != nil {
			return err
		}
	}
	if m := a.member; m != nil {
		beating, stop := context.WithCancel(context.WithoutCancel(ctx)) // stay in the group until the final commit
		var heartbeats sync.WaitGroup
		heartbeats.Go(func() { m.run(beating) })
		defer func() {
			stop()
			heartbeats.Wait()
			m.leave()
		}()
	}
	client, err := kit.NewClient(a.options()...)
	if err != nil {
		return err
	}
	a.setClient(client)
	defer client.CloseAllowingRebalance()
	return a.process(ctx)
}

// process runs the main loop. Afterward, it commits unless the loop has failed, and closes all tasks.
func (a *App) process(ctx context.Context) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	var watching sync.WaitGroup
	watching.Go(func() { a.watchTopics(running) })
	watching.Go(func() { a.stateDirs.cleanPeriodically(running, a.isStarting) })
	err := a.loop(running)
	stop()
	watching.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	err = a.withCommit(err)
	for _, cancel := range a.starting {
		cancel()
	}
	for _, t := range a.tasks {
		if err == nil && a.failure == nil && !a.aborted {
			err = t.Flush() // slow calls must not use up the time for the commit
		}
	}
	if err == nil && a.failure == nil {
		last, cancel := context.WithTimeout(context.Background(), lastWriteTimeout)
		defer cancel()
		a.commitFailure = nil
		err = a.commit(last)
		if err == nil && !a.aborted {
			err = a.commitFailure
		}
	} else if err == nil && !errors.Is(a.failure, ctx.Err()) {
		err = a.failure
	}
	a.keeper.finish(a.producer)
	a.standbys.close()
	if e := a.closeTasks(a.allTasks()); err == nil {
		err = e
	}
	return err
}

func (a *App) options() []kgo.Opt {
	opts := append(a.config.producerOptions(),
		kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart()),
		kgo.WithHooks(&a.reconnected),
		kgo.KeepRetryableFetchErrors(),
		a.config.isolation(),
		kgo.KeepControlRecords(),
		kgo.FetchMaxWait(100*time.Millisecond),
	)
	if a.member != nil {
		return append(opts, a.config.ClientOptions...)
	}
	opts = append(opts,
		kgo.ConsumerGroup(a.config.ApplicationID),
		kgo.ConsumeTopics(a.layout.Load().sources...),
		kgo.Balancers(&taskBalancer{a.layout.Load, a.memberInfo, func(g groupInfo) { a.group.Store(&g) }, a.config.Standbys, a.hasState}),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.SessionTimeout(a.config.SessionTimeout),
		kgo.HeartbeatInterval(a.config.SessionTimeout/4),
		kgo.OnPartitionsAssigned(a.assigned),
		kgo.OnPartitionsRevoked(func(ctx context.Context, _ *kgo.Client, lost map[string][]int32) { a.revoked(ctx, lost, true) }),
		kgo.OnPartitionsLost(func(ctx context.Context, _ *kgo.Client, lost map[string][]int32) { a.revoked(ctx, lost, false) }),
		kgo.AdjustFetchOffsetsFn(a.startOffsets),
	)
	return append(opts, a.config.ClientOptions...)
}

// maxTakeoverWait is how long an app waits for members with a different protocol to leave its group. Java instances
// remain members after they have stopped, until their session times out. That takes 45 seconds by default, but an
// application can configure a longer timeout.
const maxTakeoverWait = 5 * time.Minute

// errOtherMembers ends a session whose group has members with a different protocol.
var errOtherMembers = fmt.Errorf("%w once its other members have stopped", errRejoin)

// fatalError is like firstFatalError, but ignores errors caused by members with a different protocol until those
// members have had time to leave the group.
func (a *App) fatalError(fetches kgo.Fetches) error {
	err := firstFatalError(fetches)
	if !errors.Is(err, kerr.InconsistentGroupProtocol) {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refusedSince.IsZero() {
		a.refusedSince = time.Now()
	}
	waiting := time.Since(a.refusedSince) < maxTakeoverWait
	if waiting {
		a.warnings.log("waiting for the group's other members to stop: they run a version with other inputs or stores, "+
			"or another program", "at_most", maxTakeoverWait)
	}
	if waiting && a.mayRejoin {
		return errOtherMembers
	} else if waiting {
		return nil
	}
	return fmt.Errorf("%w: group %s still has members that are not instances of this application, or that "+
		"have other source topics or stores: stop them, or use another ApplicationID", err, a.config.ApplicationID)
}

// firstFatalError returns the first error that the client cannot recover from, or nil.
func firstFatalError(fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		if isFatal(e.Err) && e.Topic == "" { // a client or group error
			return fmt.Errorf("streams: %w", e.Err)
		}
		if isFatal(e.Err) {
			return fmt.Errorf("streams: fetch %s-%d: %w", e.Topic, e.Partition, e.Err)
		}
	}
	return nil
}

func isFatal(err error) bool {
	var kafkaErr *kerr.Error
	if !errors.As(err, &kafkaErr) || kafkaErr.Retriable {
		return false
	}
	switch kafkaErr {
	case kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.FencedLeaderEpoch, kerr.OffsetOutOfRange:
		return false
	}
	return true
}

func (a *App) allTasks() []*runningTask {
	var all []*runningTask
	for _, t := range a.tasks {
		all = append(all, t)
	}
	slices.SortFunc(all, func(x, y *runningTask) int { return x.id.compare(y.id) })
	return all
}

// Pause stops processing, including punctuations. The app remains in its group and keeps its tasks (KIP-834).
func (a *App) Pause() { a.setPaused(true) }

// Resume resumes processing after [App.Pause].
func (a *App) Resume() { a.setPaused(false) }

func (a *App) setPaused(paused bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.paused.Store(paused)
	switch {
	case a.client == nil:
	case paused:
		a.client.PauseFetchTopics(a.layout.Load().sources...)
	default:
		a.client.ResumeFetchTopics(a.layout.Load().sources...)
	}
}

// Tasks returns the tasks that this instance is running.
func (a *App) Tasks() (ids []TaskID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.allTasks() {
		ids = append(ids, t.id)
	}
	return ids
}
