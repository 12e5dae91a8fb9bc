package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/test/harness"
)

// lagNode is a node with connectors, which the commands use by default.
type lagNode struct {
	*daemon.Daemon
	t     *testing.T
	sh    *shell
	files string
}

func startLagNode(t *testing.T) lagNode {
	sh := newShell(t)
	files := t.TempDir()
	d, err := daemon.Start(t.Context(), host.Config{FS: vfs.NewMemory(), Dir: "/data",
		Static: config.Static{"listeners": "PLAINTEXT://127.0.0.1:0", worker.FilesSetting: files, "group.initial.rebalance.delay.ms": "0",
			"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2"}}, web.Config{Address: "127.0.0.1:0", Connectors: testConnectors("4.4.0", 0, 0)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	sh.set("GREGOR_BOOTSTRAP", d.Addresses()[0].String())
	sh.set(command.ConnectVariable, d.Web.URL()+"/connect")
	return lagNode{d, t, sh, files}
}

func lagClient(t *testing.T, address string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Millisecond }))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func (n lagNode) get(path string) string { return getText(n.t, n.Web.URL()+path) }

func getText(t *testing.T, url string) string {
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

func decoded[T any](text string) (value T) {
	_ = json.Unmarshal([]byte(text), &value) // an error response gives zeros, which differ from what the test expects
	return value
}

// inTransaction writes records in a transaction.
func inTransaction(t *testing.T, producer *kgo.Client, commit bool, records ...*kgo.Record) {
	t.Helper()
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	} else if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	} else if err := producer.EndTransaction(t.Context(), kgo.TransactionEndTry(commit)); err != nil {
		t.Fatal(err)
	}
}

// lagTopics and lagPartitions are the size of the random cluster.
const lagTopics, lagPartitions = 3, 4

// randomLogs fills topics with plain, committed and aborted records, and trims some partitions. It returns the offsets
// of the records that remain.
func randomLogs(n lagNode, random *rand.Rand) map[admin.TopicPartition][]int64 {
	t, address := n.t, n.Addresses()[0].String()
	plain, transactional := lagClient(t, address), lagClient(t, address, kgo.TransactionalID("tx"))
	for i := range lagTopics {
		n.sh.must("", "topic", "create", fmt.Sprint("t", i), "-p", fmt.Sprint(lagPartitions))
	}
	offsets := map[admin.TopicPartition][]int64{}
	for range 30 {
		records := make([]*kgo.Record, 1+random.IntN(25))
		for i := range records {
			records[i] = &kgo.Record{Topic: fmt.Sprint("t", random.IntN(lagTopics)), Partition: random.Int32N(lagPartitions), Value: []byte("v")}
		}
		switch random.IntN(4) {
		case 0:
			if err := plain.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
		case 1:
			inTransaction(t, transactional, false, records...)
			continue
		default:
			inTransaction(t, transactional, true, records...)
		}
		for _, r := range records {
			p := admin.TopicPartition{Topic: r.Topic, Partition: r.Partition}
			offsets[p] = append(offsets[p], r.Offset)
		}
	}
	for i := range lagTopics {
		p := admin.TopicPartition{Topic: fmt.Sprint("t", i), Partition: random.Int32N(lagPartitions)}
		if own := offsets[p]; len(own) > 0 {
			offsets[p] = own[random.IntN(len(own)):]
			n.sh.must("", "topic", "trim", fmt.Sprint(p.Topic, ":", p.Partition), "--before", fmt.Sprint(offsets[p][0]))
		}
	}
	return offsets
}

// randomGroup is a group with the lag that it should have.
type randomGroup struct {
	name, topic string
	lags        [lagPartitions]int64
	total       int64
	upTo        bool
}

// commitRandomly commits offsets in some partitions of a topic: in none for a share of 0, and in all for 1.
func commitRandomly(n lagNode, random *rand.Rand, offsets map[admin.TopicPartition][]int64, name string, share float64) randomGroup {
	g, commits := randomGroup{name: name, topic: fmt.Sprint("t", random.IntN(lagTopics))}, kadm.Offsets{}
	for number := range int32(lagPartitions) {
		own, at := offsets[admin.TopicPartition{Topic: g.topic, Partition: number}], int64(0)
		if random.Float64() < share || share > 0 && number == 0 {
			if len(own) > 0 {
				last := own[len(own)-1]
				at = []int64{0, random.Int64N(last + 1), last + 1}[random.IntN(3)]
			}
			commits.AddOffset(g.topic, number, at, -1)
		} else {
			g.upTo = g.upTo || len(own) > 0
		}
		read, _ := slices.BinarySearch(own, at)
		g.lags[number] = int64(len(own) - read)
		g.total += g.lags[number]
	}
	if len(commits) > 0 {
		if err := kadm.NewClient(lagClient(n.t, n.Addresses()[0].String())).CommitAllOffsets(n.t.Context(), name, commits); err != nil {
			n.t.Fatal(err)
		}
	}
	return g
}

