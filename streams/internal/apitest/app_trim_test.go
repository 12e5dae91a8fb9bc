package streams_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

// expiringStores has a store of each kind whose rows expire, after about a minute. testdata/expiring has the same topology.
func expiringStores(b *streams.Builder) {
	events := stream(b, "events")
	toResults := func(kind string, counted *streams.Table[streams.Windowed[string], int64]) {
		named := streams.ToStreamWithKey(counted, func(w streams.Windowed[string]) string { return fmt.Sprint(kind, w.Key, "@", w.Start.UnixMilli()) })
		streams.MapValues(named, func(n int64) string { return fmt.Sprint(n) }).To(topicOf("results"))
	}
	windows, sessions := streams.NewWindowStore("windows", plain, serde.Int64), streams.NewSessionStore("sessions", plain, serde.Int64)
	toResults("window ", streams.CountByWindow(events.GroupByKey().WindowedBy(streams.Tumbling(time.Minute).WithGrace(0)), windows))
	toResults("session ", streams.CountBySession(events.GroupByKey().WindowedBySession(streams.Sessions(time.Minute).WithGrace(0)),
		sessions))
	near := streams.JoinWindow{Before: 20 * time.Second, After: 20 * time.Second, Grace: 20 * time.Second}
	streams.JoinStreams(events, stream(b, "others"), near, first, streams.WithStoreName("j")).To(topicOf("results"))
	rows := streams.TableFrom(b, topicOf("rows"), kv("versions").WithHistory(time.Minute))
	found := streams.JoinStreamTable(stream(b, "lookups"), rows, func(_, name, row string) string { return name + "=" + row })
	streams.SelectKey(found, func(_, result string) string { return strings.Split(result, "=")[0] }).To(topicOf("results"))
}

func expiringStoresOnDisk(b *streams.Builder) {
	streams.WithDefaultBackend(diskstore.Pebble)(b)
	expiringStores(b)
}

const (
	windowsLog, sessionsLog = "app-windows-changelog", "app-sessions-changelog"
	joinLog, versionsLog    = "app-j-this-join-store-changelog", "app-versions-changelog"
)

var expiringLogs = []string{windowsLog, sessionsLog, joinLog, versionsLog}

var expiringInputs = []string{"events", "others", "rows", "lookups"}

// expiringFeed writes the input of expiringStores in steps of half a minute, and knows the results. Those of each step depend on the
// rows that the last step has left in each store.
type expiringFeed struct {
	*cluster
	at, sessionStart int64
	steps            int
	counts           map[string]int
	want, got        map[string]string
	results          *kgo.Client
}

const (
	feedStep        = 30_000
	eventsInAStep   = 300
	aYear           = 365 * 24 * time.Hour
	eagerTrimPeriod = time.Millisecond
)

// eagerBroker applies retention and compaction at once, to each topic that has them.
var eagerBroker = []gregortest.Option{gregortest.With("log.retention.check.interval.ms", "20"), gregortest.With("log.cleaner.backoff.ms", "20"),
	gregortest.With("log.roll.ms", "100"), gregortest.With("log.cleaner.min.cleanable.ratio", "0"), gregortest.With("log.retention.ms", "-1")}

