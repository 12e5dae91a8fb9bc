package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A node chooses how to write from the size and the timing of its appends, and the other clients send only small
// records. On volumes, the bulk producers add bursts of larger ones, with idle time in between. They have a topic and a
// history of their own, with a partition for each shape of burst.

const (
	bulkTopic = "bulk"
	// bulkAllowance limits the bytes of each partition, because a node with an empty disk has a minute to copy them.
	bulkAllowance = 150e6
)

// burst describes what a bulk producer sends at once. Each record is a batch.
type burst struct {
	records, size int
	oneAtATime    bool
}

// bursts has a shape for each partition.
var bursts = []burst{
	{records: 64, size: 15 << 10}, // five requests in flight, as from a Java producer
	{records: 6, size: 150 << 10, oneAtATime: true},
	{records: 2, size: 900 << 10},
}

// bulkBytes returns a record's value: v, followed by random bytes that only v has.
func bulkBytes(v value) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint32(seed[:], uint32(v.Partition))
	binary.BigEndian.PutUint64(seed[4:], uint64(v.N))
	b := make([]byte, bursts[v.Partition].size)
	_, _ = rand.NewChaCha8(seed).Read(b)
	copy(b, v.bytes())
	return b
}

func parseBulk(b []byte) (v value, err error) {
	head, _, _ := bytes.Cut(b, []byte("|"+padding))
	if v, err = parseValue(head[:min(len(head), len(padding))]); err != nil {
		return v, err
	}
	if v.Partition < 0 || int(v.Partition) >= len(bursts) || !bytes.Equal(b, bulkBytes(v)) {
		return v, fmt.Errorf("no producer sent these %d bytes as %v", len(b), v)
	}
	return v, nil
}

// bulkLoad is the state of the bulk producers.
type bulkLoad struct {
	stream
	duration time.Duration   // of the test, over which a producer spreads its allowance
	prompts  []chan struct{} // by partition
}

func newBulkLoad(main *history, duration time.Duration) *bulkLoad {
	h := newHistory()
	h.start = main.start
	b := &bulkLoad{stream: stream{bulkTopic, int32(len(bursts)), h, bulkBytes, parseBulk}, duration: duration}
	for range bursts {
		b.prompts = append(b.prompts, make(chan struct{}))
	}
	return b
}

// prompt makes the idle producers send a burst now.
func (b *bulkLoad) prompt() {
	for _, prompts := range b.prompts {
		select {
		case prompts <- struct{}{}:
		default:
		}
	}
}

// awaitTurn waits until a producer that has sent this many bytes may send its next burst, or ctx is done. Half of the
// allowance is kept for prompts.
func (b *bulkLoad) awaitTurn(ctx context.Context, partition int32, sent int) bool {
	for {
		share := 1.0
		select {
		case <-ctx.Done():
			return false
		case <-b.prompts[partition]:
		case <-time.After(time.Second + rand.N(6*time.Second)):
			share = 0.5
		}
		if float64(sent) <= share*bulkAllowance*min(b.history.now().Seconds()/b.duration.Seconds(), 1) {
			return true
		}
	}
}

// runBulk starts the bulk producers. The contexts have the same meaning as for produce.
func (w *workload) runBulk(ctx, flushing context.Context) error {
	for i, shape := range bursts {
		partition := int32(i)
		client, err := w.newClient(fmt.Sprint("bulk-", i), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.AlwaysRetryEOF(),
			kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(int32(shape.size+1024)))
		if err != nil {
			return err
		}
		w.producing.Go(func() {
			defer client.Close()
			for n := 0; w.bulk.awaitTurn(ctx, partition, n*shape.size); {
				for range shape.records {
					w.send(client, w.bulk.stream, value{bulkProducer, partition, int64(n)}, new(atomic.Int32))
					if n++; shape.oneAtATime {
						_ = client.Flush(flushing)
					}
				}
				_ = client.Flush(flushing)
			}
		})
	}
	return nil
}

// bulkProducer is the id of each bulk producer. No other producer has it.
const bulkProducer = 100

// check returns the violations in the finished history.
func (b *bulkLoad) check() []violation {
	found := check(b.history)
	for i := range found {
		found[i].Text = "topic " + bulkTopic + ": " + found[i].Text
	}
	return found
}

func (b *bulkLoad) String() string {
	var records, size int
	for _, s := range b.history.Sends {
		if s.Outcome == acked {
			records, size = records+1, size+bursts[s.Value.Partition].size
		}
	}
	return fmt.Sprintf("%d of %d large records acknowledged, %.0f MB", records, len(b.history.Sends), float64(size)/1e6)
}
