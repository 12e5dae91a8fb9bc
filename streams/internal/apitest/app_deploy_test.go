package streams_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

func unnamedCount(filtered bool) func(*streams.Builder) {
	return func(b *streams.Builder) {
		in := stream(b, "in")
		if filtered {
			in = in.Filter(func(_, _ string) bool { return true })
		}
		printCounts(in.GroupByKey().Count(counts("")))
	}
}

func storeOf[V any](values serde.Serde[V]) func(*streams.Builder) {
	return func(b *streams.Builder) {
		keep := func(_, _ string, v V) V { return v }
		streams.Aggregate(stream(b, "in").GroupByKey(), func() (v V) { return v }, keep, streams.NewKVStore("n", plain, values))
	}
}

func countWindows(w streams.Windows) func(*streams.Builder) {
	return func(b *streams.Builder) {
		counted := streams.CountByWindow(stream(b, "in").GroupByKey().WindowedBy(w), streams.NewWindowStore("n", plain, serde.Int64))
		keyed := streams.ToStreamWithKey(counted, func(w streams.Windowed[string]) string { return w.Key })
		streams.MapValues(keyed, func(n int64) string { return fmt.Sprint(n) }).To(topicOf("out"))
	}
}

// runToEnd runs an instance until it has committed all input.
func (c *cluster) runToEnd(config streams.Config, build func(*streams.Builder)) {
	c.t.Helper()
	r := c.run(config, build)
	c.waitUntilCommitted(r)
	r.close()
}

func TestIncompatibleDeployIsRefused(t *testing.T) {
	t.Parallel()
	for want, versions := range map[string][2]func(*streams.Builder){
		"give that the old name": {unnamedCount(false), unnamedCount(true)},
		"from int64 to float64":  {storeOf(serde.Int64), storeOf(serde.Float64)},
		"from int64 to json":     {storeOf(serde.Int64), storeOf(serde.JSON[int64]())},
		`from "1m0s every 1m0s" to "1h0`: {countWindows(streams.Tumbling(time.Minute).WithGrace(0)),
			countWindows(streams.Tumbling(time.Hour).WithGrace(0))},
	} {
		c := startInOut(t)
		c.runToEnd(streams.Config{}, versions[1]) // it leaves no state, so anything can follow
		c.sendKeys("aaa")
		c.runToEnd(streams.Config{}, versions[0])
		err := c.run(streams.Config{}, versions[1]).wantFailure(want, "gregor streams reset app")
		refusal, ok := errors.AsType[*streams.StateError](err)
		if !ok {
			t.Fatalf("got a %T", err)
		}
		c.runToEnd(streams.Config{}, versions[0])
		c.runToEnd(streams.Config{AllowStateChanges: []string{refusal.Changes[0].Name}}, versions[1])
		c.runToEnd(streams.Config{}, versions[1])
	}
}

func TestStrayRecordDoesNotHideTheManifest(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	c.sendKeys("a")
	c.runToEnd(streams.Config{}, storeOf(serde.Int64))
	c.send("app-gregor-manifest-changelog", "stray", "null", time.Now().UnixMilli())
	c.flush()
	c.run(streams.Config{}, storeOf(serde.Float64)).wantFailure("from int64 to float64")
}

func TestUnreadableRowIsNoBadRecord(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "dead")
	c.sendKeys("a")
	c.runToEnd(streams.Config{}, storeOf(serde.Int64))
	c.check(c.admin.DeleteTopic(t.Context(), "app-gregor-manifest-changelog"))
	c.sendKeys("a")
	c.run(streams.Config{Errors: deadLetters}, storeOf(serde.JSON[int64]())).wantFailure("a row of store n")
}

func TestHalfOfTheStateIsRefused(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	c.sendKeys("aaa")
	config := streams.Config{StateDir: t.TempDir(), MetadataMaxAge: ms(200)}
	c.runToEnd(config, countOnDisk)
	c.check(c.admin.DeleteGroup(t.Context(), "app"))
	c.check(c.admin.DeleteTopic(t.Context(), "app-gregor-positions-changelog"))
	c.run(config, countOnDisk).wantFailure("offsets were deleted")

	c.check(c.admin.DeleteTopic(t.Context(), "app-n-changelog"))
	r := c.run(config, countOnDisk)
	c.waitUntilCommitted(r)
	c.waitForTable("out", map[string]string{"a": "3"})
	c.check(c.admin.DeleteTopic(t.Context(), "app-n-changelog"))
	r.wantFailure("app-n-changelog was deleted")
	c.run(config, countOnDisk).wantFailure("would start empty")
	moveTo := func(offset int64) {
		c.check(nil, c.admin.CommitAllOffsets(t.Context(), "app", kadm.Offsets{"in": {0: {Topic: "in", At: offset, LeaderEpoch: -1}}}))
	}
	moveTo(2)
	c.run(config, countOnDisk).wantFailure("would start empty")
	moveTo(0)
	c.runToEnd(config, countOnDisk)
}