// TestAllPlacesReportTheSameLag compares the commands, the console, the metrics and the connectors with the offsets that
// the producers were given.
func TestAllPlacesReportTheSameLag(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			n, random := startLagNode(t), rand.New(rand.NewPCG(seed, 35))
			sh := n.sh
			offsets := randomLogs(n, random)
			var groups []randomGroup
			for i := range 8 {
				groups = append(groups, commitRandomly(n, random, offsets, fmt.Sprint("g", i), []float64{0.4, 1}[i%2]))
			}
			for i, share := range []float64{0, 0.5} { // members that commit nothing more, and sinks that cannot open their files
				g := commitRandomly(n, random, offsets, fmt.Sprint("reading", i), share)
				lagClient(t, n.Addresses()[0].String(), kgo.ConsumerGroup(g.name), kgo.ConsumeTopics(g.topic), kgo.DisableAutoCommit())
				sink := commitRandomly(n, random, offsets, fmt.Sprint("connect-sink", i), share)
				sh.must("", "connector", "create", fmt.Sprint("name=sink", i), "connector.class=FileStreamSink", "topics="+sink.topic, "file="+n.files)
				groups = append(groups, g, sink)
			}
			for deadline := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) { // snapshots are periodic
				if wrong := n.wrongLags(groups, offsets); len(wrong) == 0 {
					break
				} else if time.Now().After(deadline) {
					t.Fatal(strings.Join(wrong, "\n"))
				}
			}
			sh.untilOutput("no commit yet", "group", "describe", "reading0")
			sh.untilOutput("sink0 is a sink and has failed.", "connector", "status", "sink0")
			sh.untilOutput(fmt.Sprintf("up to %d records remain to be copied", groups[9].total), "connector", "offsets", "sink0")
		})
	}
}

// wrongLags describes each number that differs from what the test has counted.
func (n lagNode) wrongLags(groups []randomGroup, offsets map[admin.TopicPartition][]int64) (wrong []string) {
	same := func(where string, got, want any) {
		if fmt.Sprint(got) != fmt.Sprint(want) {
			wrong = append(wrong, fmt.Sprintf("%s: got %v, want %v", where, got, want))
		}
	}
	metrics := n.get("/metrics?names=cluster,kafka_exporter")
	metric := func(want int64, format string, args ...any) {
		_, rest, _ := strings.Cut(metrics, "\n"+fmt.Sprintf(format, args...)+" ")
		got, _, _ := strings.Cut(rest, "\n")
		same(fmt.Sprintf(format, args...), got, want)
	}
	listed := map[string]admin.Group{}
	for _, g := range decoded[[]admin.Group](n.sh.run("", "group", "list", "--lag", "-o", "json").stdout) {
		listed[g.Group] = g
	}
	activities := decoded[console.List[console.ConnectorActivity]](n.get("/v1/connectors")).Items
	for _, g := range groups {
		total := []any{g.total, g.upTo}
		if sink, ok := strings.CutPrefix(g.name, "connect-"); ok {
			lags := []int64{}
			for _, o := range decoded[[]struct{ Lag struct{ Records int64 } }](n.sh.run("", "connector", "offsets", sink, "-o", "json").stdout) {
				lags = append(lags, o.Lag.Records)
			}
			same("connector offsets "+sink, lags, g.lags)
			var shown []any
			if i := slices.IndexFunc(activities, func(a console.ConnectorActivity) bool { return a.Name == sink }); i >= 0 {
				shown = []any{admin.OrUnknown(activities[i].Lag), activities[i].LagUpTo}
			}
			same("/v1/connectors "+sink, shown, total)
			if metric(g.total, `gregor_connector_lag{connector=%q}`, sink); sink == "sink0" {
				continue // it has never joined its group
			}
		}
		var described, shown [lagPartitions]int64
		for _, d := range decoded[[]admin.Group](n.sh.run("", "group", "describe", g.name, "-o", "json").stdout) {
			for _, o := range d.Offsets {
				described[o.Partition] = admin.OrUnknown(o.Lag)
			}
			same("group describe "+g.name, []any{d.Lag, d.LagUpTo}, total)
		}
		same("group describe "+g.name, described, g.lags)
		same("group list "+g.name, []any{listed[g.name].Lag, listed[g.name].LagUpTo}, total)
		detail := decoded[console.GroupDetail](n.get("/v1/groups/" + g.name))
		for _, o := range detail.Offsets {
			shown[o.Partition] = o.Lag
		}
		same("/v1/groups/"+g.name, []any{detail.Lag, detail.LagUpTo, shown}, append(total, g.lags))
		metric(g.total, `gregor_consumer_group_lag{group=%q,topic=%q}`, g.name, g.topic)
		for number, lag := range g.lags {
			metric(lag, `kafka_consumergroup_lag{consumergroup=%q,partition="%d",topic=%q}`, g.name, number, g.topic)
		}
	}
	for i := range lagTopics {
		topic, want := fmt.Sprint("t", i), 0
		for number := range int32(lagPartitions) {
			want += len(offsets[admin.TopicPartition{Topic: topic, Partition: number}])
		}
		same("/v1/topics/"+topic, decoded[console.Topic](n.get("/v1/topics/"+topic)).Records, want)
		same("topic describe "+topic, decoded[[]struct{ Records int }](n.sh.run("", "topic", "describe", topic, "-o", "json").stdout), []struct{ n int }{{want}})
	}
	return wrong
}

