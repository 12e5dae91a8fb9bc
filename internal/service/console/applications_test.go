package console_test

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

var quickGroups = []string{"group.initial.rebalance.delay.ms=0", "group.streams.initial.rebalance.delay.ms=0"}

func textTopic(name string) streams.Topic[string, string] {
	return streams.NewTopic(name, serde.String, serde.String)
}

// countPayments has a window store, a session store, and a repartition topic with windowed keys.
func countPayments(b *streams.Builder) {
	paid := streams.StreamFrom(b, textTopic("payments"))
	perMinute := streams.NewWindowStore("minutes", serde.String, serde.Int64)
	counts := streams.CountByWindow(paid.GroupByKey().WindowedBy(streams.Tumbling(time.Minute).WithGrace(0)), perMinute).ToStream()
	streams.Map(counts.Repartition(streams.WithName("spread")), func(w streams.Windowed[string], n int64) (string, string) {
		return w.Key, fmt.Sprint(n)
	}).To(textTopic("totals"))
	visits := streams.NewSessionStore("visits", serde.String, serde.Int64)
	streams.CountBySession(paid.GroupByKey().WindowedBySession(streams.Sessions(time.Minute).WithGrace(0)), visits)
}

func copyPayments(to string) func(*streams.Builder) {
	return func(b *streams.Builder) { streams.StreamFrom(b, textTopic("payments")).To(textTopic(to)) }
}

// runApplication starts an instance, and returns the function that stops it.
func runApplication(b *apptest.Browser, c streams.Config, build func(*streams.Builder)) (stop func()) {
	builder := streams.NewBuilder()
	build(builder)
	topology, err := builder.Build()
	if err != nil {
		b.T.Fatal(err)
	}
	c.Brokers, c.CommitInterval = []string{b.Daemon.Addresses()[0].String()}, 100*time.Millisecond
	c.Logger = slog.New(slog.NewTextHandler(b.T.Output(), nil))
	app, err := streams.NewApp(topology, c)
	if err != nil {
		b.T.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- app.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			b.T.Error(err)
		}
	})
	b.T.Cleanup(stop)
	return stop
}

func createTopics(b *apptest.Browser, names ...string) {
	for _, name := range names {
		b.Want("POST /v1/topics", `{"name":"`+name+`","partitions":1}`, "200")
	}
}

func namesOf(topics []console.ApplicationTopic) string {
	var names []string
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return strings.Join(names, " ")
}

func TestApplicationInGo(t *testing.T) {
	t.Parallel()
	for protocol, options := range map[string][]kgo.Opt{"streams": nil, "classic": {kgo.MaxVersions(kversion.V3_9_0())}} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			b := apptest.StartConsole(t, quickGroups...)
			createTopics(b, "payments", "totals", "dead", "pay-prices-changelog")
			paid := &kgo.Record{Topic: "payments", Key: []byte("ann"), Value: []byte("5"), Timestamp: time.Now().Truncate(time.Second)}
			if err := b.Kafka().ProduceSync(t.Context(), paid).FirstErr(); err != nil {
				t.Fatal(err)
			}
			config := streams.Config{ApplicationID: "pay", Standbys: 1, ClientOptions: options}
			config.Errors.DeadLetterTopic = "dead"
			stopFirst, stopSecond := runApplication(b, config, countPayments), runApplication(b, config, countPayments)
			const page = "GET /v1/applications/pay"
			b.Until(page, `"standbys":["0_0"]`)
			b.Until(page, `"tasks":["0_0"`)
			a := apptest.Fetch[console.Application](b, page, "")
			got := fmt.Sprintln(a.Language, a.Group.Type, len(a.Instances), namesOf(a.Inputs), namesOf(a.Outputs), namesOf(a.DeadLetters))
			if want := "Go " + protocol + " 2 payments totals dead\n"; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			b.Until(page, `{"name":"minutes","kind":"window store","windows":"1m0s every 1m0s","global":false,"changelog":{"name":"pay-minutes-c`)
			b.Want(page, "", `"kind":"source","subtopology":1,"topics":["pay-spread-repartition"]`, `"stores":["visits"]`)
			b.Want("GET /v1/groups", "", `"application":true`)
			b.Want("GET /v1/find?q=pay", "", `"link":"/applications/pay"`)
			b.Until("GET /v1/topics/pay-visits-changelog", `"application":"pay"`)
			b.Until("GET /v1/topics?fold=true", `"total":4`)
			b.Want("GET /v1/topics", "", `"name":"pay-minutes-changelog"`)

			b.Until("GET /v1/topics/totals", `"records":1,`)
			stopFirst()
			stopSecond()
			minute := paid.Timestamp.Truncate(time.Minute)
			wantWindow(b, "pay-minutes-changelog", "ann", minute, minute.Add(time.Minute))
			wantWindow(b, "pay-visits-changelog", "ann", paid.Timestamp, paid.Timestamp)
			key := binary.BigEndian.AppendUint64([]byte("bob"), uint64(minute.UnixMilli()))
			produceKey(b, "pay-spread-repartition", key) // the application has deleted its own record
			wantWindow(b, "pay-spread-repartition", "bob", minute, minute.Add(time.Minute))

			b.Until(page, `"instances":[]`)
			b.Want("DELETE /v1/groups/pay", "", "200")
			b.Want(page, "", `"group":null`, `"published":true`, `"outputs":[{"name":"totals"`)
		})
	}
}

