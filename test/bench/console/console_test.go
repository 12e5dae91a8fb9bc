//go:build integration

// Package console measures the console of the built binary: how fast it searches, how fast it answers in a large
// cluster, and what it costs the node. "make bench-console" runs it.
package console

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/bench/targets"
)

var (
	gregor  = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	results = flag.String("results", "../reports", "directory for the report")
	only    = flag.String("loads", "search,needle,large", "comma-separated loads to run")
	scale   = flag.Float64("scale", 1, "multiplier for the number of records, and of topics that the browser sees")
)

var loads = map[string]func(*bench){"search": (*bench).search, "needle": (*bench).needle, "large": (*bench).large,
	"browser": (*bench).browser, "flow": (*bench).flowMap}

// bench holds the node for one load.
type bench struct {
	*testing.T
	*targets.Report
	node   *connecttest.Process
	client *kgo.Client
}

// TestTargets runs the loads and writes the report. It fails if an answer is wrong, but not if a target is missed.
func TestTargets(t *testing.T) {
	report, err := targets.New(*gregor)
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.SplitSeq(*only, ",") {
		if loads[name] == nil {
			t.Fatalf("unknown load %q: use search, needle, large, browser or flow", name)
		}
		t.Run(name, func(t *testing.T) {
			b := &bench{T: t, Report: report}
			b.start()
			loads[name](b)
		})
	}
	if !t.Failed() {
		if err := report.Write(*results, "console", "The console", *scale); err != nil {
			t.Fatal(err)
		}
	}
}

func (b *bench) start(flags ...string) {
	b.node = connecttest.StartNode(b, *gregor, flags...)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.node.Address), kgo.ProducerLinger(0), kgo.DisableClientMetrics())
	b.check(err)
	b.client = client
	b.Cleanup(client.Close)
}

func (b *bench) check(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b *bench) createTopics(partitions int32, names ...string) {
	created, err := kadm.NewClient(b.client).CreateTopics(b.Context(), partitions, 1, nil, names...)
	b.check(err)
	b.check(created.Error())
}

func (b *bench) get(path string) io.ReadCloser {
	response, err := http.Get(strings.TrimSuffix(b.node.URL, "/connect") + path)
	b.check(err)
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body)
		b.Fatalf("%s: %s", path, text)
	}
	return response.Body
}

const (
	partitions, batchRecords = 12, 500
	rareID                   = "ord_0c1f93x"
)

// payment returns 220 bytes of JSON. Every fifth payment is declined.
func payment(random *rand.Rand, order string, amount int) []byte {
	status := []string{"DECLINED", "PAID", "PAID", "PAID", "PAID"}[random.IntN(5)]
	text := fmt.Appendf(nil, `{"paymentId":%d,"orderId":%q,"status":%q,"amount":%d.%02d,"currency":"EUR",`+
		`"card":{"brand":"visa","last4":"%04d"},"customer":"cus_%06d","note":"`,
		random.Int64(), order, status, amount, random.IntN(100), random.IntN(10_000), random.IntN(1e6))
	for len(text) < 218 {
		text = append(text, "delivered before noon "...)
	}
	return append(text[:218], `"}`...)
}

// fill writes about n payments, compressed with zstd, and returns their exact number. Only the first one has rareID and
// an amount above 5000. To save time, the same batches are sent repeatedly.
func (b *bench) fill(n float64) (written int64) {
	b.createTopics(partitions, "payments")
	random := rand.New(rand.NewPCG(1, 2))
	batch := func(first []byte) []byte {
		builder := record.NewBuilder(record.BatchOptions{Codec: record.Zstd, Producer: kafka.NoProducer,
			Sequence: record.NoSequence})
		for builder.Len() < batchRecords {
			if first == nil {
				first = payment(random, fmt.Sprintf("ord_%06x", random.IntN(1<<24)), random.IntN(2400))
			}
			builder.Add(time.Now().UnixMilli(), fmt.Appendf(nil, "merchant-%d", random.IntN(9000)), first)
			first = nil
		}
		return builder.Build()
	}
	id := b.topicID("payments")
	send := func(batches ...[]byte) {
		topic := kmsg.ProduceRequestTopic{Topic: "payments", TopicID: id}
		for i, one := range batches {
			topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(i), Records: one})
		}
		request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{topic}}
		response, err := request.RequestWith(b.Context(), b.client.SeedBrokers()[0])
		b.check(err)
		for _, p := range response.Topics[0].Partitions {
			b.check(kerr.ErrorForCode(p.ErrorCode))
			written += batchRecords
		}
	}
	send(batch(bytes.Replace(payment(random, rareID, 9999), []byte("PAID"), []byte("DECLINED"), 1)))
	batches := make([][]byte, 10*partitions)
	for i := range batches {
		batches[i] = batch(nil)
	}
	for i := 0; float64(written) < n**scale; i = (i + partitions) % len(batches) {
		send(batches[i : i+partitions]...)
	}
	return written
}

func (b *bench) topicID(name string) [16]byte {
	topics, err := kadm.NewClient(b.client).ListTopics(b.Context(), name)
	b.check(err)
	return topics[name].ID
}

// find searches all payments for the oldest one, and returns how many seconds that took.
func (b *bench) find(filter string) float64 {
	began := time.Now()
	body := b.get("/v1/topics/payments/records?q=" + url.QueryEscape(filter))
	defer body.Close()
	var found []console.Record
	for lines := json.NewDecoder(body); ; {
		var line console.RecordsLine
		b.check(lines.Decode(&line))
		if found = append(found, line.Records...); line.Done == "" && line.Error == nil {
			continue
		}
		if line.Done != "end" || len(found) != 1 || !strings.Contains(found[0].Value.Text, rareID) {
			b.Fatalf("the search for %s ended with %+v after %d matches", filter, line, len(found))
		}
		return time.Since(began).Seconds()
	}
}

