package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/streamsreset"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/test/harness"
)

// streamTime is the metadata that a stream application commits.
const streamTime = "AgAAAYvP5WgA"

// resetNode is a node whose topic "in" has three equal records.
type resetNode struct {
	*testing.T
	sh    *shell
	addr  string
	admin *admin.Client
}

func startResetNode(t *testing.T) resetNode {
	sh := newShell(t)
	b := sh.start(gregortest.With("group.initial.rebalance.delay.ms", "0"))
	n := resetNode{T: t, sh: sh, addr: b.Addr()}
	n.admin = admin.New(n.client(), time.Minute)
	sh.must("", "topic", "create", "in", "-p", "1")
	sh.must("a\na\na\n", "produce", "in")
	return n
}

func (n resetNode) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(n.addr))...)
	if err != nil {
		n.Fatal(err)
	}
	n.Cleanup(client.Close)
	return client
}

// want runs a command line, and checks its exit status and its output, in which any white space counts as one space.
func (n resetNode) want(status int, line string, parts ...string) {
	n.Helper()
	r := n.sh.run("", strings.Fields(line)...)
	if r.status != status {
		n.Fatalf("%s: want status %d:\n%s", line, status, r.text())
	}
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(r.text()), " "), part) {
			n.Fatalf("%s: %q is missing from:\n%s", line, part, r.text())
		}
	}
}

// createInternal creates topics as the libraries do.
func (n resetNode) createInternal(topics ...string) {
	for _, topic := range topics {
		policy := "delete"
		if strings.HasSuffix(topic, "-changelog") {
			policy = "compact"
		}
		n.want(0, "topic create -p 1 -c message.timestamp.type=CreateTime -c cleanup.policy="+policy+" "+topic)
	}
}

func (n resetNode) writeManifest(app, value string) {
	n.sh.must("manifest="+value+"\n", "produce", app+"-gregor-manifest-changelog", "--key-delimiter", "=")
}

// commit commits offset 3 in each topic.
func (n resetNode) commit(group, metadata string, topics ...string) {
	commits := map[admin.TopicPartition]admin.Commit{}
	for _, topic := range topics {
		commits[admin.TopicPartition{Topic: topic}] = admin.Commit{Offset: 3, Metadata: &metadata}
	}
	if err := n.admin.Groups.Commit(n.Context(), group, commits); err != nil {
		n.Fatal(err)
	}
}

func (n resetNode) wantCommit(group string, offset int64, metadata string) {
	n.Helper()
	commits, err := n.admin.Groups.Commits(n.Context(), group)
	got, ok := commits[admin.TopicPartition{Topic: "in"}]
	if !ok {
		n.Fatalf("group %s has no offset (error: %v)", group, err)
	}
	if got.Offset != offset || *got.Metadata != metadata {
		n.Fatalf("group %s is at %d with %q, want %d with %q", group, got.Offset, *got.Metadata, offset, metadata)
	}
}

// count runs an application until it has counted the three records, and returns the last count.
func (n resetNode) count(id string, protocol streams.GroupProtocol) (last int64) {
	counts := make(chan int64, 100)
	b := streams.NewBuilder()
	words := streams.StreamFrom(b, streams.NewTopic("in", serde.String, serde.String))
	byWord := streams.GroupBy(words, func(_, word string) string { return word })
	table := byWord.Count(streams.NewKVStore("word-counts", serde.String, serde.Int64))
	table.ToStream().ForEach(func(_ string, count int64) { counts <- count })
	topology, err := b.Build()
	if err != nil {
		n.Fatal(err)
	}
	app, err := streams.NewApp(topology, streams.Config{ApplicationID: id, Brokers: []string{n.addr},
		GroupProtocol: protocol, CacheMaxBytes: -1})
	if err != nil {
		n.Fatal(err)
	}
	ctx, stop := context.WithTimeout(n.Context(), 2*time.Minute)
	defer stop()
	done := make(chan error, 1)
	go func() { done <- app.Run(ctx) }()
	for range 3 {
		select {
		case last = <-counts:
		case err := <-done:
			n.Fatalf("%s stopped early: %v", id, err)
		}
	}
	n.want(1, "streams reset --yes "+id, "is running")
	stop()
	if err := <-done; err != nil {
		n.Fatal(err)
	}
	err = harness.Await(n.Context(), time.Minute, harness.Until("the group is empty", func() bool {
		g, err := n.admin.Groups.Describe(n.Context(), id)
		return err == nil && len(g.Members) == 0
	}))
	if err != nil {
		n.Fatal(err)
	}
	return last
}

