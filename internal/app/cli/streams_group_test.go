package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/kit"
)

func TestGroupCommandsShowStreamsGroups(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.must("", "topic", "create", "lines", "--partitions", "2")
	sh.must("one\n", "produce", "lines")
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ClientID("counter"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	none, coordinator := []kmsg.TaskIDs{}, kit.NewCoordinator(client, "app")
	join := &kmsg.StreamsGroupHeartbeatRequest{Group: "app", MemberID: "m", ActiveTasks: none, StandbyTasks: none,
		WarmupTasks: none, Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0",
				SourceTopics: []string{"lines"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "app-changelog",
					Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}}}}}}
	joinUntil := func(hasTasks func(*kmsg.StreamsGroupHeartbeatResponse) bool) {
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			resp, err := coordinator.Request(t.Context(), join)
			if err == nil && hasTasks(resp.(*kmsg.StreamsGroupHeartbeatResponse)) {
				break
			} else if time.Now().After(deadline) {
				t.Fatalf("the member has no tasks: %+v, %v", resp, err)
			}
		}
	}
	joinUntil(func(resp *kmsg.StreamsGroupHeartbeatResponse) bool { return len(resp.ActiveTasks) > 0 })
	want := func(text string, args ...string) {
		t.Helper()
		if r := sh.run("", args...); !strings.Contains(strings.Join(strings.Fields(r.text()), " "), text) {
			t.Fatalf("%v: %q is missing from:\n%s", args, text, r.text())
		}
	}
	want("compact", "topic", "describe", "app-changelog")
	want("app Stable streams 0 1 up to 1", "group", "list", "--lag")
	want("m counter 127.0.0.1", "group", "describe", "app")
	want("TASKS STANDBYS m - counter 127.0.0.1 0_0,0_1", "group", "describe", "app", "--members")
	want("is in use", "group", "delete", "app")
	join.MemberID, join.ProcessID = "new", new("new")
	join.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: kafka.WarmupsTag}}
	joinUntil(func(resp *kmsg.StreamsGroupHeartbeatResponse) bool { return len(resp.WarmupTasks) > 0 })
	want("WARM-UPS counter 127.0.0.1 0_0,0_1 - - counter 127.0.0.1 - - 0_1", "streams", "describe", "app")
	for _, id := range []string{"m", "new"} {
		leave := &kmsg.StreamsGroupHeartbeatRequest{Group: "app", MemberID: id, MemberEpoch: -1}
		if _, err := coordinator.Request(t.Context(), leave); err != nil {
			t.Fatal(err)
		}
	}
	want("instances 0", "streams", "describe", "app")
	want("deleted group app", "group", "delete", "app")
}