func (b *bench) search() {
	n := float64(b.fill(4e6))
	for _, s := range []struct {
		what, filter string
		target       float64
	}{
		{"text", rareID, 1.8},
		{"CEL with a literal", `value.status == "DECLINED" && value.amount > 5000`, 1},
		{"CEL without a literal", "value.amount > 5000", 0.6},
	} {
		seconds := slices.Sorted(slices.Values([]float64{b.find(s.filter), b.find(s.filter), b.find(s.filter)}))
		b.AtLeast("search: "+s.what, s.target, n/seconds[1]/1e6, " M records/s", "`"+s.filter+"`; the median of 3")
	}

	// Measurements with and without a search alternate, because the disk's latency changes over time.
	b.createTopics(4, "busy")
	var alone, beside []float64
	for range 6 {
		alone = append(alone, b.produceWhile(func() { time.Sleep(2 * time.Second) })...)
		beside = append(beside, b.produceWhile(func() { b.find(rareID) })...)
	}
	b.AtMost("produce p99 during a search", 1.5, p99(beside)/p99(alone), "×",
		fmt.Sprintf("%.2f ms against %.2f ms, at 20,000 records/s of 1 KiB", p99(beside), p99(alone)))
}

// produceWhile writes 20,000 records per second while f runs, and returns their latencies in milliseconds.
func (b *bench) produceWhile(f func()) (latencies []float64) {
	var producing sync.WaitGroup
	stop, value := make(chan struct{}), make([]byte, 1024)
	producing.Go(func() {
		for sent, began := 0, time.Now(); ; sent++ {
			select {
			case <-stop:
				return
			default:
			}
			if sent%20 == 0 {
				time.Sleep(time.Until(began.Add(time.Duration(sent) * 50 * time.Microsecond)))
			}
			at := time.Now()
			b.client.Produce(b.Context(), &kgo.Record{Topic: "busy", Value: value}, func(_ *kgo.Record, err error) {
				if latencies = append(latencies, time.Since(at).Seconds()*1000); err != nil {
					b.Error(err)
				}
			})
		}
	})
	f()
	close(stop)
	producing.Wait()
	b.check(b.client.Flush(b.Context()))
	return latencies
}

func p99(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)*99/100] }

func (b *bench) needle() {
	n := b.fill(100e6)
	b.AtMost(fmt.Sprintf("find one message among %d million", n/1e6), 90, b.find(rareID), " s", "it is the oldest one")
}

// populate creates topics with 10 partitions each, and a group with offsets for each topic.
func (b *bench) populate(topics int) {
	names := make([]string, topics)
	for i := range names {
		names[i] = fmt.Sprintf("topic-%03d", i)
	}
	for chunk := range slices.Chunk(names, 100) {
		b.createTopics(10, chunk...)
	}
	admin := kadm.NewClient(b.client)
	for i, name := range names {
		offsets := kadm.Offsets{}
		for partition := range int32(10) {
			offsets.AddOffset(name, partition, 0, -1)
		}
		b.check(admin.CommitAllOffsets(b.Context(), fmt.Sprintf("group-%03d", i), offsets))
	}
}

// pages lists the requests that each page of the console waits for.
var pages = [][]string{
	{"/v1/session", "/v1/cluster", "/v1/problems?limit=100", "/v1/changes?limit=6", "/v1/topics?sort=-records_in&limit=5",
		"/v1/groups?limit=5"},
	{"/v1/topics"}, {"/v1/topics/topic-500", "/v1/topics/topic-500/records"}, {"/v1/topics/topic-500/partitions"},
	{"/v1/groups"}, {"/v1/groups/group-500"}, {"/v1/nodes", "/v1/clients"}, {"/v1/transactions"}, {"/v1/find?q=50"},
}

// open returns how many milliseconds a page waits for its data.
func (b *bench) open(page []string) float64 {
	began := time.Now()
	for _, path := range page {
		body := b.get(path)
		_, err := io.Copy(io.Discard, body)
		b.check(errors.Join(err, body.Close()))
	}
	return time.Since(began).Seconds() * 1000
}

func (b *bench) large() {
	const size = "1,000 topics, 10,000 partitions and 1,000 groups"
	b.populate(1000)
	time.Sleep(time.Minute) // until the node has finished the work that new partitions cause
	cpu := func(during func()) float64 {
		before, began := cputime.Seconds(b.node.PID()), time.Now()
		for range 30 {
			during()
			time.Sleep(2 * time.Second)
		}
		return 100 * (cputime.Seconds(b.node.PID()) - before) / time.Since(began).Seconds()
	}
	unused := cpu(func() {})
	b.AtMost("the first page after a start", 300, b.open(pages[0]), " ms", size)
	slowest, which := 0.0, ""
	for range 5 {
		for _, page := range pages {
			if ms := b.open(page); ms > slowest {
				slowest, which = ms, page[0]
			}
		}
	}
	b.AtMost("the slowest later page", 100, slowest, " ms", which)
	time.Sleep(10 * time.Second)
	watched := cpu(func() { b.open(pages[0][1:]) })
	b.AtMost("CPU for an open overview", 1, watched-unused, "% of a core",
		fmt.Sprintf("%.2f%% against %.2f%% without a browser", watched, unused))
}
