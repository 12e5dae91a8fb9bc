package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/service/streamsreset"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/test/harness"
)

// shop is an application that counts the payments of known customers. Each payment has the key of one of four customers.
type shop struct {
	resetNode
	config streams.Config
	totals streams.KVStore[string, int64]
	more   func(b *streams.Builder, payments *streams.Stream[string, string]) // adds to the topology; may be nil
}

func startShop(t *testing.T, customerConfigs string) *shop {
	return startResetNode(t).newShop(customerConfigs)
}

func startResetCluster(t *testing.T) resetNode {
	cluster := gregortest.StartCluster(t, 3, gregortest.With("group.initial.rebalance.delay.ms", "0"))
	n := resetNode{T: t, sh: newShell(t), addr: cluster.Seeds()[0]}
	n.sh.set("GREGOR_BOOTSTRAP", cluster.Addrs())
	n.admin = admin.New(n.client(), time.Minute)
	return n
}

func (n resetNode) newShop(customerConfigs string) *shop {
	s := &shop{resetNode: n, totals: streams.NewKVStore("totals", serde.String, serde.Int64)}
	s.config = streams.Config{ApplicationID: "shop", Brokers: []string{s.addr}, CommitInterval: 20 * time.Millisecond, CacheMaxBytes: -1}
	s.want(0, "topic create payments -p 1")
	s.want(0, "topic create customers -p 1 "+customerConfigs)
	s.send("customers", 4, 48*time.Hour)
	return s
}

func (n resetNode) send(topic string, records int, age time.Duration) {
	var lines strings.Builder
	for i := range records {
		fmt.Fprintf(&lines, `{"key":"c%d","value":"v","timestamp":%d}`, i%4, time.Now().Add(-age).UnixMilli())
	}
	n.sh.must(lines.String(), "produce", topic, "--json")
}

func stringTopic(name string) streams.Topic[string, string] {
	return streams.NewTopic(name, serde.String, serde.String)
}

func (s *shop) build(onTotal func(int64)) *streams.Builder {
	b := streams.NewBuilder()
	payments := streams.StreamFrom(b, stringTopic("payments"))
	customers := streams.TableFrom(b, stringTopic("customers"))
	joined := streams.JoinStreamTable(payments, customers, func(_, payment, _ string) string { return payment })
	all := streams.GroupBy(joined.WithSerdes(serde.String, serde.String), func(_, _ string) string { return "all" })
	all.Count(s.totals).ToStream().ForEach(func(_ string, n int64) { onTotal(n) })
	if s.more != nil {
		s.more(b, payments)
	}
	return b
}

// total runs the shop until it has read all input and has counted at least to a number. It returns the last count that it has
// computed, or 0. The lag alone does not tell: the input's offsets can be committed before the repartition topic shows a lag.
func (s *shop) total(atLeast int64) int64 {
	s.Helper()
	var last atomic.Int64
	if err := s.runUntil(s.build(last.Store), s.config, func() bool { return last.Load() >= atLeast }); err != nil {
		s.Fatal(err)
	}
	return last.Load()
}

// runToEnd runs an application until its group has no lag, or until it fails.
func (n resetNode) runToEnd(b *streams.Builder, config streams.Config) error {
	n.Helper()
	return n.runUntil(b, config, func() bool { return true })
}

// runUntil is like runToEnd, but also waits for a result.
func (n resetNode) runUntil(b *streams.Builder, config streams.Config, hasResult func() bool) error {
	n.Helper()
	topology, err := b.Build()
	if err != nil {
		n.Fatal(err)
	}
	app, err := streams.NewApp(topology, config)
	if err != nil {
		n.Fatal(err)
	}
	ctx, stop := context.WithCancel(n.Context())
	var running sync.WaitGroup
	running.Go(func() { err = app.Run(ctx); stop() })
	await := func(what string, holds func(admin.Group) bool) {
		if err := harness.Await(n.Context(), time.Minute, harness.Until(what, func() bool {
			g, _ := n.admin.Groups.Describe(n.Context(), config.ApplicationID)
			return holds(g)
		})); err != nil {
			n.Error(err)
		}
	}
	await("the input is read", func(g admin.Group) bool {
		return ctx.Err() != nil || len(g.Members) > 0 && len(g.Offsets) > 0 && g.Lag == 0 && !g.LagUnknown && hasResult()
	})
	stop()
	running.Wait()
	await("the group is empty", func(g admin.Group) bool { return len(g.Members) == 0 })
	return err
}

