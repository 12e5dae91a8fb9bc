package streams

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/admin"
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
	topology *Topology
	config   Config
	layout   atomic.Pointer[topicLayout]
	admin    *kadm.Client
	client   *kgo.Client
	globals  *globals

	// producer writes the records of all tasks. It is the same as a.client unless Config.ExactlyOnce is set; see
	// app_transaction.go.
	producer        *kgo.Client
	transactionalID string
	addsOffsets     bool // the brokers lack KIP-890, so AddOffsetsToTxn must precede offset commits

	member   *member // nil unless the group is a streams group
	memberID string  // in a streams group
	// mayRejoin is true if the app can use the streams group protocol. If the app's attempt to join with the classic
	// protocol is rejected, it then starts a new session, which tries the streams group protocol first.
	mayRejoin bool

	group    atomic.Pointer[groupInfo] // the latest assignment
	standbys *standbys
	opening  sync.WaitGroup // the goroutines that open tasks and standbys

	mu       sync.Mutex // guards the fields below except the channels; also held to set a.client and a.producer
	tasks    map[TaskID]*runningTask
	starting map[TaskID]context.CancelFunc
	early    map[partition]*early // records for tasks that are still starting
	unknown  map[partition]bool   // assigned partitions that are not in the topic layout yet
	failure  error
	aborted  bool // the current transaction cannot be committed, so the tasks have to restart
	paused   bool
	counts   appCounts
	// commitFailingSince is when commits began to fail with retriable errors. It is zero while commits succeed.
	commitFailingSince time.Time
	restored           map[TaskID]*RestoreMetrics // progress of the tasks that are restoring their stores
	stateDirLocks      map[TaskID]chan struct{}   // makes a task wait until its state directory is no longer in use
	cache              *cacheBudget
	purged             time.Time // when processed records were last deleted from repartition topics
	refusedSince       time.Time // when the group began rejecting this member over a protocol mismatch, or zero

	ready      chan *runningTask
	topicCheck chan struct{} // requests a check of the source topics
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
	a := &App{topology: t, config: c, stateDirLocks: map[TaskID]chan struct{}{}, cache: &cacheBudget{max: c.CacheMaxBytes}, tasks: map[TaskID]*runningTask{}, starting: map[TaskID]context.CancelFunc{},
		early: map[partition]*early{}, unknown: map[partition]bool{}, topicCheck: make(chan struct{}, 1), restored: map[TaskID]*RestoreMetrics{}, ready: make(chan *runningTask)}
	a.standbys = newStandbys(a)
	return a, nil
}

// setClient stores the client that is a member of the group. Run calls it, and so does the callback for assigned
// partitions, because the group may assign partitions before kgo.NewClient has returned to Run.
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
func (a *App) Run(ctx context.Context) (err error) {
	// By default, franz-go takes a connection that closes before its first response for wrong TLS or SASL settings, and
	// gives up. That suits only the first client. For all later ones, it means that a broker has stopped, so they retry.
	probe, err := a.newAdminClient()
	if err != nil {
		return err
	}
	a.admin = kadm.NewClient(probe)
	err = a.waitForTopics(ctx)
	probe.Close()
	if err != nil {
		return err
	}
	setup, err := a.newAdminClient(kgo.AlwaysRetryEOF())
	if err != nil {
		return err
	}
	defer setup.Close()
	a.admin = kadm.NewClient(setup)
	if a.globals, err = a.startGlobals(ctx); err != nil {
		return err
	}
	defer a.globals.close()
	for first := true; ; first = false {
		err = a.runSession(ctx, setup)
		if !errors.Is(err, errRejoin) && (first || !errors.Is(err, ctx.Err()) || err == nil) {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(rejoinDelay):
		}
	}
}

func (a *App) newAdminClient(options ...kgo.Opt) (*kgo.Client, error) {
	options = append(options, kgo.SeedBrokers(a.config.Brokers...))
	options = append(options, kgo.MetadataMaxAge(a.config.MetadataMaxAge), kgo.MetadataMinAge(a.config.metadataMinAge()))
	return kgo.NewClient(append(options, a.config.ClientOptions...)...)
}

// rejoinDelay is the time between attempts to join a group that has refused or removed this instance.
const rejoinDelay = 500 * time.Millisecond

// runSession joins the group with one protocol, and processes records until ctx is done or the instance has to leave.
func (a *App) runSession(ctx context.Context, setup *kgo.Client) (err error) {
	a.mu.Lock()
	a.client, a.member, a.standbys, a.failure = nil, nil, newStandbys(a), nil // discard state from an earlier session
	a.group.Store(nil)
	clear(a.starting)
	clear(a.restored)
	clear(a.early)
	clear(a.unknown)
	a.mu.Unlock()
	defer a.opening.Wait()
	features, err := a.features(ctx, setup)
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
	client, err := kgo.NewClient(a.options()...)
	if err != nil {
		return err
	}
	a.setClient(client)
	defer client.CloseAllowingRebalance()
	return a.process(ctx)
}

// features returns the features of the cluster. It waits until the brokers respond, because the previous session may
// have ended after losing contact with them.
func (a *App) features(ctx context.Context, client *kgo.Client) (*kmsg.ApiVersionsResponse, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "gregor-streams", "1"
	for {
		resp, err := req.RequestWith(ctx, client)
		if err == nil {
			return resp, nil
		} else if isFatal(err) {
			return nil, fmt.Errorf("streams: get cluster features: %w", err)
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(rejoinDelay):
		}
	}
}

