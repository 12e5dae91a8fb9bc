package streams

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/singleflight"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/buffers"
	"github.com/gregorhq/gregor/streams/internal/deploy"
	"github.com/gregorhq/gregor/streams/internal/destination"
	"github.com/gregorhq/gregor/streams/internal/disk"
	"github.com/gregorhq/gregor/streams/internal/locator"
	"github.com/gregorhq/gregor/streams/internal/placement"
	"github.com/gregorhq/gregor/streams/internal/statedir"
)

// An App runs a topology on a Kafka cluster (Java's KafkaStreams).
//
// Start several instances with the same application ID, in other processes or on other machines, to share the work: the
// partitions of the input topics are divided into tasks, and tasks move when instances join or leave. When a task
// starts, it restores its stores from their changelog topics.
//
// Each record takes effect exactly once, even after a crash, unless Config.AtLeastOnce is set.
type App struct {
	instance
	session atomic.Pointer[session] // the latest one, never nil; it changes only under mu

	measuring   singleflight.Group
	lastMetrics atomic.Pointer[Metrics]
	lastUsage   atomic.Pointer[streamhook.UsageOf]
}

// instance is what an App lends to its sessions. It outlasts them.
type instance struct {
	topology    *Topology
	config      Config
	layout      atomic.Pointer[topicLayout]
	lifetime    context.Context // done Config.StopTimeout after the app has begun to stop
	reconnected reconnection
	openOnDisk  disk.Opener
	diskTrouble disk.Trouble
	cache       *cacheBudget
	buffers     *buffers.Share // nil without Config.BufferPool

	brokers    *brokers.Client
	deployer   *deploy.Deployer
	takeover   *deploy.Takeover // only the goroutine of Run uses it
	locator    *locator.Locator
	stateDirs  *statedir.Dirs
	placements *placement.Checker
	outputs    *destination.Topics // nil before Run
	globals    *globals

	logger   *slog.Logger
	warnings brokers.Warnings
	state    atomic.Pointer[State]
	paused   atomic.Bool
	gaps     follow.Tally

	hasFirstTasks    atomic.Bool // in this session, or it is sure to get none
	awaitsOldVersion atomic.Bool // and nothing else keeps it from starting
	isStopping       atomic.Bool

	memberID           string // in a streams group
	droppedMember      string // in a classic group; see removeDroppedMember
	transactionTimeout time.Duration
	fencedAt           time.Time       // see leaveTwin
	rejecting          rejectingTopics // see app_rejection.go

	mu     sync.Mutex // guards the fields below, and the tasks of the session
	counts appCounts
	purged time.Time // when processed records were last deleted from repartition topics
}