func (s *shop) wantTotal(want int64) {
	s.Helper()
	if got := s.total(want); got != want {
		s.Fatalf("the total is %d, want %d", got, want)
	}
}

// plan returns the result of a dry run.
func (n resetNode) plan(status int, line string) (plan streamsreset.Plan) {
	n.Helper()
	r := n.sh.exits(status, "streams reset --dry-run -o json "+line)
	if err := json.Unmarshal([]byte(r.stdout), &plan); err != nil {
		n.Fatalf("%v\n%s", err, r.text())
	}
	return plan
}

func (n resetNode) commits(group string) map[admin.TopicPartition]admin.Commit {
	commits, err := n.admin.Groups.Commits(n.Context(), group)
	if err != nil {
		n.Fatal(err)
	}
	return commits
}

func TestResetReadsTablesFromTheirStart(t *testing.T) {
	t.Parallel()
	s := startShop(t, "")
	s.send("payments", 8, 36*time.Hour)
	s.send("payments", 20, 0)
	s.wantTotal(28)
	s.want(0, "streams reset shop --to @-1d -y", "customers table the manifest says so", "customers 0 4 0 -4", "payments 0 28 8 -20")
	s.want(0, "streams reset shop --to @-1d -y", "customers table an earlier reset", "customers 0 0 0")
	s.send("payments", 20, 0)
	s.wantTotal(40)
	s.want(1, "streams reset shop -y --stream-topic customers", "it fills a table")
}

func TestResetWithoutManifestLooksForTables(t *testing.T) {
	t.Parallel()
	n := startResetNode(t)
	n.want(0, "topic create -p 1 unnamed named")
	n.want(0, "topic create -p 1 -c cleanup.policy=compact compacted")
	n.createInternal("java-unnamed-STATE-STORE-0000000001-changelog", "java-rows-changelog")
	for _, topic := range []string{"unnamed", "named", "compacted", "java-rows-changelog"} {
		n.send(topic, 3, 0)
	}
	n.commit("java", streamTime, "in", "unnamed", "named", "compacted")
	const reset = "streams reset java --to latest "
	n.want(0, reset+"--dry-run", "unnamed 0 3 0", "compacted 0 3 0", "--stream-topic compacted", " named 0 3 3",
		"cannot tell whether topic named fills a table, which would lack the rows of its first 3 offsets", "--table-topic named")
	if plan := n.plan(0, "java"); len(plan.Warnings) > 0 {
		t.Errorf("all inputs are read from their start, but: %q", plan.Warnings)
	}
	if plan := n.plan(0, "java --to latest --table-topic named --stream-topic in,compacted"); len(plan.Warnings) > 0 {
		t.Errorf("all uses are known, but: %q", plan.Warnings)
	}
	n.want(0, reset+"-y --stream-topic compacted", "compacted 0 3 3", "--table-topic named")
	n.want(0, reset+"-y --table-topic named", " named 0 3 0", "unnamed 0 0 0") // the remedy also works afterwards

	// With topology optimization, Java reports the input of a table as its changelog.
	join := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	join.Group, join.MemberID, join.ProcessID, join.RebalanceTimeoutMillis = "group", "member", new("process"), 1000
	join.ActiveTasks, join.StandbyTasks, join.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	join.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
		{SubtopologyID: "0", SourceTopics: []string{"named"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "named"}}}}}
	leave := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	leave.Group, leave.MemberID, leave.MemberEpoch = "group", "member", -1
	coordinator := kit.NewCoordinator(n.client(), "group")
	for _, request := range []kmsg.Request{join, leave} {
		response, err := coordinator.Request(t.Context(), request)
		if err != nil || response.(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode != 0 {
			t.Fatalf("%v: %+v", err, response)
		}
	}
	n.want(0, "streams reset group --to latest --dry-run", "named table the group's topology", "named 0 - 0")
}