func TestDelayedRecordsAreNotLagYet(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "t", "-p", "1", "-c", "timed.delivery.enable=true")
	sh.must("", "produce", "t", "later", "--delay", "3h")
	sh.must("", "produce", "t", "now")
	sh.must("", "produce", "t", "later", "--delay", "3h")
	sh.must("", "group", "reset", "g", "--create", "--topic", "t", "--to", "earliest")
	contains(t, sh.must("", "group", "describe", "g"), "lag          1\n")
}

// TestFailedMirrorShowsWhatRemains stops a migration with a record that is too large without compression.
func TestFailedMirrorShowsWhatRemains(t *testing.T) {
	t.Parallel()
	old, n := gregortest.Start(t), startLagNode(t)
	sh := n.sh
	sh.must("", "topic", "create", "orders", "-p", "1", "-b", old.Addr())
	inTransaction(t, lagClient(t, old.Addr(), kgo.TransactionalID("tx")), true, &kgo.Record{Topic: "orders"})
	sh.must("", "connector", "create", "name=old", "connector.class=Mirror", "source.cluster.bootstrap.servers="+old.Addr())
	sh.untilOutput("topic=orders lag=0 offset=1 ", "connector", "offsets", "old")
	large := lagClient(t, old.Addr(), kgo.ProducerBatchCompression(kgo.GzipCompression()), kgo.ProducerBatchMaxBytes(4<<20))
	if err := large.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 2<<20)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	sh.must(strings.Repeat("small\n", 5000), "produce", "orders", "-b", old.Addr())
	sh.untilOutput("old is a source and has failed.", "connector", "status", "old")

	r := sh.run("", "connector", "offsets", "old")
	contains(t, r.text(), "lag=5001 ", "5,001 records remain to be copied", "old has failed: ", "MESSAGE_TOO_LARGE")
	contains(t, n.get("/connect/connectors/old/offsets"), `"lag":5001`)
	status := sh.run("", "status")
	contains(t, status.stdout, "degraded", "old has a failed task", "MESSAGE_TOO_LARGE")
	old.Stop()
	unreachable := sh.run("", "connector", "offsets", "old")
	contains(t, unreachable.text(), "lag=unknown ", "the lag is unknown: cannot reach the source at ")
	if r.status != 1 || status.status != 1 || unreachable.status != 1 {
		t.Errorf("the exit statuses are %d, %d and %d", r.status, status.status, unreachable.status)
	}
}

// TestLostNodeMakesLagUnknown stops the node that has the only replica of a partition.
func TestLostNodeMakesLagUnknown(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	var nodes []*harness.Process
	first, web := freeAddress(t), freeAddress(t)
	for i := range 3 {
		args := []string{"start", "--data-dir", t.TempDir(), "--set", "offsets.topic.num.partitions=2", "--http", web, "--listen", first}
		if i > 0 {
			args = append(args[:len(args)-3], "off", "--listen", freeAddress(t), "--join", first)
		}
		nodes = append(nodes, sh.process(args...))
		sh.within(time.Minute, func(r result) bool { return strings.Count(r.stdout, "serving") == i+1 }, "cluster", "describe", "-b", first)
	}
	sh.set("GREGOR_BOOTSTRAP", first)
	sh.within(time.Minute, func(r result) bool { return strings.Count(r.stdout, "follower") == 2 }, "cluster", "describe")
	if _, err := admin.New(lagClient(t, first), time.Minute).CreateTopic(t.Context(),
		admin.NewTopic{Name: "words", Partitions: -1, Replication: -1, Assignment: map[int32][]int32{0: {2}}}); err != nil {
		t.Fatal(err)
	}
	sh.says("produce words a")
	sh.says("group reset g --create --topic words --to earliest")
	sh.within(time.Minute, func(r result) bool {
		return r.status == 0 && strings.Contains(r.stdout, "1 topic has one replica") && strings.Contains(r.stdout, "gregor topic alter words -r 3")
	}, "status")
	shows := func(path, want string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); !strings.Contains(getText(t, "http://"+web+path), want); time.Sleep(50 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%s lacks %s: %s", path, want, getText(t, "http://"+web+path))
			}
		}
	}
	shows("/v1/problems", "1 topic has one replica")

	if err := nodes[2].Signal(os.Kill); err != nil {
		t.Fatal(err)
	}
	shows("/v1/groups/g", `"lag_unknown":true`)
	shows("/v1/topics/words", `"records_unknown":true`)
	shows("/v1/cluster", "2 partitions lack a replica, including 2 of internal topics")
	sh.untilOutput("lag unknown", "group", "describe", "g")
	sh.untilOutput("records unknown", "topic", "describe", "words")
}