func newExpiringFeed(c *cluster, age time.Duration) *expiringFeed {
	for _, topic := range append(slices.Clone(expiringInputs), "results") {
		c.create(topic, 1)
	}
	results, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.ConsumeTopics("results"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	c.check(nil, err)
	c.t.Cleanup(results.Close)
	f := &expiringFeed{cluster: c, counts: map[string]int{}, want: map[string]string{}, got: map[string]string{}, results: results}
	f.jumpTo(age)
	c.send("rows", "lasting", "row", f.at)
	return f
}

// jumpTo goes on at a whole minute, by which all open windows and sessions have ended.
func (f *expiringFeed) jumpTo(age time.Duration) {
	f.at = time.Now().Add(-age).Truncate(time.Minute).UnixMilli()
	f.sessionStart = f.at
}

func (f *expiringFeed) count(result string) {
	f.counts[result]++
	f.want[result] = fmt.Sprint(f.counts[result])
}

func (f *expiringFeed) lookUp(key string, at int64, row string) {
	name := fmt.Sprint("lookup ", key, "@", at)
	f.send("lookups", key, name, at)
	f.want[name] = name + "=" + row
}

func (f *expiringFeed) sendEvent(key string, at, sessionStart int64) {
	f.send("events", key, "event", at)
	f.count(fmt.Sprint("window ", key, "@", at-at%60_000))
	f.count(fmt.Sprint("session ", key, "@", sessionStart))
}

// step writes half a minute of input, and waits for its results.
func (f *expiringFeed) step() {
	f.t.Helper()
	if f.at > f.sessionStart {
		partner := fmt.Sprint("single ", f.steps-1)
		f.send("others", partner, "other", f.at)
		f.want[partner] = "event"
		f.lookUp("k0", f.at-feedStep/2, fmt.Sprint(f.at-feedStep/2))
		f.lookUp("lasting", f.at, "row")
	}
	for i := range int64(eventsInAStep) {
		key, at := fmt.Sprint("k", i%5), f.at+i*feedStep/eventsInAStep
		f.sendEvent(key, at, f.sessionStart+i%5*feedStep/eventsInAStep)
		f.send("rows", key, fmt.Sprint(at), at)
	}
	f.at += feedStep
	f.sendEvent(fmt.Sprint("single ", f.steps), f.at-1, f.at-1)
	f.steps++
	f.flush()
	f.awaitCommits()
	f.awaitResults()
}

func (f *expiringFeed) awaitCommits() {
	f.t.Helper()
	ends, err := f.admin.ListEndOffsets(f.t.Context(), expiringInputs...)
	f.check(nil, err)
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(ms(10)) {
		commits, err := f.admin.FetchOffsets(f.t.Context(), "app")
		isBehind := func(topic string) bool { return commits[topic][0].At < ends[topic][0].Offset }
		if err == nil && !slices.ContainsFunc(expiringInputs, isBehind) {
			return
		} else if time.Now().After(deadline) {
			f.t.Fatalf("step %d was not committed: %v %v", f.steps, commits, err)
		}
	}
}

func (f *expiringFeed) awaitResults() {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), 15*time.Second)
	defer cancel()
	for !maps.Equal(f.got, f.want) && ctx.Err() == nil {
		for r := range f.results.PollFetches(ctx).RecordsAll() {
			if r.Value != nil {
				f.got[string(r.Key)] = string(r.Value)
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(f.want)) {
		if f.got[key] != f.want[key] {
			f.t.Errorf("%s is %q, want %q", key, f.got[key], f.want[key])
		}
	}
	if !maps.Equal(f.got, f.want) {
		f.t.Fatalf("after step %d, there are %d results, want %d", f.steps, len(f.got), len(f.want))
	}
}

func (c *cluster) logBounds(topic string) (start, end int64) {
	starts, err := c.admin.ListStartOffsets(c.t.Context(), topic)
	c.check(nil, errors.Join(err, starts.Error()))
	return starts[topic][0].Offset, c.recordsIn(topic)
}

// levelOff goes on for some retention periods. No changelog may keep more than four periods have written.
func (f *expiringFeed) levelOff(periods int) {
	for range periods {
		f.step()
		f.step()
		for _, topic := range expiringLogs {
			recordsInAPeriod := int64(2 * eventsInAStep)
			if topic == sessionsLog {
				recordsInAPeriod *= 2 // each event also deletes a session
			}
			waitUntil(f.t, "a trim of "+topic, func() bool {
				start, end := f.logBounds(topic)
				return end-start <= 4*recordsInAPeriod
			})
		}
	}
}

// awaitCleanup waits until the brokers have applied retention and compaction to records that are later than all others.
func (c *cluster) awaitCleanup() {
	c.t.Helper()
	for range 2 {
		for _, policy := range []string{"delete", "compact"} {
			topic := fmt.Sprint("cleanup-", time.Now().UnixNano())
			c.check(c.admin.CreateTopic(c.t.Context(), 1, -1, map[string]*string{"cleanup.policy": &policy, "retention.ms": new("3600000")}, topic))
			for _, age := range []time.Duration{2 * aYear, aYear, 0} {
				c.send(topic, "k", "v", time.Now().Add(-age).UnixMilli())
				c.flush()
			}
			waitUntil(c.t, "the policy "+policy, func() bool { return c.firstRecordOf(topic).Offset > 0 })
		}
	}
}

func (c *cluster) firstRecordOf(topic string) *kgo.Record {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.ConsumeTopics(topic), kgo.MetadataMinAge(ms(50)))
	c.check(nil, err)
	defer client.Close()
	for {
		fetches := client.PollRecords(c.t.Context(), 1)
		if c.check(nil, c.t.Context().Err()); !fetches.Empty() {
			return fetches.Records()[0]
		}
	}
}