func TestStreamsResetCountsEachRecordOnce(t *testing.T) {
	t.Parallel()
	n := startResetNode(t)
	for id, protocol := range map[string]streams.GroupProtocol{"old": streams.ClassicProtocol, "new": streams.StreamsProtocol} {
		n.count(id, protocol)
		n.want(0, "group reset --to earliest --dry-run "+id, "has state", "gregor streams reset "+id)
		n.want(0, "streams reset --dry-run "+id, "changelog delete ", "in 0 3 0 -3", "dry run")
		n.want(1, "streams reset "+id, "type yes")
		n.want(0, "streams reset --yes "+id, "changelog deleted", "repartition deleted", "in 0 3 0 -3", "output topics", "Java")
		n.wantCommit(id, 0, "")
		n.want(0, "streams reset --yes "+id, "no internal topics")
		if got := n.count(id, protocol); got != 3 {
			t.Errorf("%s: 3 records count as %d", id, got)
		}

		n.want(0, "group delete "+id, "gregor streams reset "+id)
		n.want(0, fmt.Sprintf("streams reset %s --yes --input-topic in "+
			"--delete-topic %[1]s-word-counts-changelog,%[1]s-word-counts-repartition", id))
		if got := n.count(id, protocol); got != 3 {
			t.Errorf("%s without a group: 3 records count as %d", id, got)
		}
	}
}

func TestStreamsResetDeletesOnlyOwnTopics(t *testing.T) {
	t.Parallel()
	n := startResetNode(t)
	actions := map[string]streamsreset.Action{
		"orders-totals-changelog":                                          "delete",
		"orders-by-user-repartition":                                       "delete",
		"orders-by-user-changelog":                                         "delete",
		"orders-in-STATE-STORE-0000000000-changelog":                       "delete",
		"orders-KSTREAM-JOINTHIS-0000000004-store-changelog":               "delete",
		"orders-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic": "delete",
		"orders-fk-subscription-response-topic":                            "delete",
		"orders-fk-subscription-store-changelog":                           "delete",
		"orders-price-changelog":                                           "keep", // an input
		"orders-v2-sums-repartition":                                       "keep",
		"orders-v2-sums-changelog":                                         "keep",
		"orders-v2-KSTREAM-AGGREGATE-STATE-STORE-0000000001-changelog":     "keep",
		"orders-go-gregor-manifest-changelog":                              "keep",
		"orders-go-totals-changelog":                                       "keep",
		"orders-v2-totals-changelog":                                       "undecided",
		"orders-expired-totals-changelog":                                  "undecided",
	}
	for topic := range actions {
		n.createInternal(topic)
	}
	n.want(0, "topic create -p 1 orders-users-repartition orders-rates-changelog orders-out")
	actions["orders-users-repartition"], actions["orders-rates-changelog"] = "undecided", "undecided"
	n.writeManifest("orders-go", `{"version":1,"stores":{"totals":{"topic":"orders-go-totals-changelog"}}}`)
	n.commit("orders", streamTime, "in", "orders-by-user-repartition", "orders-price-changelog", "orders-users-repartition")
	n.commit("orders-v2", streamTime, "in", "orders-v2-sums-repartition")

	r := n.sh.run("", "streams", "reset", "orders", "--yes", "-o", "json")
	var plan streamsreset.Plan
	if err := json.Unmarshal([]byte(r.stdout), &plan); err != nil || r.status != 1 || len(plan.Topics) != len(actions) {
		t.Fatalf("%v\n%s", err, r.text())
	}
	for _, topic := range plan.Topics {
		if topic.Action != actions[topic.Name] || topic.Deleted {
			t.Errorf("got %+v, want %s", topic, actions[topic.Name])
		}
	}
	n.want(1, "streams reset orders -y --delete-topic orders-go-totals-changelog", `belongs to application "orders-go"`)
	n.want(1, "streams reset orders -y --delete-topic orders-out", "no such internal topic")
	n.want(1, "streams reset orders -y --keep-topic orders-typo-changelog", "no such internal topic")
	n.want(1, "streams reset orders-v2 -y", `orders-v2-totals-changelog changelog undecided it may belong to group "orders"`)
	n.wantCommit("orders", 3, streamTime)

	n.want(0, "streams reset orders -y --to latest --keep-topic "+strings.Join(plan.Names(streamsreset.Undecided), ","),
		"orders-price-changelog 0 3 0", "orders-users-repartition 0 3 0")
	left := n.sh.must("", "topic", "list")
	for topic, action := range actions {
		if strings.Contains(left, topic) == (action == "delete") {
			t.Errorf("the action for %s is %s, but the topics are:\n%s", topic, action, left)
		}
	}
	n.wantCommit("orders", 0, "GregorTableInput")
	n.wantCommit("orders-v2", 3, streamTime)
}

