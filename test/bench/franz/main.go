// Command franz produces or consumes records with franz-go as fast as possible, or produces them at a fixed rate. It
// prints the result as a line of JSON.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/payload"
)

func main() {
	mode := flag.String("mode", "produce", "produce, paced or consume")
	addr := flag.String("addr", "127.0.0.1:9092", "connect to this `address`")
	topic := flag.String("topic", "franz", "produce to or consume from this `topic`")
	count := flag.Int64("count", 1_000_000, "produce or consume `n` records")
	size := flag.Int("size", 100, "size of each record in bytes")
	keys := flag.Int64("keys", 0, "use `n` distinct record keys; 0 for no keys")
	limit := flag.Float64("seconds", 0, "produce for `n` seconds instead of -count records")
	rate := flag.Float64("rate", 1000, "in the mode paced, produce `n` records per second")
	partitions := flag.Int("partitions", 1, "in the mode paced, produce to `n` partitions")
	asJSON := flag.Bool("json", false, "produce JSON instead of random bytes")
	flag.Parse()
	values := payload.Spec{Size: *size, JSON: *asJSON}
	var result map[string]any
	var seconds float64
	var err error
	switch *mode {
	case "paced":
		result, err = paced{addr: *addr, topic: *topic, partitions: *partitions, values: values, rate: *rate, seconds: *limit}.run()
	case "consume":
		seconds, err = consume(*addr, *topic, *count)
		result = throughput(*count, *size, seconds)
	default:
		*count, seconds, err = produce(*addr, *topic, *count, *limit, values, *keys)
		result = throughput(*count, *size, seconds)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "franz:", err)
		os.Exit(1)
	}
	result["mode"] = *mode
	_ = json.NewEncoder(os.Stdout).Encode(result)
}

func throughput(count int64, size int, seconds float64) map[string]any {
	return map[string]any{"records": count, "seconds": seconds,
		"records_per_s": float64(count) / seconds, "mb_per_s": float64(count) * float64(size) / 1e6 / seconds}
}

func produce(addr, topic string, count int64, limit float64, values payload.Spec, keys int64) (sent int64, seconds float64, err error) {
	c, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addr, ",")...), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(100_000))
	if err != nil {
		return 0, 0, err
	}
	defer c.Close()
	pool := payload.NewPool(values)
	var failed atomic.Pointer[error]
	began := time.Now()
	var over atomic.Bool
	if limit > 0 {
		count = math.MaxInt64
		time.AfterFunc(time.Duration(limit*float64(time.Second)), func() { over.Store(true) })
	}
	for ; sent < count && !over.Load(); sent++ {
		record := &kgo.Record{Value: pool.Next()}
		if keys > 0 {
			record.Key = binary.BigEndian.AppendUint64(nil, uint64(sent*7919%keys))
		}
		c.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
			if err != nil {
				failed.Store(&err)
			}
		})
	}
	err = c.Flush(context.Background())
	if e := failed.Load(); e != nil {
		err = *e
	}
	return sent, time.Since(began).Seconds(), err
}

func consume(addr, topic string, count int64) (float64, error) {
	c, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addr, ",")...), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return 0, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	began := time.Now()
	for got := int64(0); got < count; {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		got += int64(fetches.NumRecords())
	}
	return time.Since(began).Seconds(), nil
}