func produceKey(b *apptest.Browser, topic string, key []byte) {
	body := fmt.Sprintf(`{"key":{"format":"base64","text":%q},"value":{"text":"x"}}`, base64.StdEncoding.EncodeToString(key))
	b.Want("POST /v1/topics/"+topic+"/records", body, "200")
}

// wantWindow checks the newest record of a topic. end is zero if it is unknown.
func wantWindow(b *apptest.Browser, topic, key string, start, end time.Time) {
	b.T.Helper()
	endText := "null"
	if !end.IsZero() {
		endText = `"` + end.UTC().Format(time.RFC3339) + `"`
	}
	b.Want("GET /v1/topics/"+topic+"/records?limit=1", "", `"key":{"format":"base64"`,
		fmt.Sprintf(`"window":{"key":{"format":"text","text":%q,"size":%d},"start":%q,"end":%s}`, key, len(key),
			start.UTC().Format(time.RFC3339), endText))
}

// The page follows the version that runs, not the one that started last.
func TestApplicationShowsTheTopologyThatRuns(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, quickGroups...)
	createTopics(b, "payments", "old", "new")
	const page = "GET /v1/applications/copy"
	config := streams.Config{ApplicationID: "copy"}
	stopOld := runApplication(b, config, copyPayments("old"))
	b.Until(page, `"tasks":["0_0"]`)
	stopNew := runApplication(b, config, copyPayments("new"))
	b.Until(page, `"outputs":[{"name":"new"`) // the instance can join before it has published its topology
	b.Want(page, "", `"outputs":[{"name":"new"`, `"other_version":true`)
	stopNew()
	b.Until(page, `"outputs":[{"name":"old"`)
	b.Want("GET /v1/topics/copy-gregor-manifest-changelog", "", `"records":2,`)
	stopOld()

	// An instance of an earlier release has the same assignor, but tells no topology.
	b.Until(page, `"instances":[]`)
	b.Want("DELETE /v1/groups/copy", "", "200")
	b.Kafka(kgo.ConsumerGroup("copy"), kgo.ConsumeTopics("payments"), kgo.Balancers(namedBalancer{kgo.StickyBalancer(), "gregor-streams"}))
	b.Until(page, `"published":false`)
	b.Want(page, "", `"topology":[]`, `"outputs":[]`, `"tasks_unknown":true`)
}

type namedBalancer struct {
	kgo.GroupBalancer
	name string
}

func (b namedBalancer) ProtocolName() string { return b.name }

// leaveAsJava leaves what a stopped Java application with the classic protocol does: internal topics, and offsets with stream time.
func leaveAsJava(b *apptest.Browser, id string, reads []string, policies map[string]string) {
	for name, policy := range policies {
		configs := fmt.Sprintf(`{"cleanup.policy":%q,"message.timestamp.type":"CreateTime"}`, policy)
		b.Want("POST /v1/topics", `{"name":"`+name+`","partitions":1,"config":`+configs+`}`, "200")
	}
	var offsets kadm.Offsets
	for _, topic := range reads {
		offsets.Add(kadm.Offset{Topic: topic, LeaderEpoch: -1, Metadata: "AgAAAZQbOXJA"})
	}
	if err := kadm.NewClient(b.Kafka()).CommitAllOffsets(b.T.Context(), id, offsets); err != nil {
		b.T.Fatal(err)
	}
}

