//go:build integration

// Package links compares a link with MirrorMaker 2. "make bench-links" runs it.
package links

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/bench/kafka"
	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/bench/targets"
	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/relay"
)

var (
	gregor  = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	results = flag.String("results", "../reports", "directory for the report")
	rounds  = flag.Int("rounds", 3, "rounds of each comparison")
	scale   = flag.Float64("scale", 1, "multiplies the records, the idle partitions and the durations")
	delay   = flag.Duration("delay", 100*time.Millisecond, "round trip in the parts whose names begin with far")
	warmUp  = flag.Duration("max-warmup", 40*time.Second, "limit of MirrorMaker's warm-up for each load")
)

func scaled[T int | time.Duration](n T) T { return max(T(float64(n)**scale), 1) }

// load is the content of a topic.
type load struct {
	compression   string
	codec         kgo.CompressionCodec
	records, size int
}

func (l load) topic() string { return fmt.Sprint(l.compression, "-", l.size) }

const partitions = 6

type bench struct {
	*testing.T
	report *targets.Report
	source string
}

func TestLinks(t *testing.T) {
	report, err := targets.New(*gregor)
	bench{T: t}.check(err)
	t.Setenv("GREGOR_CONNECT_JARS", os.Getenv("GREGOR_MIRROR_JARS"))
	t.Run("copy", func(t *testing.T) {
		b := bench{t, report, bench{T: t}.startKafka(nil)}
		link, mirror := b.link(), b.mirrorMaker()
		b.compare(link, mirror, load{"lz4", kgo.Lz4Compression(), scaled(1_500_000), 200})
		b.compare(link, mirror, load{"none", kgo.NoCompression(), scaled(500_000), 1000})
	})
	t.Run("idle", func(t *testing.T) { bench{t, report, bench{T: t}.startKafka(nil)}.idle() })
	t.Run("far-unrelated-groups", func(t *testing.T) { bench{T: t, report: report}.groups(scaled(10_000), scaled(10)) })
	t.Run("far-linked-groups", func(t *testing.T) { bench{T: t, report: report}.groups(scaled(10_000), scaled(10_000)) })
	t.Run("far-apply", func(t *testing.T) { bench{T: t, report: report}.apply(scaled(1000)) })
	report.Note(targets.Legend(*rounds))
	bench{T: t}.check(report.Write(*results, "links", "Links", *scale))
}

func (b bench) check(err error) {
	if b.Helper(); err != nil {
		b.Fatal(err)
	}
}

func (b bench) run(address, command string) {
	if out, err := exec.Command(*gregor, append(strings.Fields(command), "-b", address, "--timeout", "1m")...).CombinedOutput(); err != nil {
		b.Fatalf("%s: %v\n%s", command, err, out)
	}
}

func (b bench) connect(address string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.MetadataMinAge(10*time.Millisecond))...)
	b.check(err)
	b.Cleanup(client.Close)
	return client
}

// startKafka starts a source. Its clients go through the relay, unless that is nil.
func (b bench) startKafka(line *relay.Relay) (address string) {
	jars, dir, port := os.Getenv("GREGOR_LINK_JARS"), b.TempDir(), harness.Port()
	address = fmt.Sprint("127.0.0.1:", port)
	settings := kafka.SingleNode(dir, port, harness.Port())
	if line != nil {
		line.Redirect(address)
		address = line.Address
		settings = append(settings, "advertised.listeners=PLAINTEXT://"+address) // the last value counts
	}
	properties, format, err := kafka.WriteProperties(jars, dir, settings)
	b.check(err)
	b.check(format.Run())
	server := kafka.Server(jars, properties, "1g")
	server.Env = append(os.Environ(), "JAVA_TOOL_OPTIONS=-Dorg.slf4j.simpleLogger.defaultLogLevel=off")
	harness.Launch(b, server)
	client := b.connect(address)
	connecttest.Eventually(b, func() bool { return client.Ping(b.Context()) == nil }, "Kafka does not start")
	return address
}

