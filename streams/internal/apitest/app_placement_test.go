package streams_test

import (
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/streamsreset"
	"github.com/gregorhq/gregor/streams"
)

// logBook keeps what an app logs.
type logBook struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBook) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBook) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.ReplaceAll(l.text.String(), `\"`, `"`)
}

func (l *logBook) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func (l *logBook) waitFor(t *testing.T, texts ...string) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(l.String(), text) }) {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("the log lacks one of %q:\n%s", texts, l)
		}
	}
}

// These are franz-go's own versions of other clients' partitioners.
var (
	murmurHash kgo.PartitionerHasher
	kcatHash   = kgo.PartitionerHasher(func(key []byte, n int) int { return int(crc32.ChecksumIEEE(key) % uint32(n)) })
	saramaHash = kgo.SaramaCompatHasher(func(key []byte) uint32 {
		h := fnv.New32a()
		h.Write(key)
		return h.Sum32()
	})
	lastDigitHash = kgo.PartitionerHasher(func(key []byte, n int) int { return int(key[len(key)-1]) % n })
)

// sendRows writes the keys k0 to kN with one value, and returns them as a table. The producer knows of n partitions.
func (c *cluster) sendRows(topic string, hash kgo.PartitionerHasher, n, keys int, value string, at int64) map[string]string {
	c.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	c.check(nil, err)
	defer client.Close()
	partitioner := kgo.StickyKeyPartitioner(hash).ForTopic(topic)
	rows := map[string]string{}
	var records []*kgo.Record
	for i := range keys {
		r := &kgo.Record{Topic: topic, Key: fmt.Append(nil, "k", i), Value: []byte(value), Timestamp: time.UnixMilli(at)}
		if value == "null" {
			r.Value = nil
		}
		r.Partition = int32(partitioner.Partition(r, n))
		records, rows[string(r.Key)] = append(records, r), value
	}
	c.check(nil, client.ProduceSync(c.t.Context(), records...).FirstErr())
	return rows
}

func (c *cluster) grow(topic string, partitions int) {
	c.check(c.admin.UpdatePartitions(c.t.Context(), partitions, topic))
}

// resetAsAdvised does what "gregor streams reset app" does.
func (c *cluster) resetAsAdvised() {
	c.t.Helper()
	resetter := streamsreset.New(c.client, time.Minute)
	plan, err := resetter.Plan(c.t.Context(), streamsreset.Request{Application: "app"})
	c.check(nil, err)
	c.check(nil, resetter.Apply(c.t.Context(), plan))
}

// joinPayments joins payments with customers. A side with a positive number of partitions is read as the remedies say.
func joinPayments(paymentPartitions, customerPartitions int) func(*streams.Builder) {
	return func(b *streams.Builder) {
		customers := table(b, "customers", streams.WithRepartition(customerPartitions))
		payments := stream(b, "payments")
		if paymentPartitions > 0 {
			payments = payments.Repartition(streams.WithPartitions(paymentPartitions))
		}
		streams.JoinStreamTable(payments, customers, func(_, p, c string) string { return p + c }).To(topicOf("out"))
	}
}

func paid(keys int, value string) map[string]string {
	want := map[string]string{}
	for i := range keys {
		want[fmt.Sprint("k", i)] = value
	}
	return want
}

func TestJoinNoticesAnotherPartitioner(t *testing.T) {
	t.Parallel()
	const tableRemedy = "read the table customers with the option WithRepartition(4)"
	for name, test := range map[string]struct {
		customers, payments  kgo.PartitionerHasher
		keys                 int
		topic, cause, advice string
		remedy               func(*streams.Builder)
	}{
		"table":    {kcatHash, murmurHash, 100, "customers", "librdkafka's CRC32", tableRemedy, joinPayments(0, 4)},
		"few keys": {kcatHash, murmurHash, 6, "customers", "librdkafka's CRC32", tableRemedy, joinPayments(0, 4)},
		"stream": {murmurHash, saramaHash, 100, "payments", "Sarama's and kafka-go's FNV-1a",
			"add Repartition(WithPartitions(4)) after the source of payments", joinPayments(4, 0)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, map[string]int32{"customers": 4, "payments": 4, "out": 1})
			c.sendRows("customers", test.customers, 4, test.keys, "c", 1)
			c.sendRows("payments", test.payments, 4, test.keys, "p", 2)
			log := new(logBook)
			r := c.run(streams.Config{Logger: log.logger()}, joinPayments(0, 0))
			log.waitFor(t, "misplaced keys", "topic="+test.topic, test.cause, test.advice, `"gregor streams reset app"`, "a join finds no row")
			if got := r.app.Metrics().MisplacedInputs; !slices.Equal(got, []string{test.topic}) {
				t.Errorf("got the misplaced inputs %v", got)
			}
			r.close()

			c.resetAsAdvised()
			r = c.run(streams.Config{}, test.remedy)
			c.waitForTable("out", paid(test.keys, "pc"))
			if got := r.app.Metrics().MisplacedInputs; got != nil {
				t.Errorf("got the misplaced inputs %v after the remedy", got)
			}
		})
	}
}

