package cli

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/relay"
)

func TestGrowthOfRoundTripsWithTopicsAndGroups(t *testing.T) {
	t.Parallel()
	for _, size := range []int{30, 300} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			countRoundTrips(t, size)
		})
	}
}

// maxRoundTrips holds at both sizes. It is about twice what the longest command needs, for a machine that pauses the client.
const maxRoundTrips = 150

// distantCluster is a node behind a relay, with size topics, and as many groups of each kind.
type distantCluster struct {
	*shell
	line *relay.Lockstep
	size int
}

func countRoundTrips(t *testing.T, size int) {
	c := &distantCluster{shell: newShell(t), line: relay.StartLockstep(t), size: size}
	node := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{
		"listeners": "PLAINTEXT://127.0.0.1:0", "advertised.listeners": "PLAINTEXT://" + c.line.Address,
		"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
		"authorizer.class.name": apptest.StandardAuthorizer, "super.users": "User:ANONYMOUS"}})
	c.line.Redirect(node.Addresses()[0].String())
	c.set("GREGOR_BOOTSTRAP", c.line.Address)

	c.apply("topics", "{name: t#, partitions: 1}")
	c.apply("topics", "{name: t#, partitions: 2, config: {max.message.bytes: 500000}}")
	c.apply("configs", `{resource: "group:share#", config: {share.auto.offset.reset: earliest}}`)
	c.apply("quotas", "{user: u#, limits: {produce: 1MB}}")
	c.apply("roles", "{name: r#, members: [u#]}")
	c.apply("acls", `{principal: "User:u#", produce: [t#]}`)
	c.fill()
	for _, step := range [][2]string{
		{"topic list", "t#"}, {"topic describe t#", "t#"}, {"partition list", "t#"}, {"topic list --unused 1ms", ""},
		{"group list", "streams#"}, {"group list --lag", "share# Empty share 0 0 2"}, {"group list --lag streams", "streams# Empty streams"},
		{"group describe classic#", "classic#"}, {"group describe consumer#", "consumer#"},
		{"group describe share#", "share#"}, {"group describe streams#", "streams#"},
		{"streams describe streams0", "instances 0"}, {"status", ""}, {"flow", ""}, {"cluster describe", ""}, {"export", "t#"},
		{"user list", ""}, {"role list", "r#"}, {"quota list", "u#"}, {"txn list", ""},
		{"topic trim t0 --before 1 --dry-run", "group classic# has not read 1 record"},
		{"topic delete t0 --dry-run", "share group share# has not finished 2 jobs"},
		{"topic delete t# --dry-run", "would delete topic t#"},
		{"config set --broker-defaults log.retention.ms=1 --dry-run", "topic t#"},
	} {
		c.count(step[0], "", step[0], step[1])
	}
	c.count("apply --prune", "topics: [{name: t0}]", "apply -f - --yes --prune --force", "delete topic t#")
	c.count("trash list", "", "trash list", "")
}

// numbered returns a text n times, with 0, 1, … in the place of #.
func numbered(text string, n int) (all []string) {
	for i := range n {
		all = append(all, strings.ReplaceAll(text, "#", fmt.Sprint(i)))
	}
	return all
}

func sectionOf(name, item string, n int) string {
	return name + ": [" + strings.Join(numbered(item, n), ", ") + "]"
}

func (c *distantCluster) apply(section, item string) {
	c.count("apply "+item, sectionOf(section, item, c.size), "apply -f - --yes", fmt.Sprint("applied ", c.size))
}

// count runs a command. In its line, # stands for all numbers, and in the wanted output for the last one.
func (c *distantCluster) count(name, stdin, line, want string) {
	var args []string
	for word := range strings.FieldsSeq(line + " --timeout 5m") {
		if strings.Contains(word, "#") {
			args = append(args, numbered(word, c.size)...)
		} else {
			args = append(args, word)
		}
	}
	before := c.line.RoundTrips()
	r := c.run(stdin, args...)
	n := c.line.RoundTrips() - before
	c.t.Logf("%4d  %s", n, name)
	if n > maxRoundTrips {
		c.t.Errorf("%s takes %d round trips in a row", name, n)
	}
	want = strings.ReplaceAll(want, "#", fmt.Sprint(c.size-1))
	if r.status != 0 || !strings.Contains(strings.Join(strings.Fields(r.text()), " "), want) {
		c.t.Errorf("%s: want %q, got status %d and\n%.600s\n%.600s", name, want, r.status, r.stdout, r.stderr)
	}
}

