package streams_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

// joinsNamed joins one rekeyed stream with a table for each name. The key of a result is its value and the number of the join.
func joinsNamed(filters int, names ...string) func(*streams.Builder) {
	return func(b *streams.Builder) {
		in := stream(b, "in")
		for range filters {
			in = in.Filter(func(_, _ string) bool { return true })
		}
		rekeyed := streams.SelectKey(in, value).WithSerdes(plain, plain)
		for i, name := range names {
			rows := table(b, fmt.Sprint("t", i), kv(fmt.Sprint("t", i)))
			joined := streams.LeftJoinStreamTable(rekeyed, rows, func(_, v string, _ *string) string { return v }, streams.WithName(name))
			streams.SelectKey(joined, func(_, v string) string { return fmt.Sprint(v, i) }).To(topicOf("out"))
		}
	}
}

// runReleased runs a topology as 0.6 has built it, up to the end of the input.
func (c *cluster) runReleased(build func(*streams.Builder), wantID string) {
	topology, id := engine.AsReleased(topologyOf(c.t, build), "app")
	released := topology.(*streams.Topology)
	if id != wantID {
		c.t.Errorf("the topology has the id %s, but had %s in 0.6", id, wantID)
	}
	c.check(nil, topologyOf(c.t, build).CheckManifest(released.Manifest()))
	app, err := streams.NewApp(released, streams.Config{ApplicationID: "app", Brokers: []string{c.addr}, CommitInterval: ms(100),
		Logger: slog.New(slog.DiscardHandler)})
	c.check(nil, err)
	ctx, cancel := context.WithCancel(c.t.Context())
	r := &instance{t: c.t, app: app, stop: cancel, done: make(chan error, 1)}
	go func() { r.done <- app.Run(ctx) }()
	defer r.close()
	c.waitUntilCommitted(r)
}

const twoJoinsID, threeJoinsID = "58d2495aef343c20", "c638c0e1db957704"

func TestUnnamedJoinGetsWhatJavaLeftForTheNamedOne(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "t0", "t1", "app-named-repartition")
	want := map[string]string{}
	for _, v := range []string{"first", "restarted"} {
		c.sendNow("app-named-repartition", "k", v)
		c.runToEnd(streams.Config{}, joinsNamed(0, "named", ""))
		want[v+"0"], want[v+"1"] = v, v
		c.waitForTable("out", want)
	}
}

func TestReleasedApplicationKeepsTheTopicsOfItsJoins(t *testing.T) {
	t.Parallel()
	for id, names := range map[string][]string{twoJoinsID: {"named", ""}, threeJoinsID: {"", "named", ""}} {
		c := startInOut(t, "t0", "t1", "t2")
		c.runReleased(joinsNamed(0, names...), id)
		want := map[string]string{}
		for version, filters := range []int{1, 1, 0} {
			c.sendNow("app-named-repartition", "k", fmt.Sprint(version, "named"))
			c.sendNow("app-KSTREAM-KEY-SELECT-0000000001-repartition", "k", fmt.Sprint(version))
			for i, name := range names {
				v := fmt.Sprint(version) + name
				want[fmt.Sprint(v, i)] = v
			}
			c.runToEnd(streams.Config{}, joinsNamed(filters, names...))
			c.waitForTable("out", want)
		}
	}
}

func TestJoinsShareATopicOnceJavaHasRunAReleasedApplication(t *testing.T) {
	t.Parallel()
	const topic = "app-named-repartition"
	c := startInOut(t, "t0", "t1")
	c.runReleased(joinsNamed(0, "named", ""), twoJoinsID)
	c.sendNow("in", "k", "left")
	c.sendNow(topic, "left", "left")
	kept := streamcommit.Metadata{Time: 1, Emitted: map[string]int64{manifest.OffsetEntry: 0}}.Encode()
	c.check(nil, c.admin.CommitAllOffsets(t.Context(), "app", kadm.Offsets{"in": {0: {Topic: "in", At: 1, LeaderEpoch: -1, Metadata: kept}}}))
	c.run(streams.Config{}, joinsNamed(0, "named", ""))
	c.waitForTable("out", map[string]string{"left0": "left", "left1": "left"})
}

func TestJoinsWithTablesOfOtherSizesHaveTheirOwnTopics(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "t0": 2, "t1": 3, "out": 1})
	c.sendNow("in", "k", "v")
	c.run(streams.Config{}, joinsNamed(0, "named", ""))
	c.waitForTable("out", map[string]string{"v0": "v", "v1": "v"})
}
