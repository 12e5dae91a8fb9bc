package streams_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
)

// groupType returns the type of the application's group.
func (c *cluster) groupType() string {
	c.t.Helper()
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(c.t.Context(), c.client)
	if err != nil || len(resp.Groups) != 1 {
		c.t.Fatal(resp, err)
	}
	return resp.Groups[0].GroupType
}

// countingCluster checks that the word count application continues where it left off.
type countingCluster struct {
	*cluster
	words int
}

func (c *countingCluster) count(wantType string) {
	c.t.Helper()
	for i := range 8 { // enough keys for all partitions
		c.send("lines", fmt.Sprint(i), "a", 1)
	}
	c.flush()
	c.words += 8
	c.waitForTable("counts", map[string]string{"a": fmt.Sprint(c.words)})
	if got := c.groupType(); got != wantType {
		c.t.Fatalf("the group's type is %s, want %s", got, wantType)
	}
}

func startCounting(t *testing.T, options ...gregortest.Option) *countingCluster {
	return &countingCluster{cluster: startCluster(t, map[string]int32{"lines": 2, "counts": 1, "other": 1}, options...)}
}

// Earlier releases of this package behave like ClassicProtocol.
func TestInstancesFollowTheProtocolOfTheirGroup(t *testing.T) {
	t.Parallel()
	c := startCounting(t)
	old := c.run(streams.Config{GroupProtocol: streams.ClassicProtocol}, wordCount)
	c.count("classic")
	upgraded := c.run(streams.Config{}, wordCount)
	waitUntil(t, "the upgraded instance has tasks", func() bool { return len(upgraded.app.Tasks()) > 0 })
	old.close()
	c.count("classic")
	upgraded.close()

	restarted := c.run(streams.Config{}, wordCount)
	c.count("streams")
	c.run(streams.Config{GroupProtocol: streams.ClassicProtocol}, wordCount)
	restarted.close()
	c.count("classic")
}

func TestInstanceWithOtherTopicsTakesOverFromStreamsGroup(t *testing.T) {
	t.Parallel()
	c := startCounting(t)
	old := c.run(streams.Config{}, wordCount)
	c.count("streams")
	changed := c.run(streams.Config{}, func(b *streams.Builder) {
		wordCount(b)
		stream(b, "other").To(topicOf("counts"))
	})
	c.count("streams")
	old.close()
	waitUntil(t, "the new version has all tasks", func() bool { return len(changed.app.Tasks()) == 5 })
}

func TestAppUsesClassicProtocolWithoutStreamsGroups(t *testing.T) {
	t.Parallel()
	c := startCounting(t, gregortest.With("group.coordinator.rebalance.protocols", "classic"))
	c.run(streams.Config{GroupProtocol: streams.StreamsProtocol}, wordCount)
	c.count("classic")
}

func TestRemovedMemberJoinsAgain(t *testing.T) {
	t.Parallel()
	c := startCounting(t)
	r := c.run(streams.Config{}, wordCount)
	c.count("streams")
	waitUntil(t, "the counts are committed", func() bool {
		offsets, err := c.admin.FetchOffsets(t.Context(), "app")
		return err == nil && len(offsets) == 2
	})
	broker := c.client.SeedBrokers()[0]
	described, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{"app"}}).RequestWith(t.Context(), broker)
	if err != nil {
		t.Fatal(err)
	}
	leave := &kmsg.StreamsGroupHeartbeatRequest{Group: "app", MemberID: described.Groups[0].Members[0].MemberID,
		MemberEpoch: -1}
	if resp, err := leave.RequestWith(t.Context(), broker); err != nil || resp.ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	waitUntil(t, "the instance has closed its tasks", func() bool { return len(r.app.Tasks()) == 0 })
	c.count("streams")
}
