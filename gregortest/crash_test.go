package gregortest_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/protocol/server/porttest"
	"github.com/gregorhq/gregor/test/harness"
)

// If the environment variable named by brokerDir is set, the test binary runs a broker instead of the tests. That
// variable holds the broker's data directory, and the one named by brokerPort holds its port.
const (
	brokerDir  = "GREGORTEST_BROKER_DIR"
	brokerPort = "GREGORTEST_BROKER_PORT"
)

func TestMain(m *testing.M) {
	dir := os.Getenv(brokerDir)
	if dir == "" {
		os.Exit(m.Run())
	}
	o := setup.Options{DataDir: dir, Listen: []string{"127.0.0.1:" + os.Getenv(brokerPort)}, NodeID: -1,
		Set: []string{"num.partitions=3", "log.segment.bytes=1048576", "log.flush.offset.checkpoint.interval.ms=500"}}
	static, _, err := o.Resolve()
	var h *host.Host
	if err == nil {
		h, err = host.Start(context.Background(), host.Config{Static: static, Logger: slog.Default()})
	}
	if err == nil {
		err = <-h.Failed()
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

const (
	kills      = 10
	writers    = 4
	crashTopic = "crash"
	partitions = 3
	maxSeconds = 120
)

// TestAcknowledgedRecordsSurviveKills repeatedly kills a broker process with SIGKILL while clients write to it. Then it
// reads the topic: every acknowledged record must be at its offset, exactly once, and each client's records must be in
// order.
func TestAcknowledgedRecordsSurviveKills(t *testing.T) {
	t.Parallel()
	times := kills * rounds()
	ctx, cancel := context.WithTimeout(context.Background(), maxSeconds*time.Second)
	defer cancel()
	b := &process{t: t, dir: t.TempDir(), port: porttest.Port()}
	t.Cleanup(b.kill)
	b.start()
	var acked acknowledged
	writing, stop := context.WithCancel(ctx)
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() { write(ctx, writing, t, b.address(), w, &acked) })
	}
	for range times {
		// before the next kill, the broker must have restarted and acknowledged some records
		for before := acked.count.Load(); acked.count.Load() < before+20 && ctx.Err() == nil; {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(rand.N(60 * time.Millisecond))
		b.kill()
		b.start()
	}
	stop()
	all.Wait()
	if ctx.Err() != nil || t.Failed() {
		t.Fatalf("failed, or did not finish within %d s; broker log:\n%s", maxSeconds, b.latest.Log())
	}
	acked.compare(t, readAll(ctx, t, b.address()))
	t.Logf("%d kills, %d records acknowledged", times, acked.count.Load())
}

// rounds returns the multiplier for the number of kills: GREGOR_TEST_ROUNDS, which "make test-long" sets, or 1.
func rounds() int {
	n, err := strconv.Atoi(os.Getenv("GREGOR_TEST_ROUNDS"))
	if err != nil || n < 1 {
		return 1
	}
	return n
}

// process is a broker in a separate process.
type process struct {
	t      *testing.T
	dir    string
	port   int
	latest *harness.Process
}

func (p *process) address() string { return fmt.Sprintf("127.0.0.1:%d", p.port) }

func (p *process) start() {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), brokerDir+"="+p.dir, fmt.Sprintf("%s=%d", brokerPort, p.port))
	p.latest = harness.Launch(p.t, cmd)
}

func (p *process) kill() {
	p.latest.Kill()
	if err := p.latest.Err(); err != nil && !strings.Contains(err.Error(), "signal: killed") {
		p.t.Errorf("the broker exited unexpectedly: %v", err)
	}
}

// acknowledged contains the records that the broker has acknowledged.
type acknowledged struct {
	count atomic.Int64
	mu    sync.Mutex
	at    [partitions]map[int64]string // the values, by partition and offset
}

func (l *acknowledged) add(r *kgo.Record) {
	l.mu.Lock()
	if l.at[r.Partition] == nil {
		l.at[r.Partition] = map[int64]string{}
	}
	l.at[r.Partition][r.Offset] = string(r.Value)
	l.mu.Unlock()
	l.count.Add(1)
}

// write produces records until the writing context is canceled, and then waits for the outstanding acknowledgements. It
// uses the client's defaults: an idempotent producer with acks=all. Without AlwaysRetryEOF, franz-go mistakes a broker that
// is killed before its first response for one that requires a login, and fails the buffered records.
func write(ctx, writing context.Context, t *testing.T, address string, number int, acked *acknowledged) {
	client, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(address), kgo.DefaultProduceTopic(crashTopic), kgo.AllowAutoTopicCreation(),
		kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(10*time.Millisecond), kgo.ProducerLinger(0), kgo.MaxBufferedRecords(200),
		kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Millisecond }), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Error(err)
		return
	}
	defer client.Close()
	for n := 0; writing.Err() == nil; n++ {
		r := &kgo.Record{Partition: int32(n % partitions), Value: fmt.Appendf(nil, "%d %d %s", number, n, strings.Repeat("x", n*37%300))}
		client.Produce(ctx, r, func(r *kgo.Record, err error) {
			if err != nil {
				t.Errorf("writer %d: %v", number, err)
				return
			}
			acked.add(r)
		})
		if n%20 == 0 {
			time.Sleep(time.Millisecond)
		}
	}
	if err := client.Flush(ctx); err != nil {
		t.Errorf("writer %d: %v", number, err)
	}
}

// readAll reads the topic up to its end.
func readAll(ctx context.Context, t *testing.T, address string) (found [partitions][]*kgo.Record) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics(crashTopic), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var marks [partitions]int64
	complete := func() bool {
		for p := range found {
			if n := len(found[p]); n == 0 || found[p][n-1].Offset+1 < marks[p] {
				return false
			}
		}
		return true
	}
	for !complete() {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachPartition(func(f kgo.FetchTopicPartition) {
			marks[f.Partition] = f.HighWatermark
			found[f.Partition] = append(found[f.Partition], f.Records...)
		})
	}
	return found
}

func (l *acknowledged) compare(t *testing.T, found [partitions][]*kgo.Record) {
	for p := range found {
		last := map[int]int{}
		for i, r := range found[p] {
			if r.Offset != int64(i) {
				t.Fatalf("partition %d: record with offset %d is at position %d", p, r.Offset, i)
			}
			var writer, n int
			if _, err := fmt.Sscan(string(r.Value), &writer, &n); err != nil {
				t.Fatal(err)
			}
			if before, ok := last[writer]; ok && n != before+partitions || !ok && n != p {
				t.Errorf("partition %d: record %d of writer %d at offset %d follows record %d", p, n, writer, r.Offset, before)
			}
			last[writer] = n
			if want, ok := l.at[p][r.Offset]; ok && want != string(r.Value) {
				t.Errorf("partition %d: the record at offset %d was acknowledged as %.20q, but is %.20q", p, r.Offset, want, r.Value)
			}
			delete(l.at[p], r.Offset)
		}
		if len(l.at[p]) > 0 {
			t.Errorf("partition %d: %d acknowledged records were lost", p, len(l.at[p]))
		}
	}
}