func (l *logBook) wantNoWarning(t *testing.T) {
	t.Helper()
	if strings.Contains(l.String(), "level=WARN") {
		t.Errorf("the app has warned:\n%s", l)
	}
}

// createAsJava creates the changelogs with the configs that Java and version 0.7 set.
func (c *cluster) createAsJava() {
	for topic, policy := range map[string]string{windowsLog: "compact,delete", sessionsLog: "compact,delete", joinLog: "delete", versionsLog: "compact"} {
		key := map[bool]string{false: "retention.ms", true: "min.compaction.lag.ms"}[topic == versionsLog]
		configs := map[string]*string{"cleanup.policy": &policy, key: new("86460000"), "message.timestamp.type": new("CreateTime")}
		c.check(c.admin.CreateTopic(c.t.Context(), 1, -1, configs, topic))
	}
}

func TestChangelogsKeepTheRowsOfOldEvents(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		f := newExpiringFeed(startCluster(t, nil, eagerBroker...), aYear)
		if isExisting := config.AtLeastOnce; isExisting {
			f.createAsJava()
		}
		var log logBook
		config.Logger = log.logger()
		r := f.run(config, expiringStores)
		f.step()
		r.close()
		f.awaitCleanup()
		f.run(config, expiringStores)
		f.step()
		if at := f.firstRecordOf(joinLog).Timestamp.UnixMilli(); at != f.sessionStart {
			t.Errorf("the first row has the timestamp %d, but its event has %d", at, f.sessionStart)
		}
		log.wantNoWarning(t)
	})
}

// In the end, the state directory is behind the start of its changelogs.
func TestChangelogsLevelOff(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		f := newExpiringFeed(startCluster(t, nil, gregortest.With("trash.retention.ms", "3600000")), aYear)
		var log logBook
		config.Logger, config.RepartitionPurgeInterval, config.StateDir = log.logger(), eagerTrimPeriod, t.TempDir()
		runFor := func(periods int, build func(*streams.Builder)) {
			r := f.run(config, build)
			f.levelOff(periods)
			f.step()
			r.close()
		}
		runFor(5, expiringStores)
		for range 5 { // each run is shorter than the retention
			runFor(0, expiringStoresOnDisk)
		}
		runFor(5, expiringStoresOnDisk)
		runFor(5, expiringStores)
		log.wantNoWarning(t)
		runFor(1, expiringStoresOnDisk)
		if text := log.String(); strings.Count(text, "level=WARN") != 1 || !strings.Contains(text, `restoring it from the changelogs" application=app task=1_0`) {
			t.Errorf("only the versioned store has to start over:\n%s", text)
		}
		if trash, err := admin.New(f.client, time.Minute).Trash.List(t.Context(), wire.TrashQuery{}); err != nil || len(trash.Entries) > 0 {
			t.Errorf("the trash has %v: %v", trash, err)
		}
	})
}

func TestChangelogLevelsOffBehindARowFromTheFuture(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"L": 1, "R": 1, "out": 1}, eagerBroker...)
	join := func(b *streams.Builder) {
		streams.JoinStreams(stream(b, "L"), stream(b, "R"), streams.Within(time.Second).WithGrace(0), first,
			streams.WithStoreName("j")).To(topicOf("out"))
	}
	const future = 1_000_000_000
	c.send("L", "ahead", "row", future)
	for i := range int64(3000) {
		c.send("L", "k", "v", 1+i)
	}
	c.flush()
	r := c.run(streams.Config{RepartitionPurgeInterval: eagerTrimPeriod}, join)
	c.waitUntilCommitted(r)
	waitUntil(t, "a trim", func() bool {
		start, end := c.logBounds(joinLog)
		return end-start <= 1001
	})
	r.close()
	c.send("R", "ahead", "other", future)
	c.flush()
	c.run(streams.Config{}, join)
	c.waitForTable("out", map[string]string{"ahead": "row"})
}