func TestStreamsResetWithoutGroup(t *testing.T) {
	t.Parallel()
	n := startResetNode(t)
	n.want(1, "streams reset java -y", `application "java" does not exist`)
	n.want(1, "streams reset java -y --input-topic in", `application "java" does not exist`)
	n.createInternal("java-totals-changelog")
	n.want(1, "streams reset java -y --to latest", "--input-topic")
	n.want(0, "streams reset java -y", "changelog deleted", "no input topics")

	n.createInternal("go-gregor-manifest-changelog", "go-by-user-changelog", "go-orphan-changelog", "go-v2-totals-changelog",
		"go-price-changelog")
	n.writeManifest("go", `{"version":2}`)
	n.want(1, "streams reset go -y", "unknown version 2")
	n.want(1, "streams reset go -y --delete-topic go-gregor-manifest-changelog", "go-by-user-changelog changelog undecided")
	n.writeManifest("go", `{"version":1,"stores":{"by-user":{"topic":"go-by-user-changelog"},"prices":{}},`+
		`"inputs":{"in":{},"go-price-changelog":{}}}`)
	n.want(0, "streams reset go -y --to latest", "user-changelog changelog deleted", "orphan-changelog changelog deleted",
		"totals-changelog changelog keep", "price-changelog changelog keep", "manifest deleted")
	n.wantCommit("go", 3, "")
}

func TestStreamsResetStopsAtFailedRequest(t *testing.T) {
	t.Parallel()
	n := startResetNode(t)
	n.createInternal("app-gregor-manifest-changelog", "app-by-user-changelog", "app-orphan-changelog")
	n.writeManifest("app", `{"version":1,"stores":{"by-user":{"topic":"app-by-user-changelog"}},"inputs":{"in":{}}}`)
	failWithout := func(key kmsg.Key) {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(key.Int16(), -1)
		client := streamsreset.New(n.client(kgo.MaxVersions(versions)), time.Minute)
		plan, err := client.Plan(t.Context(), streamsreset.Request{Application: "app"})
		if err == nil && client.Apply(t.Context(), plan) == nil {
			t.Fatalf("the reset succeeded without %s", key.Name())
		}
	}
	n.commit("app", streamTime, "in")
	for _, key := range []kmsg.Key{kmsg.ListGroups, kmsg.DescribeGroups, kmsg.OffsetFetch, kmsg.Fetch, kmsg.DescribeConfigs,
		kmsg.OffsetCommit, kmsg.DeleteTopics} {
		failWithout(key)
		n.want(0, "topic list", "manifest", "by-user", "orphan")
		n.wantCommit("app", 3, streamTime)
	}

	n.want(0, "group delete app")
	failWithout(kmsg.OffsetCommit) // without offsets to commit again, this fails only after the deletions
	n.want(1, "topic describe app-by-user-changelog")
	n.want(0, "streams reset app -y", "manifest deleted")
	n.wantCommit("app", 0, "")
}

func TestStreamsResetDeletesOnlyWhatWasConfirmed(t *testing.T) {
	t.Parallel()
	n := startResetNode(t)
	n.createInternal("app-totals-changelog")
	var messages strings.Builder
	stderr := apptest.WriterFunc(func(line string) {
		messages.WriteString(line)
		if strings.Contains(line, "Type yes") {
			n.sh.run("", "topic", "create", "app-gregor-manifest-changelog", "-p", "1")
		}
	})
	status := Main(nil, n.sh.env, []string{"streams", "reset", "app"}, strings.NewReader("yes\n"), io.Discard, stderr)
	if status != 1 || !strings.Contains(messages.String(), "no longer those that you confirmed") {
		t.Fatalf("status %d:\n%s", status, &messages)
	}
	if r := n.sh.run("yes\n", "streams", "reset", "app"); r.status != 0 || strings.Count(r.stdout, "deleted") != 2 {
		t.Fatal(r.text())
	}
}

func TestStreamsResetFailsIfTopicsAreHidden(t *testing.T) {
	t.Parallel()
	h := machine{t, t.TempDir()}
	h.start(0, "--secure")
	h.gregor("topic", "create", "in", "app-totals-changelog")
	h.gregor("group", "reset", "app", "--topic", "in", "--to", "latest", "--create")
	settings := h.createUser("app")
	h.gregor("user", "allow", "app", "--consume", "in", "--group", "app")
	r := h.run("streams", "reset", "app", "-y", "--command-config", settings)
	if r.status == 0 || !strings.Contains(r.text(), "TOPIC_AUTHORIZATION_FAILED") {
		t.Error(r.text())
	}
}

func TestGroupsWithoutStateGetNoWarning(t *testing.T) {
	t.Parallel()
	n := startResetNode(t)
	n.createInternal("orders-v2-totals-changelog", "stateless-words-repartition")
	n.want(0, "topic create orders-price-changelog")
	n.commit("orders", "", "in")
	n.commit("stateless", streamTime, "in", "stateless-words-repartition")
	for _, group := range []string{"orders", "stateless"} {
		n.sh.must("", "group", "reset", group, "--to", "earliest")
		n.sh.must("", "group", "delete", group)
	}
}
