//go:build integration

package operations

import (
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/buckets/buckettest"
	"github.com/gregorhq/gregor/test/harness"
)

const erasedKey = "ada@example.org"

var (
	// erasedValues matches the values and the headers of erasedKey.
	erasedValues = regexp.MustCompile(`private-\d+;`)
	erasedKeys   = regexp.MustCompile(regexp.QuoteMeta(erasedKey))

	codecs = []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}

	// Without the index, a key can be in several partitions.
	peopleTopics = []struct {
		name       string
		partitions int32
		configs    string
	}{
		{"plain", 2, "-c internal.segment.bytes=20000"},
		{"indexed", 1, "-c key.index.enable=true"},
		{"tiered", 1, tiered},
		{"tiered-indexed", 1, "-c key.index.enable=true " + tiered},
	}
)

// people is a cluster with peopleTopics, and the records that it has acknowledged.
type people struct {
	*cluster
	store   *buckettest.Server
	written []*kgo.Record
	aborted map[*kgo.Record]bool
}

func startPeople(t *testing.T) *people {
	p := &people{cluster: newCluster(t), store: buckettest.Start(t, "s3"), aborted: map[*kgo.Record]bool{}}
	p.Env = buckettest.Environment
	flags := slices.Concat(quickUploads, fewPartitions, []string{"--bucket", p.store.URL})
	first := p.Add(flags...).Start()
	for range 2 {
		p.Add(flags...).Start("--join", first.Address)
	}
	p.AwaitHealthy()
	for _, topic := range peopleTopics {
		p.Run("gregor topic create %s -p %d -c delete.retention.ms=1000 %s", topic.name, topic.partitions, topic.configs)
	}
	return p
}

var fewPartitions = []string{"--set", "offsets.topic.num.partitions=1", "--set", "transaction.state.log.num.partitions=1"}

func (p *people) producer(options ...kgo.Opt) *kgo.Client {
	client := p.Client(append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	p.Cleanup(client.Close)
	return client
}

// write sends a batch with the keys to each partition. Values shrink when they are compressed, but still fill segments.
func (p *people) write(client *kgo.Client, keys ...string) (records []*kgo.Record) {
	for _, topic := range peopleTopics {
		for partition := range topic.partitions {
			for _, key := range keys {
				kind := "public"
				if key == erasedKey {
					kind = "private"
				}
				mark := func() []byte { return fmt.Appendf(nil, "%s-%d;", kind, harness.Unique()) }
				noise := make([]byte, 400)
				rand.Read(noise)
				records = append(records, &kgo.Record{Topic: topic.name, Partition: partition, Key: []byte(key),
					Value: fmt.Appendf(mark(), "%0300d%x", 0, noise), Headers: []kgo.RecordHeader{{Key: "note", Value: mark()}}})
			}
		}
	}
	ctx, cancel := context.WithTimeout(p.Context(), harness.Patience)
	defer cancel()
	defer context.AfterFunc(ctx, client.Close)()
	p.Check(client.ProduceSync(ctx, records...).FirstErr())
	p.written = append(p.written, records...)
	return records
}

// begin writes a transaction, whose first batch has only erasedKey.
func (p *people) begin() (end func(commit bool)) {
	client := p.producer(kgo.TransactionalID(rand.Text()), kgo.TransactionTimeout(5*harness.Patience))
	p.Check(client.BeginTransaction())
	records := append(p.write(client, erasedKey), p.write(client, "bob", erasedKey)...)
	return func(commit bool) {
		p.Check(client.EndTransaction(p.Context(), kgo.TransactionEndTry(commit)))
		for _, r := range records {
			p.aborted[r] = !commit
		}
	}
}

// writeAllKinds puts erasedKey at each place of a batch with each codec, and into transactions with both outcomes.
func (p *people) writeAllKinds() {
	for _, codec := range codecs {
		client := p.producer(kgo.ProducerBatchCompression(codec))
		p.write(client, erasedKey)
		p.write(client, erasedKey, "bob", erasedKey, strings.ToUpper(erasedKey), erasedKey)
		p.write(client, "eve", erasedKey, erasedKey[:len(erasedKey)-1])
	}
	p.begin()(false)
	p.begin()(true)
}

// fillSegment writes so much of one key that a small segment has no other.
func (p *people) fillSegment(key string) {
	client := p.producer(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 32 {
		p.write(client, key)
	}
}

// fill writes all kinds of batches to both tiers.
func (p *people) fill() {
	p.writeAllKinds()
	written := p.written[len(p.written)-1].Offset
	p.fillSegment(erasedKey)
	client := kadm.NewClient(p.producer())
	p.Eventually("the first segments are read from the bucket", func() bool { // their files stay for a while
		starts, err := client.ListLocalLogStartOffsets(p.Context(), "tiered", "tiered-indexed")
		return err == nil && min(starts["tiered"][0].Offset, starts["tiered-indexed"][0].Offset) >= written
	})
	p.writeAllKinds()
}

// kept returns what a consumer must read after the erasure, of the records from p.written[from] on.
func (p *people) kept(topic string, partition int32, isolation string, from int) (records []string) {
	for _, r := range p.written[from:] {
		if r.Topic == topic && r.Partition == partition && string(r.Key) != erasedKey && !(p.aborted[r] && isolation == "read_committed") {
			records = append(records, recordText(r))
		}
	}
	return records
}

// expectKept has a client read on in all topics, whose names have the given prefix. It compares the records with kept.
func (p *people) expectKept(who string, client driver, prefix string, from int) {
	p.Helper()
	for _, topic := range peopleTopics {
		for partition := range topic.partitions {
			for _, isolation := range isolations {
				want := p.kept(topic.name, partition, isolation, from)
				got := client("read %s %d %s %d", prefix+topic.name, partition, isolation, len(want))
				if !slices.Equal(got, want) {
					p.Errorf("%s has read from %s-%d with %s:\n%.50q\nwant:\n%.50q", who, topic.name, partition, isolation, got, want)
					return
				}
			}
		}
	}
}