// fill writes two records to each topic, and creates the groups. They all read the first topic.
func (c *distantCluster) fill() {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.line.Address), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		c.t.Fatal(err)
	}
	defer client.Close()
	var records []*kgo.Record
	for _, topic := range numbered("t#", c.size) {
		records = append(records, &kgo.Record{Topic: topic}, &kgo.Record{Topic: topic})
	}
	if err := client.ProduceSync(c.t.Context(), records...).FirstErr(); err != nil {
		c.t.Fatal(err)
	}
	for _, kind := range []string{"classic", "consumer", "streams", "share"} {
		var all sync.WaitGroup
		for _, name := range numbered(kind+"#", c.size) {
			all.Go(func() {
				create := func() error { return createGroup(c.t.Context(), client, kind, name) }
				if err := harness.Await(c.t.Context(), harness.Patience, create); err != nil {
					c.t.Error(err)
				}
			})
		}
		all.Wait()
	}
}

// createGroup creates a group without members, at the start of the topic t0.
func createGroup(ctx context.Context, client *kgo.Client, kind, name string) error {
	var requests []kmsg.Request
	switch kind {
	case "consumer":
		requests = append(requests, &kmsg.ConsumerGroupHeartbeatRequest{Group: name, MemberID: "m", RebalanceTimeoutMillis: 1000,
			SubscribedTopicNames: []string{"t0"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}},
			&kmsg.ConsumerGroupHeartbeatRequest{Group: name, MemberID: "m", MemberEpoch: -1})
	case "streams":
		none := []kmsg.TaskIDs{}
		parts := []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"t0"}}}
		requests = append(requests, &kmsg.StreamsGroupHeartbeatRequest{Group: name, MemberID: "m", ActiveTasks: none, StandbyTasks: none,
			WarmupTasks: none, Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: parts}},
			&kmsg.StreamsGroupHeartbeatRequest{Group: name, MemberID: "m", MemberEpoch: -1})
	}
	for _, request := range requests {
		if _, err := client.SeedBrokers()[0].Request(ctx, request); err != nil {
			return err
		}
	}
	groups := admin.New(client, time.Minute).Groups
	if kind == "share" {
		return groups.ResetGroup(ctx, name, []admin.OffsetReset{{Topic: "t0"}}, true)
	}
	return groups.Commit(ctx, name, map[admin.TopicPartition]admin.Commit{{Topic: "t0"}: {}})
}

// slowGroups delays the list of the groups for longer than a snapshot waits by default.
type slowGroups struct{}

func (slowGroups) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.ListGroups.Int16() {
		time.Sleep(5100 * time.Millisecond)
	}
}

func TestLongerTimeoutGivesSnapshotMoreTime(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.must("", "topic", "create", "t")
	sh.must("", "group", "reset", "g", "--topic", "t", "--to", "earliest", "--create")
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.WithHooks(slowGroups{}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if v := monitor.Examine(ctx, client, monitor.Options{}); len(v.Groups) != 1 {
		t.Errorf("got %d groups; not checked: %v", len(v.Groups), v.NotChecked)
	}
}

func TestApplyWaitsForQuotaOnPartitions(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start(gregortest.With("controller.quota.window.num", "1"))
	sh.must(`quotas: [{client-id: "*", limits: {partitions: 20}}]`, "apply", "-f", "-", "--yes")
	sh.must(sectionOf("topics", "{name: t#, partitions: 2}", 30), "apply", "-f", "-", "--yes")
}

// No trial finds that the name of a dead letter topic lacks the prefix.
func TestApplyBeginsNoChangeAfterFailure(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start(gregortest.With(config.DeadLetterPrefix, "dlq."))
	file := sectionOf("configs", `{resource: "group:g#", config: {`+config.DeadLetterTopic+`: dlq.g#}}`, 30)
	r := sh.run(strings.Replace(file, "dlq.g0", "wrong", 1), "apply", "-f", "-", "--yes")
	created := strings.Count(sh.must("", "topic", "list"), "dlq.")
	if r.status != 1 || created > 10 || !strings.Contains(r.stderr, fmt.Sprintf("; %d of 60 changes are done", 30+created)) {
		t.Errorf("%d topics were created, with status %d and %s", created, r.status, r.stderr)
	}
}
