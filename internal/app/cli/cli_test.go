package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// lines returns lines of many lengths, including empty and very long ones.
func lines(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "%d %s\n", i, strings.Repeat("word ", i%37))
		if i%1000 == 0 {
			b.WriteString("\n")
		}
	}
	b.WriteString(strings.Repeat("long", 200_000) + "\n")
	return b.String()
}

func TestProduceAndConsumeKeepEveryByteWithEveryCodec(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	text := lines(20_000)
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		sh.must("", "topic", "create", codec, "-p", "1")
		sh.must(text, "produce", codec, "-z", codec)
		if got := sh.must("", "consume", codec, "-e"); got != text {
			t.Errorf("%s: %d bytes became %d", codec, len(text), len(got))
		}
	}
}

func TestConsumeReadsAllOrChosenPartitionsToTheEnd(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "many", "-p", "7")
	sh.must(lines(5000), "produce", "many", "--key-delimiter", " ", "--lenient")
	all := sh.must("", "consume", "many", "-e", "-f", `%p %k %v\n`)
	if n := strings.Count(all, "\n"); n != 5006 {
		t.Fatalf("consumed %d of 5006 records", n)
	}
	some := sh.must("", "consume", "many", "-e", "-p", "2,5", "-f", `%p\n`)
	for p := range 7 {
		want := 0
		if p == 2 || p == 5 {
			want = strings.Count("\n"+all, fmt.Sprintf("\n%d ", p))
		}
		if got := strings.Count("\n"+some, fmt.Sprintf("\n%d\n", p)); want > 0 && got == 0 || want == 0 && got > 0 {
			t.Errorf("partition %d: %d records, want %d", p, got, want)
		}
	}
}

func TestJSONRecordsCanBeCopiedToAnotherTopic(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "a", "b", "-p", "3")
	sh.must("k\x00\xff:\xfe<v>\n:\nx:y\n", "produce", "a", "--key-delimiter", ":", "-H", "h=1", "-H", "h=\xff", "-p", "2")
	copied := sh.must("", "consume", "a", "-e", "-o", "json")
	sh.must(copied, "produce", "b", "--json")
	if got := sh.must("", "consume", "b", "-e", "-o", "json"); got != strings.ReplaceAll(copied, `"topic":"a"`, `"topic":"b"`) {
		t.Errorf("copied\n%sgot\n%s", copied, got)
	}
}

// Brokers preserve a timestamp of -1, which means that the record has no timestamp.
func TestRecordsWithoutTimestampCanBeCopied(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "a", "b", "-p", "1")
	sh.must("-1 x\n", "produce", "a", "-f", `%T %v\n`)
	copied := sh.must("", "consume", "a", "-e", "-f", `%d %v\n`)
	sh.must(copied, "produce", "b", "-f", `%d %v\n`)
	if got := sh.must("", "consume", "b", "-e", "-f", `%T %v\n`); copied != " x\n" || got != "-1 x\n" {
		t.Errorf("copied %q, got %q", copied, got)
	}
}

func TestEveryCommandPrintsJSON(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	for _, args := range []string{
		"version", "topic create t", "topic list", "topic describe t", "topic alter t -p 2", "config set --topic t retention.ms=5",
		"config get --topic t", "config get --broker 0", "config unset --topic t retention.ms", "cluster describe", "cluster spread",
		"status", "partition list", "partition elect", "partition moves", "partition cancel --all", "topic trim t --before 0", "context list",
		"group reset g --topic t --to earliest --create", "group list", "group list --lag", "group describe g", "group delete g", "topic delete t",
		"bench produce --records 1000 --partitions 1", "bench consume --records 1000", "bench latency --rate 100 --duration 100ms",
	} {
		out := sh.must("", append(strings.Fields(args), "-o", "json")...)
		d := json.NewDecoder(strings.NewReader(out))
		var v any
		if err := d.Decode(&v); err != nil || d.More() {
			t.Errorf("%s: %v\n%s", args, err, out)
		}
	}
}