// fill writes records of which one half is random, in batches of 64 KiB.
func (b bench) fill(l load) {
	b.run(b.source, fmt.Sprintf("topic create %s -p %d", l.topic(), partitions))
	client := b.connect(b.source, kgo.ProducerBatchCompression(l.codec), kgo.ProducerBatchMaxBytes(64<<10), kgo.DefaultProduceTopic(l.topic()),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.UnknownTopicRetries(-1))
	random, first := rand.NewChaCha8([32]byte{}), kgo.AbortingFirstErrPromise(client)
	for range l.records {
		value := make([]byte, l.size)
		_, _ = random.Read(value[:l.size/2]) // it never fails
		client.Produce(b.Context(), &kgo.Record{Value: value}, first.Promise())
	}
	b.check(first.Err())
}

func (b bench) compare(link, mirror *copier, l load) {
	b.fill(l)
	warm := func(c *copier, limit time.Duration) steady.WarmUp {
		w, err := steady.Rule{Min: limit / 3, Max: limit, Span: limit / 8}.Warm(func() (steady.Window, error) {
			began, compiled := time.Now(), steady.CompilerSeconds(c.pids[0])
			rate, _ := b.turn(c, l)
			return steady.Window{Seconds: time.Since(began).Seconds(), Rate: rate, Compiling: steady.CompilerSeconds(c.pids[0]) - compiled}, nil
		})
		b.check(err)
		return w
	}
	warmed := warm(mirror, scaled(*warmUp))
	warm(link, scaled(2*time.Second))
	rates, costs := map[*copier][]float64{}, map[*copier][]float64{}
	for round := range *rounds {
		for _, c := range steady.Order([]*copier{link, mirror}, round) {
			rate, cost := b.turn(c, l)
			rates[c], costs[c] = append(rates[c], rate), append(costs[c], cost)
		}
	}
	ratio := func(values map[*copier][]float64) (float64, string) {
		ours, theirs := steady.Summarize(values[link]), steady.Summarize(values[mirror])
		return ours.Median / theirs.Median, targets.Rounds(ours) + " against " + targets.Rounds(theirs)
	}
	what := fmt.Sprintf(" against MirrorMaker 2: %d bytes, compression %s", l.size, l.compression)
	value, details := ratio(rates)
	b.report.AtLeast("throughput"+what, 3, value, "×", details+" MB/s; warm-up "+targets.WarmUp(warmed))
	value, details = ratio(costs)
	b.report.AtMost("CPU"+what, 25, 100*value, "%", details+" ms per GB")
}

func (b bench) idle() {
	const each = 50
	names := make([]string, scaled(100))
	for i := range names {
		names[i] = fmt.Sprint("idle-", i)
	}
	producer := b.connect(b.source, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	var records []*kgo.Record
	for _, name := range names {
		_, err := kadm.NewClient(producer).CreateTopic(b.Context(), each, 1, nil, name)
		b.check(err)
		for p := range int32(each) {
			records = append(records, &kgo.Record{Topic: name, Partition: p, Value: []byte("x")})
		}
	}
	b.check(producer.ProduceSync(b.Context(), records...).FirstErr())
	c := b.link()
	b.run(c.address, "link create idle --topics idle-.* --from "+b.source)
	connecttest.Eventually(b, func() bool {
		time.Sleep(500 * time.Millisecond)
		return b.copied(c, names...) == len(records)
	}, "the link does not copy all partitions")
	time.Sleep(scaled(6 * time.Second))
	began, cpu := time.Now(), cputime.Seconds(c.pids[0])
	time.Sleep(scaled(18 * time.Second))
	share := (cputime.Seconds(c.pids[0]) - cpu) / time.Since(began).Seconds()
	b.run(c.address, "link status idle")
	b.report.AtMost(fmt.Sprintf("CPU of %d idle linked partitions", len(records)), 5, 100*share, "% of a core", "the whole node")
}