func TestStoppedApplicationsInJava(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	createTopics(b, "payments", "pay-prices-changelog")
	leaveAsJava(b, "pay", []string{"payments", "pay-eu-sums-repartition", "pay-rates-changelog"}, map[string]string{
		"pay-per-minute-changelog": "compact,delete", "pay-eu-sums-repartition": "delete", "pay-eu-sums-changelog": "compact",
		"pay-rates-changelog": "compact", "nobody-counts-changelog": "compact"})
	leaveAsJava(b, "pay-eu", []string{"payments"}, map[string]string{"pay-eu-counts-changelog": "compact"})
	var plain kadm.Offsets
	plain.Add(kadm.Offset{Topic: "payments", LeaderEpoch: -1})
	if err := kadm.NewClient(b.Kafka()).CommitAllOffsets(t.Context(), "nobody", plain); err != nil {
		t.Fatal(err)
	}
	b.Until("GET /v1/groups", `"nobody"`)
	b.Want("GET /v1/applications/nobody", "", "404")
	for id, want := range map[string]string{
		"pay":    "Java: pay-rates-changelog payments: pay-eu-sums-changelog pay-eu-sums-repartition pay-per-minute-changelog",
		"pay-eu": "Java: payments: pay-eu-counts-changelog",
	} {
		a := apptest.Fetch[console.Application](b, "GET /v1/applications/"+id, "")
		if got := a.Language + ": " + namesOf(a.Inputs) + ": " + namesOf(a.InternalTopics); got != want || a.Published {
			t.Errorf("%s: got %q, want %q", id, got, want)
		}
	}

	start := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	withTime := func(key []byte, t time.Time) []byte { return binary.BigEndian.AppendUint64(key, uint64(t.UnixMilli())) }
	window := append(withTime([]byte("ann"), start), 0, 0, 0, 0)
	produceKey(b, "pay-per-minute-changelog", window)
	wantWindow(b, "pay-per-minute-changelog", "ann", start, time.Time{})
	produceKey(b, "pay-per-minute-changelog", withTime(withTime([]byte("bob"), start.Add(time.Hour)), start))
	wantWindow(b, "pay-per-minute-changelog", "bob", start, start.Add(time.Hour))
	for topic, key := range map[string][]byte{"pay-eu-counts-changelog": window, "nobody-counts-changelog": window,
		"pay-per-minute-changelog": []byte("an ordinary key that is long enough")} {
		produceKey(b, topic, key)
		if got := b.Want("GET /v1/topics/"+topic+"/records?limit=1", "", `"text":"x"`); strings.Contains(got, `"window"`) {
			t.Errorf("%s: an ordinary key has a window: %s", topic, got)
		}
	}
}

func TestApplicationFollowsACLs(t *testing.T) {
	t.Parallel()
	stranger, admin := apptest.StartSecureConsole(t)
	createTopics(admin, "payments", "totals")
	runApplication(admin, streams.Config{ApplicationID: "pay", ClientOptions: apptest.AsAdmin(t, admin.Daemon)}, countPayments)
	const page = "GET /v1/applications/pay"
	admin.Until(page, `"published":true`)
	ann := stranger.LogIn("ann", "secret")
	admin.Want("POST /v1/access/allow", `{"principal":"User:ann","consume":["payments","pay-visits-changelog"]}`, "200")
	ann.Want(page, "", "403")
	if got := ann.Want("GET /v1/topics?fold=true", "", "pay-visits-changelog"); strings.Contains(got, `"application"`) {
		t.Errorf("the list names a hidden group: %s", got)
	}
	admin.Want("POST /v1/access/allow", `{"principal":"User:ann","consume":["payments"],"groups":["pay"]}`, "200")
	got := ann.Want(page, "", `"topics":["payments"]`, `"name":"visits"`, "topics that you may not describe")
	hidden := []string{"totals", "minutes", "spread", "manifest"}
	if slices.ContainsFunc(hidden, func(name string) bool { return strings.Contains(got, name) }) {
		t.Errorf("the page shows too much: %s", got)
	}

	// A command has only its user's permissions. Without Read on the manifest, it still gets what the snapshot shows.
	admin.Until(page, `"tasks":["0_0"`)
	admin.Want("POST /v1/access/allow", `{"principal":"User:ann","rights":["describe=pay-*"]}`, "200")
	login := apptest.AdminLogin(t, admin.Daemon)
	login.SASL.User, login.SASL.Password = "ann", "secret"
	options, err := login.Options()
	if err != nil {
		t.Fatal(err)
	}
	client := admin.Kafka(options...)
	apps, err := streamsapp.List(t.Context(), client, &monitor.Examine(t.Context(), client, monitor.Options{}).Snapshot)
	if len(apps) != 1 || !slices.Equal(apps[0].Inputs, []string{"payments"}) || !slices.Contains(apps[0].Internal, "pay-visits-changelog") {
		t.Errorf("got %+v", apps)
	}
	if err == nil || !strings.Contains(err.Error(), `read the manifest of application "pay"`) {
		t.Errorf("got the error %v", err)
	}
}

func TestApplicationNamesTheTaskThatOthersWaitFor(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, quickGroups...)
	b.Want("POST /v1/topics", `{"name":"payments","partitions":2}`, "200")
	records := []*kgo.Record{{Topic: "payments", Key: []byte("a"), Value: []byte("fast"), Timestamp: time.Now()}}
	for range 3000 { // in partition 1
		records = append(records, &kgo.Record{Topic: "payments", Key: []byte("d"), Value: []byte("slow"), Timestamp: time.UnixMilli(1)})
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Daemon.Addresses()[0].String()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	runApplication(b, streams.Config{ApplicationID: "pay"}, func(b *streams.Builder) {
		paid := streams.StreamFrom(b, textTopic("payments")).Peek(func(_, _ string) { time.Sleep(30 * time.Millisecond) })
		windows := paid.Repartition().GroupByKey().WindowedBy(streams.Tumbling(time.Minute).WithGrace(0))
		streams.CountByWindow(windows, streams.NewWindowStore("minutes", serde.String, serde.Int64))
	})
	b.Until("GET /v1/applications/pay", `"waits":[{"task":"0_1","seconds":`)
}