func TestRestoredTableShowsItsPartitioner(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"customers": 4, "payments": 4, "out": 1})
	c.sendRows("customers", kcatHash, 4, 100, "c", 1)
	r := c.run(streams.Config{}, joinPayments(0, 0))
	waitUntil(t, "the table", func() bool { return totalOf(r, func(m streams.TaskMetrics) int64 { return m.Processed }) == 100 })
	r.close()
	log := new(logBook)
	c.run(streams.Config{Logger: log.logger()}, joinPayments(0, 0))
	c.sendRows("payments", murmurHash, 4, 100, "p", 2)
	log.waitFor(t, "misplaced keys", "topic=customers", "librdkafka's CRC32")
}

func TestTopicsThatAgreeOnAPartitionerJoinWithoutAWarning(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"customers": 4, "payments": 4, "left": 4, "right": 4, "out": 1, "foreign": 1})
	c.sendRows("customers", kcatHash, 4, 100, "c", 1)
	c.sendRows("payments", kcatHash, 4, 100, "p", 2)
	c.sendRows("left", lastDigitHash, 4, 100, "k1", 1) // a foreign-key join answers to the left row's own partition
	c.sendRows("right", murmurHash, 4, 100, "r", 1)
	log := new(logBook)
	r := c.run(streams.Config{Logger: log.logger()}, func(b *streams.Builder) {
		joinPayments(0, 0)(b)
		foreign := func(_, v string) (string, bool) { return v, true }
		streams.JoinTablesOnForeignKey(table(b, "left"), table(b, "right"), foreign, rowOf).ToStream().To(topicOf("foreign"))
	})
	c.waitForTable("out", paid(100, "pc"))
	c.waitForTable("foreign", paid(100, "r"))
	r.close()
	if strings.Contains(log.String(), "misplaced") {
		t.Error(log)
	}
}

// Each error's remedy keeps the state.
func TestRemediesForGrownInputs(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"customers": 2, "payments": 2, "out": 1})
	c.sendRows("customers", murmurHash, 2, 50, "c", 1)
	c.sendRows("payments", murmurHash, 2, 50, "p", 2)
	r := c.run(streams.Config{}, joinPayments(0, 0))
	c.waitForTable("out", paid(50, "pc"))
	r.close()

	const streamRemedy = "add Repartition(WithPartitions(2)) after the source of payments"
	const tableRemedy = "read the table customers with the option WithRepartition(2)"
	c.grow("payments", 3)
	c.sendRows("payments", murmurHash, 3, 50, "q", 3)
	c.run(streams.Config{}, joinPayments(0, 0)).wantFailure("they have 3 and 2 partitions", streamRemedy, "do not add partitions")
	r = c.run(streams.Config{}, joinPayments(2, 0))
	c.waitForTable("out", paid(50, "qc"))
	r.close()

	c.grow("customers", 3)
	c.sendRows("customers", murmurHash, 3, 25, "d", 4)
	c.sendRows("payments", murmurHash, 3, 50, "r", 5)
	c.run(streams.Config{}, joinPayments(0, 0)).wantFailure("-changelog has 2 partitions", streamRemedy, tableRemedy)
	c.run(streams.Config{}, joinPayments(2, 2))
	want := paid(50, "rc")
	for key := range paid(25, "") {
		want[key] = "rd"
	}
	c.waitForTable("out", want)
}

func TestGrownTableIsNoticed(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"customers": 3})
	c.sendRows("customers", murmurHash, 2, 6, "old", 1)
	c.sendRows("customers", murmurHash, 3, 6, "new", 2)
	log := new(logBook)
	r := c.run(streams.Config{Logger: log.logger()}, func(b *streams.Builder) { table(b, "customers", kv("rows")) })
	log.waitFor(t, "one key is in two partitions", "when the topic had 2 of its 3 partitions", "WithRepartition(3)")
	r.close()

	c.resetAsAdvised()
	c.sendRows("customers", murmurHash, 2, 200, "old", 1) // more keys, so that some arrive in the wrong order
	want := c.sendRows("customers", murmurHash, 3, 200, "new", 3)
	for key := range c.sendRows("customers", murmurHash, 3, 50, "null", 2) { // within a partition, time does not count
		delete(want, key)
	}
	r = c.run(streams.Config{}, func(b *streams.Builder) { table(b, "customers", kv("rows"), streams.WithRepartition(3)) })
	const records = 6 + 6 + 200 + 200 + 50
	waitUntil(t, "all records", func() bool { return totalOf(r, func(m streams.TaskMetrics) int64 { return m.Processed }) == 2*records })
	got := map[string]string{}
	c.check(nil, kv("rows").QueryLocal(r.app, func(k, v string) bool { got[k] += v; return true }))
	if !maps.Equal(got, want) {
		t.Errorf("got %v\nwant %v", got, want)
	}
}