func TestResetOfStateFromAnEarlierRelease(t *testing.T) {
	t.Parallel()
	s := startShop(t, "")
	s.send("payments", 8, 0)
	s.wantTotal(8)
	m, err := manifest.Parse([]byte(s.sh.must("", "consume", "shop"+manifest.TopicSuffix, "-e")))
	if err != nil {
		t.Fatal(err)
	}
	for name, store := range m.Stores {
		store.Inputs, store.From = nil, nil
		m.Stores[name] = store
	}
	for name, in := range m.Inputs {
		in.Use = ""
		m.Inputs[name] = in
	}
	s.writeManifest("shop", strings.ReplaceAll(string(m.Encode()), "\n", ""))
	s.want(0, "topic delete shop"+manifest.PositionsSuffix)
	s.want(0, "streams reset shop --to latest --dry-run", "customers 0 4 0", "cannot tell whether topic payments fills a table")

	s.want(0, "topic trim payments --before 3")
	s.want(1, "streams reset shop -y", "has lost 3 of the 8 offsets")
	s.send("payments", 1, 0)
	s.wantTotal(9)
	s.want(1, "streams reset shop -y", "has lost 3 of the 9 offsets", "payments stream the manifest says so")
}

func TestResetAfterAGapWorksAsPrinted(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*shop){
		"trimmed": func(s *shop) {
			s.send("payments", 3, 0)
			s.want(0, "topic trim payments --before latest")
		},
		"recreated": func(s *shop) {
			s.want(0, "topic delete payments")
			s.want(0, "topic create payments -p 1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startShop(t, "-c cleanup.policy=compact")
			s.send("payments", 4, 0)
			s.wantTotal(4)
			lose(s)
			s.send("payments", 2, 0)
			err := s.runUntil(s.build(func(int64) {}), s.config, func() bool { return false })
			_, remedy, _ := strings.Cut(fmt.Sprint(err), `run "gregor `)
			command, _, found := strings.Cut(remedy, `"`)
			if !found {
				t.Fatalf("the error has no command: %v", err)
			}
			s.want(0, command+" --yes") // in place of the answer on a terminal
			s.wantTotal(2)
		})
	}
}

func TestResetRefusesStateThatCannotBeComputedAgain(t *testing.T) {
	t.Parallel()
	s := startShop(t, "-c cleanup.policy=compact")
	s.send("payments", 40, 0)
	s.wantTotal(40)
	s.want(0, "topic trim payments --before latest")
	s.send("payments", 4, 0)
	const missing = "topic payments has lost 40 of the 40 offsets"
	s.want(1, "streams reset shop --dry-run", "would lose rows of store totals that cannot be computed again", missing, "--accept-loss")
	plan := s.plan(1, "shop")
	if m := plan.Missing; len(m) != 1 || m[0].Topic != "payments" || *m[0].Offsets != 40 {
		t.Errorf("missing: %+v", m)
	}
	s.want(1, "streams reset shop -y", "nothing was changed", missing, "--accept-loss")
	s.wantTotal(44)
	s.sh.undo(s.sh.says("streams reset shop -y --accept-loss", "lost rows of store totals"))
	s.send("payments", 1, 0)
	s.wantTotal(45)

	s.want(0, "streams reset shop -y --accept-loss")
	s.want(0, "streams reset shop -y") // there is no state left to lose
	s.wantTotal(5)
	s.plan(0, "shop") // the new state has none of the input that is gone

	s.want(0, "group delete shop")
	s.want(0, "topic trim payments --before 42")
	s.send("payments", 1, 0)
	s.sh.undo(s.sh.says("streams reset shop -y --accept-loss", "has lost 2 of the 5 offsets"))
	s.wantTotal(6) // from the positions that outlast the offsets
	s.want(0, "topic delete payments")
	s.want(0, "topic create payments -p 1")
	s.want(1, "streams reset shop -y", "topic payments was deleted after the application read it", "--accept-loss")
	s.config.Errors.OnGap = func(*streams.GapError) streams.ErrorAction { return streams.Skip }
	for _, total := range []int64{7, 8} { // the store keeps its rows, however often the application runs
		s.send("payments", 1, 0)
		s.wantTotal(total)
		s.want(1, "streams reset shop -y", "topic payments was deleted after the application read it", "--accept-loss")
	}
	s.config.Errors.OnGap = nil
	s.want(0, "streams reset shop -y --accept-loss")
	s.wantTotal(2)
	s.plan(0, "shop")

	s.send("payments", 3, 0) // the app would stop at this gap, and its error advises the reset
	s.want(0, "topic trim payments --before 4")
	s.want(0, "streams reset shop -y --accept-loss")
	s.wantTotal(1)
}