// The rows do not fit in the memory of a survey, and some arrive out of order, are deleted, or are too old to count.
func TestRewriteKeepsALargeVersionedStore(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c := startCluster(t, map[string]int32{"rows": 1, "lookups": 1, "out": 1})
		build := func(b *streams.Builder) {
			rows := streams.TableFrom(b, topicOf("rows"), kv("versions").WithHistory(time.Second))
			streams.JoinStreamTable(stream(b, "lookups"), rows, func(_, _, row string) string { return strings.TrimSpace(row) }).To(topicOf("out"))
		}
		const keys, end = 1000, 100_000
		want := map[string]string{}
		for i := range int64(keys) {
			key, at := fmt.Sprint("k", i), 10*i
			c.send("rows", key, "first", at)
			c.send("rows", key, fmt.Sprintf("%-10000d", i), at+5)
			c.send("rows", key, "out of order", at+3)
			want[key] = fmt.Sprint(i)
		}
		c.send("rows", "k1", "null", end/2)
		delete(want, "k1")
		c.send("rows", "k2", "after the lookup", end)
		c.send("rows", "k3", "too old", end/2)
		c.flush()
		config.RepartitionPurgeInterval = -1
		c.runToEnd(config, build)
		config.RepartitionPurgeInterval = eagerTrimPeriod
		r := c.run(config, build)
		waitUntil(t, "a trim", func() bool {
			start, _ := c.logBounds(versionsLog)
			return start > 3*keys
		})
		r.close()
		for i := range keys {
			c.send("lookups", fmt.Sprint("k", i), "lookup", end-1)
		}
		c.flush()
		c.run(config, build)
		c.waitForTable("out", want)
	})
}

func TestRestoreFailsIfLiveRowsWereDeleted(t *testing.T) {
	t.Parallel()
	for topic, store := range map[string]string{windowsLog: "windows", sessionsLog: "sessions", joinLog: "j-this-join-store", versionsLog: "versions"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			f := newExpiringFeed(startCluster(t, nil), time.Hour)
			onDisk := streams.Config{StateDir: t.TempDir()}
			r := f.run(onDisk, expiringStoresOnDisk)
			f.step()
			r.close()
			_, end := f.logBounds(topic)
			end-- // the last transaction's marker
			if hasUniqueRows := topic == joinLog || topic == versionsLog; hasUniqueRows {
				end /= 2
			}
			f.trim(topic, end)
			f.runToEnd(onDisk, expiringStoresOnDisk) // it has the rows

			elsewhere := streams.Config{StateDir: t.TempDir()}
			for range 2 {
				err := f.run(elsewhere, expiringStoresOnDisk).wantFailure("were deleted", topic, "gregor streams reset app", "AllowStateChanges")
				if refusal, ok := errors.AsType[*streams.StateError](err); !ok || refusal.Changes[0].Name != store {
					t.Fatalf("got %#v", err)
				}
			}
			f.runToEnd(streams.Config{AllowStateChanges: []string{store}}, expiringStores)
			f.runToEnd(elsewhere, expiringStoresOnDisk)
		})
	}
}

func TestRestoreAcceptsDeletedRowsThatNoStoreNeeds(t *testing.T) {
	t.Parallel()
	f := newExpiringFeed(startCluster(t, nil), time.Hour)
	var log logBook
	config := streams.Config{Logger: log.logger(), RepartitionPurgeInterval: -1}
	r := f.run(config, expiringStores)
	for range 3 {
		f.step()
	}
	r.close()
	f.trim(windowsLog, 2*eventsInAStep+eventsInAStep/2) // the updates of the open windows are superseded
	f.trim(joinLog, eventsInAStep)
	f.run(config, expiringStores)
	f.step()
	log.wantNoWarning(t)
}

