package worker

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
)

// On a virtual clock, sinks of all kinds get short calls where that is free, and keep their throughput where it is not.
func TestPaceKeepsThroughput(t *testing.T) {
	for seed := range uint64(10) {
		testPace(t, seed)
	}
}

func testPace(t *testing.T, seed uint64) {
	const ms = time.Millisecond
	for _, sink := range []struct {
		name                                    string
		partitions                              int32
		perCall, perPartition, perDepth, serial time.Duration
		hiccup, jitter                          time.Duration
		leastRate                               float64
		longestMean                             time.Duration
	}{
		{name: "webhook", partitions: 6, perDepth: 100 * ms, leastRate: 57, longestMean: 2 * putTime},
		{name: "near webhook", partitions: 6, perDepth: ms, leastRate: 5000, longestMean: 2 * putTime},
		{name: "wide webhook", partitions: 32, perDepth: 5 * ms, leastRate: 5000, longestMean: 2 * putTime},
		{name: "one at a time", partitions: 6, serial: 100 * ms, leastRate: 9.5, longestMean: 2 * putTime},
		{name: "warehouse", partitions: 6, perCall: 8000 * ms, leastRate: 350, longestMean: 9000 * ms},
		{name: "far database", partitions: 6, perCall: 900 * ms, serial: ms / 10, leastRate: 2300, longestMean: 2 * putTime},
		{name: "hiccups", partitions: 1, perCall: 600 * ms, hiccup: 5400 * ms, leastRate: 1800, longestMean: 2 * putTime},
		{name: "jitter", partitions: 1, perCall: 300 * ms, jitter: 1700 * ms, leastRate: 1900, longestMean: 2 * putTime},
		{name: "many far tables", partitions: 200, perPartition: 100 * ms, leastRate: 10_000, longestMean: putTime},
	} {
		pace, random := newPace(), rand.New(rand.NewPCG(seed, 2))
		plenty := slices.Repeat([]*kgo.Record{{}}, sinkBatch)
		const batches = 200
		var b backlog
		total, elapsed := 0, time.Duration(0)
		for i := range batches {
			for n := range sink.partitions {
				if q := b.queues[connect.Partition{Number: n}]; q == nil || len(q.Records) < sinkBatch {
					b.add(kgo.FetchTopicPartition{FetchPartition: kgo.FetchPartition{Partition: n, Records: plenty}})
				}
			}
			before := b.records
			batch, isFull := b.take(&pace)
			records := before - b.records
			took := sink.perCall + sink.perPartition*time.Duration(len(batch)) +
				sink.perDepth*time.Duration(len(batch[0].Records)) + sink.serial*time.Duration(records)
			took = time.Duration(float64(took) * (0.9 + random.Float64()/5))
			took += time.Duration(random.Float64() * float64(sink.jitter))
			if i%8 == 7 {
				took += sink.hiccup
			}
			pace.observe(records, took, isFull)
			total, elapsed = total+records, elapsed+took
		}
		if rate := float64(total) / elapsed.Seconds(); rate < sink.leastRate || elapsed/batches > sink.longestMean {
			t.Errorf("%s: %.1f records a second, in calls of %v", sink.name, rate, elapsed/batches)
		}
	}
}

type databaseSink struct{ connect.Sink }

func (databaseSink) WritesInBulk() {}

func TestTransactionsStayWholeUntilTheyStaySlow(t *testing.T) {
	pace := paceFor(databaseSink{})
	for _, took := range []time.Duration{2 * time.Second, time.Minute, 2 * time.Second, time.Minute, time.Minute} {
		if pace.depth < sinkBatch {
			t.Fatalf("the depth is %d before a call of %v", pace.depth, took)
		}
		pace.observe(sinkBatch, took, true)
	}
	if pace.depth != firstDepth {
		t.Errorf("the depth is %d after two slow calls", pace.depth)
	}
}

type requestSink struct{ connect.Sink }

func (requestSink) GroupSize() int { return 50 }

func TestPaceFillsRequestsAndLimitsTheirNumber(t *testing.T) {
	pace := paceFor(requestSink{})
	for _, perRequest := range []time.Duration{time.Millisecond, 2 * time.Second} {
		for range 20 {
			if pace.depth < 50 || pace.depth%50 != 0 || pace.depth > 50*mostGroups {
				t.Fatalf("the depth is %d at %v", pace.depth, perRequest)
			}
			pace.observe(pace.depth, perRequest*time.Duration(pace.depth/50), true)
		}
	}
}