func TestResetNeedsNoFlagIfNothingIsLost(t *testing.T) {
	t.Parallel()
	n := startResetNode(t)
	n.want(0, "topic create -p 1 clicks rows")
	n.send("rows", 8, 0)
	n.want(0, "topic trim rows --before 2")
	n.want(0, "topic alter rows -c cleanup.policy=compact") // as if compaction had moved its start
	n.createInternal("java-totals-changelog", "empty-totals-changelog")
	n.send("java-totals-changelog", 1, 0)
	n.commit("java", streamTime, "rows")
	n.plan(0, "java")
	n.plan(1, "java --stream-topic rows")

	n.send("clicks", 4, 72*time.Hour)
	n.send("clicks", 4, 48*time.Hour)
	n.send("clicks", 4, 0)
	b := streams.NewBuilder()
	byMinute := streams.StreamFrom(b, stringTopic("clicks")).GroupByKey().WindowedBy(streams.Tumbling(time.Minute).WithGrace(0))
	streams.CountByWindow(byMinute, streams.NewWindowStore("minutes", serde.String, serde.Int64))
	streams.StreamFrom(b, stringTopic("in")).ForEach(func(_, _ string) {})
	config := streams.Config{ApplicationID: "go", Brokers: []string{n.addr}, CommitInterval: 20 * time.Millisecond}
	if err := n.runToEnd(b, config); err != nil {
		t.Fatal(err)
	}
	n.want(0, "topic trim in --before latest")
	n.want(0, "topic trim clicks --before 4")
	n.plan(0, "go") // no store is built from "in", and the windows of the first clicks have expired
	n.want(0, "topic trim clicks --before 9")
	n.plan(1, "go")

	n.commit("empty", streamTime, "in")
	n.plan(0, "empty")
}

func TestDryRunNamesWhatMakesAReplayDiffer(t *testing.T) {
	t.Parallel()
	s := startShop(t, "-c cleanup.policy=compact")
	s.more = func(b *streams.Builder, _ *streams.Stream[string, string]) {
		streams.GlobalTableFrom(b, stringTopic("rates"))
	}
	s.config.IdleTimeout = time.Minute
	s.want(0, "topic create rates -p 1")
	s.send("payments", 4, 0)
	s.wantTotal(4)
	s.want(0, "topic alter payments -p 3")
	got := map[string]string{}
	for _, d := range s.plan(0, "shop").Differences {
		got[d.Topic] = d.Cause
	}
	if want := map[string]string{"customers": "compacted", "rates": "global", "payments": "grown", "": "clock"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	s.want(0, "streams reset shop --dry-run", "a replay can differ: table customers is compacted", "has grown from 1 to 3 partitions")
}

func TestCountsGoOnAfterResetAndUndo(t *testing.T) {
	t.Parallel()
	for _, onDisk := range []bool{false, true} {
		t.Run(fmt.Sprint("disk=", onDisk), func(t *testing.T) {
			t.Parallel()
			var s *shop
			if onDisk {
				s = startResetCluster(t).newShop("")
				s.totals, s.config.GroupProtocol = s.totals.WithBackend(diskstore.Pebble), streams.StreamsProtocol
			} else {
				s = startShop(t, "")
				s.config.GroupProtocol = streams.ClassicProtocol
			}
			s.config.StateDir = t.TempDir()
			withStore := func(name string, wanted bool) {
				s.more = func(_ *streams.Builder, payments *streams.Stream[string, string]) {
					some := payments.Filter(func(_, _ string) bool { return wanted })
					some.GroupByKey().Count(streams.NewKVStore(name, serde.String, serde.Int64))
				}
			}
			withStore("unused", false) // the trash does not keep its changelog, which is empty
			s.send("payments", 12, 0)
			s.wantTotal(12)
			before := s.commits("shop")

			reset := s.sh.says("streams reset shop -y --to latest")
			withStore("added", true)
			s.send("payments", 20, 0)
			s.wantTotal(20)

			undo := undoLine.FindStringSubmatch(reset.stderr)[1]
			s.want(0, undo+" --dry-run", "topic shop-totals-changelog would lose 20 records", "nothing was changed")
			s.want(0, undo, "restored topic shop-totals-changelog", "deleted topic shop-added-changelog")
			if after := s.commits("shop"); !reflect.DeepEqual(after, before) {
				t.Errorf("the commits are %v, want %v", after, before)
			}
			withStore("unused", false)
			s.wantTotal(32)
			s.want(1, undo, "undone already")
			s.send("payments", 1, 0)
			s.wantTotal(33)
			if topics := s.sh.must("", "topic", "list"); strings.Contains(topics, "gregor-reset") || strings.Contains(topics, "gregor-undo") {
				t.Errorf("a journal is left:\n%s", topics)
			}
		})
	}
}

// cutOff is a hook that cancels a context after some requests that change something.
type cutOff struct {
	left   atomic.Int32
	cancel context.CancelFunc
}

func (c *cutOff) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	switch kmsg.Key(key) {
	case kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.Produce, kmsg.OffsetCommit, kmsg.OffsetDelete, kmsg.AlterReplicaLogDirs:
		if c.left.Add(-1) == 0 {
			c.cancel()
		}
	}
}