func TestChangelogThatMustHaveARetentionFollowsALongerGracePeriod(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	c.check(c.admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "topic.policy.configs", Value: new("retention.ms=1..30d")}}))
	c.sendKeys("a")
	var log logBook
	config := streams.Config{InternalTopicConfigs: map[string]string{"max.message.bytes": "5000000"}, Logger: log.logger()}
	defer log.waitFor(t, "exempt the topic from the cluster's policy", "allow AlterConfigs on the topic")
	c.runToEnd(config, countWindows(streams.Tumbling(time.Minute).WithGrace(0)))
	c.runToEnd(config, countWindows(streams.Tumbling(time.Minute).WithGrace(7*24*time.Hour)))
	described, err := c.admin.DescribeTopicConfigs(t.Context(), "app-n-changelog")
	c.check(nil, err)
	got := map[string]string{}
	for _, config := range described[0].Configs {
		got[config.Key] = config.MaybeValue()
	}
	if got["retention.ms"] != "691260000" || got["max.message.bytes"] != "5000000" {
		t.Errorf("got %v", got)
	}
}

func topologyOf(t *testing.T, build func(*streams.Builder)) *streams.Topology {
	b := streams.NewBuilder()
	build(b)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return topology
}

func TestChangesToJSONFields(t *testing.T) {
	type tree struct {
		Sum, N int
		Parts  []*tree
	}
	before := topologyOf(t, storeOf(serde.JSON[struct{ Sum, N int }]())).Manifest()
	for _, c := range []struct {
		after func(*streams.Builder)
		want  string
	}{
		{storeOf(serde.JSON[tree]()), "<nil>"},
		{storeOf(serde.Nullable(serde.JSON[struct{ Sum int }]())), "<nil>"},
		{storeOf(serde.JSON[struct{ SUM, N float64 }]()), "<nil>"},
		{storeOf(serde.JSON[struct{ Total, N int }]()), ".sum is gone and .total is new"},
		{storeOf(serde.JSON[struct{ Sum string }]()), ".sum has changed from integer to string"},
		{storeOf(serde.JSON[[]int]()), "from object to array"},
	} {
		if err := topologyOf(t, c.after).CheckManifest(before); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}

func TestKeyMustKeepItsJSONOptions(t *testing.T) {
	type always struct{ Region string }
	type unlessEmpty struct {
		Region string `json:",omitempty"`
	}
	before := topologyOf(t, func(b *streams.Builder) {
		streams.StreamFrom(b, streams.NewTopic("in", serde.JSON[always](), serde.JSON[always]())).Repartition()
	})
	after := topologyOf(t, func(b *streams.Builder) {
		streams.StreamFrom(b, streams.NewTopic("in", serde.JSON[unlessEmpty](), serde.JSON[unlessEmpty]())).Repartition()
	})
	if got := fmt.Sprint(after.CheckManifest(before.Manifest())); !strings.Contains(got, "in the keys") || strings.Contains(got, "values") {
		t.Error(got)
	}
}

// One instance lists the topics before another creates a changelog, and reads the manifest afterwards.
func TestInstancesThatAddAStoreStartTogether(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	c.sendKeys("a")
	for stores := 1; stores <= 3; stores++ {
		var instances []*instance
		for range 4 {
			instances = append(instances, c.run(streams.Config{}, func(b *streams.Builder) {
				for i := range stores {
					stream(b, "in").GroupByKey().Count(counts(fmt.Sprint("n", i)))
				}
			}))
			time.Sleep(time.Millisecond)
		}
		waitUntil(t, "the task runs", func() bool {
			return slices.ContainsFunc(instances, func(r *instance) bool { return len(r.app.Tasks()) > 0 })
		})
		for _, r := range instances {
			waitUntil(t, "the instance has passed its checks", func() bool { return r.app.State() != streams.StateJoining })
		}
		time.Sleep(700 * time.Millisecond) // for a commit
		for _, r := range instances {
			r.close()
		}
	}
}