func TestMissingPermissionsForChangelogsAreReported(t *testing.T) {
	t.Parallel()
	f := newExpiringFeed(startCluster(t, nil, gregortest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		gregortest.With("allow.everyone.if.no.acl.found", "true"), gregortest.With("log.retention.ms", "-1")), time.Hour)
	f.createAsJava()
	allow := func(operations ...kadm.ACLOperation) {
		f.check(f.admin.CreateACLs(t.Context(), kadm.NewACLs().Topics(expiringLogs...).Allow("User:*").AllowHosts("*").
			Operations(operations...).ResourcePatternType(kadm.ACLPatternLiteral)))
	}
	run := func(steps int) *logBook {
		var log logBook
		r := f.run(streams.Config{AtLeastOnce: true, Logger: log.logger(), RepartitionPurgeInterval: eagerTrimPeriod}, expiringStores)
		defer r.close()
		for range steps {
			f.step()
		}
		return &log
	}
	allow(kadm.OpRead, kadm.OpWrite)
	run(5).waitFor(t, "allow DescribeConfigs and AlterConfigs", "a changelog keeps growing", "needs Delete")
	if _, end := f.logBounds(versionsLog); end != 5*eventsInAStep+1 {
		t.Errorf("a changelog that cannot be trimmed was rewritten, and has %d records", end)
	}
	allow(kadm.OpDescribeConfigs, kadm.OpDelete)
	run(1).waitFor(t, `run "gregor topic alter app-windows-changelog -c cleanup.policy=compact,delete -c retention.bytes=-1 -c retention.ms=-1"`,
		`run "gregor topic alter app-versions-changelog -c cleanup.policy=delete -c retention.bytes=-1 -c retention.ms=-1"`)
	allow(kadm.OpAlterConfigs)
	run(1).wantNoWarning(t)
}

// A standby that has missed a rewrite starts over, because the new records do not say which keys were deleted.
func TestStandbyFollowsTrimsThatOvertakeIt(t *testing.T) {
	t.Parallel()
	f := newExpiringFeed(startCluster(t, nil), time.Hour)
	config := streams.Config{RepartitionPurgeInterval: eagerTrimPeriod, Standbys: 1}
	f.send("rows", "deleted", "row", f.at)
	holds := [2]*heldChangelogs{{}, {}}
	var instances [2]*instance
	for i, hold := range holds {
		config.ClientOptions = []kgo.Opt{kgo.WithHooks(hold)}
		instances[i] = f.run(config, expiringStores)
	}
	hasCaughtUp := func(r *instance) bool {
		m := r.app.Metrics()
		return len(m.Tasks) == 1 && len(m.Standbys) == 1 && m.Standbys[0].Restored > 0 && m.Standbys[0].Remaining == 0
	}
	f.step()
	waitUntil(t, "the standbys", func() bool { return hasCaughtUp(instances[0]) && hasCaughtUp(instances[1]) })
	owner := slices.IndexFunc(instances[:], func(r *instance) bool { return r.app.Tasks()[0].Subtopology == 1 })
	heir, hold := instances[1-owner], holds[1-owner]
	hold.Lock()
	release := sync.OnceFunc(hold.Unlock)
	defer release()
	f.step()
	f.send("rows", "deleted", "null", f.at)
	f.levelOff(5)
	before := heir.app.Metrics().Standbys[0].Restored
	release()
	waitUntil(t, "the standby", func() bool {
		return hasCaughtUp(heir) && heir.app.Metrics().Standbys[0].Restored > before+eventsInAStep
	})
	instances[owner].close()
	f.send("lookups", "deleted", "must find nothing", f.at)
	f.step()
}

// heldChangelogs holds up a client's fetches from the changelog of the versioned store while it is locked.
type heldChangelogs struct{ sync.Mutex }

func (h *heldChangelogs) OnFetchBatchRead(_ kgo.BrokerMetadata, topic string, _ int32, _ kgo.FetchBatchMetrics) {
	if topic == versionsLog {
		h.Lock()
		defer h.Unlock()
	}
}