// repeatCutOff runs a command until it succeeds. Each run gets one request further than the one before.
func (n resetNode) repeatCutOff(run func(context.Context, *streamsreset.Client) error) {
	n.Helper()
	var err error
	for requests := range int32(30) {
		ctx, cancel := context.WithCancel(n.Context())
		hook := &cutOff{cancel: cancel}
		hook.left.Store(requests + 1)
		err = run(ctx, streamsreset.New(n.client(kgo.WithHooks(hook)), 10*time.Second))
		if cancel(); err == nil {
			return
		}
	}
	n.Fatal(err)
}

func TestResetAndUndoCanBeCutOff(t *testing.T) {
	t.Parallel()
	s := startShop(t, "")
	s.send("payments", 12, 0)
	s.wantTotal(12)
	before := s.commits("shop")
	journals := func() (ids []string) { // the newest first
		for _, e := range s.sh.entries() {
			if e.Topic == "shop-gregor-reset-changelog" {
				ids = append(ids, e.ID)
			}
		}
		return ids
	}
	s.repeatCutOff(func(ctx context.Context, c *streamsreset.Client) error {
		if topics := s.sh.must("", "topic", "list"); !strings.Contains(topics, "shop-") {
			return nil // the last request got through
		}
		plan, err := c.Plan(ctx, streamsreset.Request{Application: "shop", To: admin.Position{Kind: admin.FromGroup, N: -5}})
		if err != nil {
			return err
		}
		return c.Apply(ctx, plan)
	})
	s.wantTotal(5)

	id := journals()[0]
	s.repeatCutOff(func(ctx context.Context, c *streamsreset.Client) error {
		_, err := c.Undo(ctx, "shop", id)
		if err != nil && strings.Contains(err.Error(), "undone already") {
			return nil
		}
		return err
	})
	if after := s.commits("shop"); !reflect.DeepEqual(after, before) {
		t.Errorf("the commits are %v, want %v", after, before)
	}
	s.send("payments", 1, 0)
	s.wantTotal(13)
}

func TestResetNeedsNoRightToCreateTopics(t *testing.T) {
	t.Parallel()
	h := machine{t, t.TempDir()}
	h.start(0, "--secure")
	h.gregor("topic", "create", "in", "app-totals-changelog")
	h.gregor("group", "reset", "app", "--topic", "in", "--to", "latest", "--create")
	settings := h.createUser("app")
	h.gregor("user", "allow", "app", "--consume", "in", "--group", "app", "--right", "read=app-*", "--right", "delete=app-*")
	r := h.run("streams", "reset", "app", "-y", "--delete-topic", "app-totals-changelog", "--command-config", settings)
	if r.status != 0 || !strings.Contains(r.text(), `"gregor streams undo" cannot undo this reset`) {
		t.Error(r.text())
	}
}