// NewApp returns an App that runs a topology. It does not connect to the cluster yet; see [App.Run].
func NewApp(t *Topology, c Config) (*App, error) {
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
	c.renames = new(atomic.Pointer[deploy.Renames])
	t = new(*t) // see chooseWiring
	a := &App{instance: instance{topology: t, config: c, cache: &cacheBudget{max: c.CacheMaxBytes}}}
	a.logger = c.Logger.With("application", c.ApplicationID)
	a.warnings.Logger = a.logger
	a.buffers = a.newShare()
	a.brokers = brokers.New(brokers.Config{ApplicationID: c.ApplicationID, Brokers: c.Brokers, ExactlyOnce: !c.AtLeastOnce,
		MetadataMinAge: c.metadataMinAge(), MetadataMaxAge: c.MetadataMaxAge, ClientOptions: c.ClientOptions}, &a.warnings)
	a.brokers.Buffers = a.buffers
	a.deployer = newDeployer(&a.instance)
	a.takeover = &deploy.Takeover{ApplicationID: c.ApplicationID, Brokers: a.brokers, SetReady: a.awaitsOldVersion.Store}
	a.session.Store(newSession(&a.instance))
	a.locator = locator.New(c.ApplicationID, a.brokers, func() locator.Layout {
		d := a.layout.Load()
		return locator.Layout{IDs: d.ids, FromEnd: d.fromEnd, HasChangelogs: len(d.changelogs) > 0, FirstOffset: c.hooked().FirstOffset}
	})
	a.stateDirs = statedir.New(c.stateRoot(), c.StateCleanupDelay)
	a.placements = placement.NewChecker(a.keyLayout, a.logger)
	a.diskTrouble.Logger = a.logger
	if shared, isShared := c.hooked().Stores.(disk.Shared); isShared {
		a.openOnDisk, a.cache.holdInPool = shared.NewOpener(&a.diskTrouble)
	} else {
		a.openOnDisk = disk.NewOpener(c.DiskStoreMemory, &a.diskTrouble)
	}
	a.transactionTimeout = c.TransactionTimeout
	a.rejecting = rejectingTopics{}
	a.explainHeldResults()
	a.lastMetrics.Store(&Metrics{ApplicationID: c.ApplicationID})
	return a, nil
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
	a.isStopping.Store(false)
	defer context.AfterFunc(ctx, func() {
		a.isStopping.Store(true)
		time.AfterFunc(a.config.StopTimeout, end)
	})()
	a.lifetime = lifetime
	defer a.buffers.Join()()
	a.setState(StateJoining)
	err := a.adviseOnDenial(a.runSessions(ctx))
	a.awaitsOldVersion.Store(false)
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
	if err := a.brokers.Open(ctx); err != nil {
		return err
	}
	defer a.brokers.Close()
	if err := a.chooseWiring(ctx); err != nil {
		return err
	}
	a.outputs = destination.New(ctx, a.lifetime, a.brokers, a.config.metadataMinAge())
	a.checkOutputs(ctx)
	a.warnOfDisorder()
	defer a.claimStateDir()()
	if a.topology.usesStateDir() {
		a.stateDirs.Load()
	}
	defer a.placements.Watch()()
	defer a.closeGlobals()
	for first := true; ; first = false {
		err = a.runSession(ctx)
		a.hasFirstTasks.Store(false)
		if !errors.Is(err, errRejoin) && (first || !errors.Is(err, ctx.Err()) || err == nil) {
			return err
		}
		a.setState(StateJoining)
		if !errors.Is(err, errOtherMembers) {
			a.warnings.Log("joining the group again", "reason", err)
		} else if err := a.takeover.Await(ctx); err != nil {
			return err
		}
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

// runSession checks the state, and runs a new session.
func (a *App) runSession(ctx context.Context) (err error) {
	s := newSession(&a.instance)
	a.mu.Lock()
	a.session.Store(s)
	a.mu.Unlock()
	if err := s.waitForTopics(ctx); err != nil {
		return err
	}
	if err := s.awaitSnapshots(ctx); err != nil {
		return err
	}
	if a.globals == nil {
		if a.globals, err = a.startGlobals(ctx); err != nil {
			return err
		}
	}
	return s.run(ctx)
}

// Pause stops processing, including punctuations. The app remains in its group and keeps its tasks (KIP-834).
func (a *App) Pause() { a.setPaused(true) }

// Resume resumes processing after [App.Pause].
func (a *App) Resume() { a.setPaused(false) }

func (a *App) setPaused(paused bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.paused.Store(paused)
	switch client := a.session.Load().client; {
	case client == nil:
	case paused:
		client.PauseFetchTopics(a.layout.Load().sources...)
	default:
		client.ResumeFetchTopics(a.layout.Load().sources...)
	}
}

// Tasks returns the tasks that this instance is running.
func (a *App) Tasks() (ids []TaskID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.session.Load().tasks.sorted() {
		ids = append(ids, TaskID(t.id))
	}
	return ids
}

// CleanUp deletes this instance's state directories, so that its tasks restore their stores from the beginning of the
// changelogs (KafkaStreams.cleanUp). The app must not be running.
func (a *App) CleanUp() error { return a.stateDirs.RemoveAll() }

// claimStateDir gives the instance a state directory of its own, if it keeps anything there.
func (a *App) claimStateDir() (release func()) {
	keepsFiles := !a.config.AtLeastOnce
	for _, s := range a.topology.stores {
		keepsFiles = keepsFiles || s.backendOf() != nil
	}
	if a.config.StateDir == "" || !keepsFiles {
		return func() {}
	}
	release, err := a.stateDirs.Claim()
	if err != nil { // some file systems have no locks
		a.logger.Warn("cannot lock the state directory: make sure that no other instance uses it", "error", err)
		return func() {}
	}
	if a.stateDirs.Root() != a.config.stateRoot() {
		a.logger.Warn("another instance uses the state directory, so this one takes a subdirectory",
			"directory", a.stateDirs.Root(), "remedy", "give each its own Config.StateDir")
	}
	return release
}

// stateRoot returns the application's directory, or "" without a StateDir.
func (c Config) stateRoot() string {
	if c.StateDir == "" {
		return ""
	}
	return filepath.Join(c.StateDir, c.ApplicationID)
}