// process runs the main loop. Afterward, it commits unless the loop has failed, and closes all tasks.
func (a *App) process(ctx context.Context) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	var watching sync.WaitGroup
	watching.Go(func() { a.watchTopics(running) })
	watching.Go(func() { a.cleanStateDirs(running) })
	err := a.loop(running)
	stop()
	watching.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, cancel := range a.starting {
		cancel()
	}
	if err == nil {
		last, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		err = a.commit(last)
	}
	a.standbys.close()
	if e := a.closeTasks(a.allTasks()); err == nil {
		err = e
	}
	return err
}

func (a *App) options() []kgo.Opt {
	opts := append(a.producerOptions(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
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

func (a *App) producerOptions() []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(a.config.Brokers...),
		kgo.MetadataMaxAge(a.config.MetadataMaxAge),
		kgo.MetadataMinAge(a.config.metadataMinAge()),
		kgo.RecordPartitioner(admin.ExplicitPartitioner{Partitioner: kgo.StickyKeyPartitioner(nil)}),
		kgo.ProducerLinger(5 * time.Millisecond),
		kgo.MaxBufferedRecords(100_000),
		kgo.AlwaysRetryEOF(),
	}
}

// startOffsets applies the [Latest] offset reset policy: a source with that policy starts at the end of the log if it
// has no committed offset.
func (a *App) startOffsets(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	for topic, partitions := range offsets {
		if !a.layout.Load().fromEnd[topic] {
			continue
		}
		for p, o := range partitions {
			if o.EpochOffset().Offset < 0 {
				partitions[p] = kgo.NewOffset().AtEnd()
			}
		}
	}
	return offsets, nil
}

// maxPollRecords is the maximum number of new records polled in one round. A rebalance waits until the current round
// has ended, so this also limits how long the rebalance is delayed.
const maxPollRecords = 2000

func (a *App) loop(ctx context.Context) error {
	lastCommit := time.Now()
	f := &follower{member: a.member, unread: map[partition]bool{}}
	for ctx.Err() == nil {
		if a.member != nil {
			if err := a.follow(ctx, f); err != nil && ctx.Err() == nil {
				return err
			}
		}
		wait, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		fetches := a.client.PollRecords(wait, maxPollRecords)
		cancel()
		if err := a.fatalError(fetches); err != nil && ctx.Err() == nil {
			return err
		}
		err := a.round(ctx, fetches, &lastCommit)
		a.client.AllowRebalance()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
	}
	return nil
}

// maxTakeoverWait is how long an app waits for members with a different protocol to leave its group. Java instances
// remain members after they have stopped, until their session times out. That takes 45 seconds by default, but an
// application can configure a longer timeout.
const maxTakeoverWait = 5 * time.Minute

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
	if waiting := time.Since(a.refusedSince) < maxTakeoverWait; waiting && a.mayRejoin {
		return errRejoin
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
	case kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.FencedLeaderEpoch:
		return false
	}
	return true
}

// round passes fetched records to the tasks, runs the tasks, and commits if a commit is due.
func (a *App) round(ctx context.Context, fetches kgo.Fetches, lastCommit *time.Time) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addReadyTasks()
	if g := a.group.Load(); g != nil && a.config.Standbys > 0 && a.member == nil {
		a.standbys.update(ctx, g.Standbys)
	}
	fetches.EachPartition(a.takeAll)
	if a.aborted {
		return a.restartTasks(ctx) // after takeAll, so that the restarted tasks do not get records from the old positions
	}
	if !a.paused {
		start := time.Now()
		err := a.runTasks(ctx)
		a.counts.busy += time.Since(start)
		if err != nil {
			return a.abortOn(err)
		}
	}
	if a.failure != nil {
		return a.failure
	}
	wanted := time.Since(*lastCommit) >= a.config.CommitInterval
	for _, t := range a.tasks {
		wanted = t.CommitWanted() || wanted
	}
	if !wanted {
		return nil
	}
	*lastCommit = time.Now()
	return a.commit(ctx)
}

// addReadyTasks adds the tasks that have restored their state.
func (a *App) addReadyTasks() {
	for {
		select {
		case t := <-a.ready:
			if t.ctx.Err() != nil { // the task was revoked in the meantime, and may be starting again
				a.fail(t.close())
				continue
			}
			delete(a.starting, t.id)
			delete(a.restored, t.id)
			a.tasks[t.id] = t
			t.out.start(a.producer)
			a.deliverEarly(t)
		default:
			return
		}
	}
}

// takeAll passes the records of a partition to its task.
func (a *App) takeAll(f kgo.FetchTopicPartition) {
	a.counts.polled += int64(len(f.Records))
	f.EachRecord(a.take)
	p := partition{f.Topic, f.FetchPartition.Partition}
	id, _ := a.layout.Load().taskOf(p)
	if t := a.tasks[id]; t != nil && t.queues[p] != nil {
		t.queues[p].end = f.HighWatermark
		t.queues[p].setFirst(f.Records)
	} else if e := a.early[p]; e != nil {
		e.end = f.HighWatermark
	}
}

// take passes a record to its task.
func (a *App) take(r *kgo.Record) {
	p := partition{r.Topic, r.Partition}
	id, ok := a.layout.Load().taskOf(p)
	if t := a.tasks[id]; ok && t != nil && t.queues[p] != nil {
		t.take(p, r)
		t.pauseOrResume(a, p)
		return
	}
	a.keepEarly(p, r)
}

// runTasks runs all tasks, at most Config.Workers at a time.
func (a *App) runTasks(ctx context.Context) error {
	var group sync.WaitGroup
	slots := make(chan struct{}, a.config.Workers)
	tasks := a.allTasks()
	errs := make([]error, len(tasks))
	for i, t := range tasks {
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			errs[i] = t.run(ctx, a)
		})
	}
	group.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	a.globals.setSeen(tasks)
	return nil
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
	a.paused = paused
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