func TestResetSaysWhenItCannotBeUndone(t *testing.T) {
	t.Parallel()
	n := startResetNode(t)
	prepare := func(app string) {
		n.createInternal(app+"-totals-changelog", app+"-sums-changelog")
		n.send(app+"-totals-changelog", 1, 0)
		n.send(app+"-sums-changelog", 1, 0)
		n.commit(app, streamTime, "in")
	}
	prepare("off")
	n.want(0, "topic alter off-sums-changelog -c trash.retention.ms=0")
	prepare("local")
	n.createInternal("local-gregor-manifest-changelog")
	n.writeManifest("local", `{"version":1,"stores":{"rows":{"disk_only":true}},"inputs":{"in":{}}}`)
	for app, why := range map[string]string{"off": "trash.retention.ms", "local": "store rows has no changelog"} {
		n.want(0, "streams reset --dry-run "+app, "cannot be undone", why)
		if r := n.sh.says("streams reset -y "+app, "cannot be undone"); undoLine.MatchString(r.stderr) {
			t.Error(r.text())
		}
	}

	prepare("late")
	undo := undoLine.FindStringSubmatch(n.sh.says("streams reset late -y").stderr)[1]
	for _, e := range n.sh.entries() {
		if e.Topic == "late-totals-changelog" {
			n.want(0, "trash empty "+e.ID)
		}
	}
	n.want(1, undo, "nothing was changed", "cannot restore topic late-totals-changelog")
	n.wantCommit("late", 0, "")
	if topics := n.sh.must("", "topic", "list"); strings.Contains(topics, "late-") {
		t.Error(topics)
	}
	n.want(1, "streams undo late nothing", "it has "+strings.Fields(undo)[3])
}

func TestResetReadsALookedUpAggregateFromItsStart(t *testing.T) {
	t.Parallel()
	s := startShop(t, "")
	s.send("payments", 20, 0)
	joinAll := func() {
		var joined atomic.Int64
		b := streams.NewBuilder()
		latest := func(_, v string) string { return v }
		rows := streams.NewKVStore("rows", serde.String, serde.String)
		customers := streams.StreamFrom(b, stringTopic("customers")).GroupByKey().Reduce(latest, rows)
		payments := streams.StreamFrom(b, stringTopic("payments"))
		streams.JoinStreamTable(payments, customers, func(_, v, _ string) string { return v }).ForEach(func(_, _ string) { joined.Add(1) })
		if err := s.runUntil(b, s.config, func() bool { return joined.Load() == 20 }); err != nil {
			t.Fatal(err)
		}
	}
	joinAll()
	s.want(0, "streams reset shop --to @-1d --dry-run --stream-topic customers", "customers 0 4 4")
	s.want(0, "streams reset shop --to @-1d -y", "customers table other inputs look up", "payments stream")
	joinAll()
}

func TestResetDoesNotCountOwnOutputTwice(t *testing.T) {
	t.Parallel()
	s := startShop(t, "")
	s.want(0, "topic create rekeyed -p 1")
	s.send("payments", 40, 0)
	s.config.CacheMaxBytes = 0
	var counted atomic.Int64
	s.more = func(b *streams.Builder, payments *streams.Stream[string, string]) {
		payments.To(stringTopic("rekeyed"))
		again := streams.StreamFrom(b, stringTopic("rekeyed")).Peek(func(_, _ string) { counted.Add(1) })
		cached := again.GroupByKey().Count(streams.NewKVStore("cached", serde.String, serde.Int64).WithCaching())
		rows := cached.ToStream().ToTable(streams.NewKVStore("rows", serde.String, serde.Int64))
		streams.JoinStreamTable(again, rows, func(_, v string, _ int64) string { return v })
	}
	s.wantTotal(40)
	s.want(1, "streams reset shop -y", "nothing was changed", "add --skip-topic rekeyed")
	s.want(0, "streams reset shop --dry-run --stream-topic rekeyed", "rekeyed stream")
	s.want(0, "streams reset shop -y --skip-topic rekeyed", "writes and reads topic rekeyed", "a cache drops updates of table rows")
	s.want(0, "streams reset shop -y", "rekeyed skipped an earlier reset")
	counted.Store(0)
	s.wantTotal(40)
	s.total(0) // the lag of the second topic may have shown too late
	if n := counted.Load(); n != 40 {
		t.Errorf("%d records were counted, want 40", n)
	}
}