func TestGlobalTableOfAGrownTopicHasTheNewestRows(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"customers": 3, "copy": 3, "payments": 1, "out": 1})
	c.sendRows("customers", murmurHash, 2, 60, "old", 1)
	c.sendRows("customers", murmurHash, 3, 60, "new", 2)
	c.sendRows("customers", murmurHash, 3, 20, "null", 3)
	c.sendRows("payments", murmurHash, 1, 60, "p", 4)
	lookUpIn := func(topic string) func(*streams.Builder) {
		return func(b *streams.Builder) {
			rows := streams.GlobalTableFrom(b, topicOf(topic))
			ownKey := func(k, _ string) (string, bool) { return k, true }
			streams.JoinStreamGlobalTable(stream(b, "payments"), rows, ownKey, rowOf).To(topicOf("out"))
		}
	}
	log := new(logBook)
	r := c.run(streams.Config{Logger: log.logger()}, lookUpIn("customers"))
	waitUntil(t, "all payments", func() bool { return totalOf(r, func(m streams.TaskMetrics) int64 { return m.Processed }) == 60 })
	if misses := totalOf(r, func(m streams.TaskMetrics) int64 { return m.JoinMisses }); misses != 20 {
		t.Errorf("got %d misses for 20 deleted rows", misses)
	}
	want := paid(60, "new")
	for key := range paid(20, "") {
		delete(want, key)
	}
	c.waitForTable("out", want)
	log.waitFor(t, "a global table has misplaced keys", "write the current rows to a new topic")
	r.close()

	want = c.sendRows("copy", murmurHash, 3, 60, "copied", 5)
	c.sendRows("payments", murmurHash, 1, 60, "p", 6)
	r = c.run(streams.Config{}, lookUpIn("copy"))
	c.waitForTable("out", want)
	if got := r.app.Metrics().MisplacedInputs; got != nil {
		t.Errorf("got the misplaced inputs %v after the remedy", got)
	}
}

func totalOf(r *instance, count func(streams.TaskMetrics) int64) (total int64) {
	for _, task := range r.app.Metrics().Tasks {
		total += count(task)
	}
	return total
}

func TestLateRecordsAndJoinMissesAreCountedAndLoggedOnce(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "rows", "other")
	c.send("other", "secret", "secret", 1000)
	c.send("in", "secret", "secret", 1001)
	c.flush()
	log := new(logBook)
	r := c.run(streams.Config{Logger: log.logger()}, func(b *streams.Builder) {
		in := stream(b, "in")
		streams.CountByWindow(in.GroupByKey().WindowedBy(streams.Tumbling(ms(10)).WithGrace(0)), streams.WindowStore[string, int64]{})
		streams.JoinStreamTable(in, table(b, "rows"), first, streams.WithName("lookup"))
		streams.JoinStreams(in, stream(b, "other"), streams.Within(ms(10)).WithGrace(0), first)
	})
	processed := func(m streams.TaskMetrics) int64 { return m.Processed }
	waitUntil(t, "the punctual records", func() bool { return totalOf(r, processed) == 2 })
	for range 30 {
		c.send("in", "secret", "secret", 5)
	}
	c.flush()
	waitUntil(t, "the late records", func() bool { return totalOf(r, processed) == 32 })
	if m := r.app.Metrics().Tasks[0]; m.Late != 60 || m.JoinMisses != 31 {
		t.Errorf("got %d late records and %d misses, want 30 for each of two operators, and 31", m.Late, m.JoinMisses)
	}
	text := log.String()
	if strings.Count(text, "too late") != 1 || strings.Count(text, "finds no row") != 1 || strings.Contains(text, "secret") {
		t.Error(text)
	}
	log.waitFor(t, "topic=in partition=0 offset=1 ", "node=lookup")
}

func TestRepartitionWithoutAResetNamesTheTable(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"customers": 4, "payments": 4, "out": 1})
	c.sendRows("customers", murmurHash, 3, 50, "c", 1)
	r := c.run(streams.Config{}, joinPayments(0, 0))
	waitUntil(t, "all records", func() bool { return totalOf(r, func(m streams.TaskMetrics) int64 { return m.Processed }) == 50 })
	r.close()
	log := new(logBook)
	r = c.run(streams.Config{Logger: log.logger()}, joinPayments(0, 4))
	log.waitFor(t, "a table has rows in the wrong tasks", "gregor streams reset app")
	r.close()

	c.resetAsAdvised()
	c.sendRows("payments", murmurHash, 4, 50, "p", 2)
	r = c.run(streams.Config{}, joinPayments(0, 4))
	c.waitForTable("out", paid(50, "pc"))
	r.close()
	log = new(logBook)
	c.run(streams.Config{Logger: log.logger()}, joinPayments(0, 4)).waitUntilRunning()
	if text := log.String(); text != "" {
		t.Errorf("after the remedy: %s", text)
	}
}

func TestGrownTableIsRepartitionedRatherThanItsStream(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"customers": 3, "payments": 2, "out": 1})
	c.run(streams.Config{}, joinPayments(2, 0)).wantFailure("read the table customers with the option WithRepartition(2)")
}