func TestClusterDescribe(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	out := sh.must("", "cluster", "describe")
	for _, want := range []string{"controller  0", b.Addr(), "quorum leader 0", "metadata.version"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}

func TestBenchDeletesItsTopic(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	out := sh.must("", "bench", "produce", "--records", "5000", "--random", "-z", "lz4")
	for _, want := range []string{"records     5,000", "records/s", "p99.9"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	if got := sh.must("", "topic", "list", "-o", "json"); got != "[]\n" {
		t.Errorf("left behind:\n%s", got)
	}
}

func TestGroupWithMembersIsNeitherResetNorDeleted(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.must("", "topic", "create", "t")
	sh.must("a\nb\n", "produce", "t")
	c, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.ClientID("worker"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if fetches := c.PollRecords(t.Context(), 1); fetches.Err() != nil || fetches.Empty() {
		t.Fatal(fetches.Err())
	}
	for _, args := range []string{"group reset g --to earliest", "group reset g --to earliest --dry-run", "group delete g"} {
		r := sh.run("", strings.Fields(args)...)
		if r.status != 1 || !strings.Contains(r.stderr, `group "g" is in use: 1 member (worker at 127.0.0.1)`) {
			t.Errorf("%s: %d %s", args, r.status, r.stderr)
		}
	}
	out := sh.must("", "group", "describe", "g")
	if !strings.Contains(out, "Stable") || !strings.Contains(out, "worker") {
		t.Error(out)
	}
}

// signalingWriter signals each write.
type signalingWriter struct {
	bytes.Buffer
	wrote chan struct{}
}

func (w *signalingWriter) Write(p []byte) (int, error) {
	select {
	case w.wrote <- struct{}{}:
	default:
	}
	return w.Buffer.Write(p)
}

// A signal reaches every command in the process, so the tests that send one do not run in parallel.
func TestConsumeEndsWithStatusZeroOnCtrlC(t *testing.T) {
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "t")
	sh.must("a\nb\n", "produce", "t")
	for _, group := range [][]string{nil, {"-g", "g"}} {
		out, stderr := &signalingWriter{wrote: make(chan struct{}, 1)}, &bytes.Buffer{}
		status := make(chan int)
		go func() {
			status <- Main(testConnectors, sh.env, append([]string{"consume", "t"}, group...), strings.NewReader(""), out, stderr)
		}()
		<-out.wrote
		if err := syscall.Kill(syscall.Getpid(), syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
		if s := <-status; s != 0 || out.String() != "a\nb\n" || stderr.Len() > 0 {
			t.Errorf("status %d, out %q, stderr %q", s, out.String(), stderr)
		}
	}
	if out := sh.must("", "consume", "t", "-e", "-g", "g"); out != "" {
		t.Errorf("the printed records were not committed: %q", out)
	}
}

// A client that is joining a group cannot leave until the rebalance ends, so the command has to remove the member
// through a second client.
func TestConsumeLeavesGroupOnCtrlCDuringRebalance(t *testing.T) {
	sh := newShell(t)
	sh.start(gregortest.With("group.initial.rebalance.delay.ms", "60000"))
	sh.must("", "topic", "create", "t")
	var stderr bytes.Buffer
	status := make(chan int)
	go func() {
		status <- Main(testConnectors, sh.env, []string{"consume", "t", "-g", "g"}, strings.NewReader(""), &bytes.Buffer{}, &stderr)
	}()
	sh.eventually("members      1", "group", "describe", "g")
	if err := syscall.Kill(syscall.Getpid(), syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if s := <-status; s != 0 || stderr.Len() > 0 {
		t.Errorf("status %d, stderr %q", s, &stderr)
	}
	if out := sh.run("", "group", "describe", "g").stdout; strings.Contains(out, "members      1") {
		t.Errorf("the member has not left: %s", out)
	}
}

func TestProduceReportsABrokerThatStops(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	addr := b.Addr()
	sh.must("", "topic", "create", "t")
	in, feed := io.Pipe()
	var stdout, stderr bytes.Buffer
	status := make(chan int)
	go func() {
		status <- Main(testConnectors, sh.env, []string{"produce", "t", "--timeout", "1s"}, in, &stdout, &stderr)
	}()
	if _, err := io.WriteString(feed, "first\n"); err != nil {
		t.Fatal(err)
	}
	for sh.must("", "consume", "t", "-e") == "" {
		time.Sleep(10 * time.Millisecond)
	}
	b.Stop()
	if _, err := io.WriteString(feed, "second\n"); err != nil {
		t.Fatal(err)
	}
	if s := <-status; s != 1 {
		t.Errorf("status %d", s)
	}
	for _, want := range []string{"cannot reach " + addr, "retrying for 1s", "no record was acknowledged for 1s; 1 record acknowledged"} {
		if !strings.Contains(stderr.String(), want) {
			t.Errorf("no %q in\n%s", want, stderr.String())
		}
	}
}

func TestClusterSpreadAndDrain(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	manual := gregortest.With("auto.replica.rebalance.enable", "false") // only the commands move replicas
	cluster := gregortest.StartCluster(t, 3, manual, gregortest.With("offsets.topic.num.partitions", "3"))
	sh.set("GREGOR_BOOTSTRAP", cluster.Addrs())
	sh.must("", "topic", "create", "orders", "-p", "6", "-r", "2")
	sh.must(strings.Repeat("a line\n", 1000), "produce", "orders")
	sh.must("", "topic", "create", "wide", "-p", "1", "-r", "3")
	load := func() map[int32]int {
		apptest.CatchUp(t, nil, cluster.Seeds()...)
		var topics []struct {
			Partitions []struct {
				Replicas, ISR []int32
			} `json:"partition_list"`
		}
		if err := json.Unmarshal([]byte(sh.must("", "topic", "describe", "orders", "wide", "-o", "json")), &topics); err != nil {
			t.Fatal(err)
		}
		replicas := map[int32]int{}
		for _, topic := range topics {
			for _, p := range topic.Partitions {
				for _, id := range p.Replicas {
					replicas[id]++
				}
			}
		}
		return replicas
	}
	r := sh.run("", "cluster", "drain", "1", "--dry-run")
	if r.status != 1 || !strings.Contains(r.stderr, "cannot drain node 1: wide-0 has 3 replicas") {
		t.Errorf("draining a node that a topic needs: status %d, stderr %q", r.status, r.stderr)
	}
	joined := gregortest.Start(t, manual, gregortest.With("join", cluster.Brokers[0].Addr()))
	cluster.Brokers = append(cluster.Brokers, joined)
	r = sh.run("", "cluster", "spread", "--at-once", "100")
	if r.status != 0 || r.stderr != "" {
		t.Fatalf("cluster spread: status %d, stderr %q", r.status, r.stderr)
	}
	for id, n := range load() { // any order
		if n < 3 || n > 4 {
			t.Errorf("node %d has %d of 15 replicas", id, n)
		}
	}
	sh.must("", "cluster", "drain", "1")
	if n := load()[1]; n != 0 {
		t.Errorf("node 1 has %d replicas after it was drained", n)
	}
	if r := sh.run("", "cluster", "remove", "3"); r.status != 1 || !strings.Contains(r.stderr, "node 3 is serving: stop it first") {
		t.Errorf("removing a serving node: status %d, stderr %q", r.status, r.stderr)
	}
	joined.Stop()
	sh.must("", "cluster", "remove", "3") // the command waits until the cluster notices that the node has stopped
	apptest.CatchUp(t, nil, cluster.Seeds()...)
	if lines := sh.must("", "consume", "orders", "-e"); strings.Count(lines, "a line\n") != 1000 {
		t.Errorf("%d of 1000 lines are left", strings.Count(lines, "a line\n"))
	}
}

func TestClusterRemovesAndAddsAVoter(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	cluster := gregortest.StartCluster(t, 4)
	sh.set("GREGOR_BOOTSTRAP", cluster.Addrs())
	roles := func() (voters, observers []int32) {
		var d admin.Cluster
		if err := json.Unmarshal([]byte(sh.must("", "cluster", "describe", "-o", "json")), &d); err != nil {
			t.Fatal(err)
		}
		for _, m := range d.Quorum.Members {
			if m.Role == "observer" {
				observers = append(observers, m.Node)
			} else {
				voters = append(voters, m.Node)
			}
		}
		return voters, observers
	}
	voters, observers := roles()
	for deadline := time.Now().Add(20 * time.Second); len(voters) != 3 && time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		voters, observers = roles()
	}
	if len(voters) != 3 {
		t.Fatalf("voters %v, observers %v", voters, observers)
	}
	removed := strconv.Itoa(int(voters[2]))
	sh.must("", "cluster", "remove", "--vote", removed)
	if after, observers := roles(); slices.Contains(after, voters[2]) {
		t.Errorf("after node %s was removed: voters %v, observers %v", removed, after, observers)
	}
	sh.must("", "cluster", "add", removed)
	if r := sh.run("", "cluster", "remove", "--vote", "17"); r.status != 1 || !strings.Contains(r.stderr, "node 17 is not a voter") {
		t.Errorf("removing an unknown voter: status %d, stderr %q", r.status, r.stderr)
	}
}

// Compaction can remove the last records of a partition. The consumer then never fetches a record that shows it has
// reached the end.
func TestConsumeAndBenchEndWithoutLastRecords(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start(gregortest.With("log.cleaner.backoff.ms", "10"), gregortest.With("log.retention.check.interval.ms", "10"))
	sh.must("", "topic", "create", "t", "-p", "1", "-c", "segment.ms=1", "-c", "min.cleanable.dirty.ratio=0")
	sh.must("", "topic", "create", "empty", "-p", "3")
	c, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.DisableIdempotentWrite(), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	size := func() int64 {
		topics, err := admin.New(c, time.Second).Topics(t.Context(), "t")
		if err != nil {
			t.Fatal(err)
		}
		sizes, err := admin.New(c, time.Second).Sizes(t.Context(), topics[0])
		if err != nil {
			t.Fatal(err)
		}
		return sizes[0]
	}
	produce := func(r *kgo.Record) {
		if err := c.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	produce(kgo.KeyStringRecord("key", "kept"))
	kept := size()
	produce(kgo.StringRecord("compaction deletes records without a key"))
	sh.must("", "config", "set", "--topic", "t", "cleanup.policy=compact")
	const header = 61 // of the last batch, which compaction keeps
	for size() != kept+header {
		time.Sleep(5 * time.Millisecond)
	}
	for _, c := range []struct{ flags, want string }{
		{"", "kept\n"}, {"--offset 1", ""}, {"--isolation committed", "kept\n"}, {"-g g", "kept\n"}, {"-g g", ""},
	} {
		if got := sh.must("", append([]string{"consume", "t", "empty", "-e"}, strings.Fields(c.flags)...)...); got != c.want {
			t.Errorf("%s: %q, want %q", c.flags, got, c.want)
		}
	}
	if got := sh.must("", "bench", "consume", "--topic", "t", "-o", "json"); !strings.Contains(got, `"records": 1,`) {
		t.Errorf("the benchmark printed %s", got)
	}
}
