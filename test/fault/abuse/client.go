package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

const (
	topic = "good-client"
	// sendInterval is the time between two records.
	sendInterval = 5 * time.Millisecond
	recordSize   = 200
)

// client is a well-behaved client. It produces a record every sendInterval, without waiting for acknowledgements, and
// reads the records back with a consumer. A record's latency is measured from its scheduled send time until it is
// consumed.
type client struct {
	producer, consumer *kgo.Client
	stopSending, stop  context.CancelFunc
	sending, running   sync.WaitGroup

	mu       sync.Mutex
	acked    map[uint64]bool
	received map[uint64]bool
	arrivals []arrival
	sent     map[uint64]time.Time // scheduled send time of each record that has not been consumed yet
}

// arrival describes a consumed record. It was due to be sent at epoch+sent.
type arrival struct{ sent, latency time.Duration }

var epoch = time.Now()

func newClient(ctx context.Context, address string, options ...kgo.Opt) (*client, error) {
	ctx, stop := context.WithCancel(ctx)
	c := &client{stop: stop, acked: map[uint64]bool{}, received: map[uint64]bool{}, sent: map[uint64]time.Time{}}
	var err error
	if c.producer, err = kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.ClientID("good"), kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.RecordDeliveryTimeout(2*time.Minute), kgo.RequestRetries(1000), kgo.MaxBufferedRecords(100_000))...); err != nil {
		return nil, err
	}
	if _, err := kadm.NewClient(c.producer).CreateTopic(ctx, 3, 1, nil, topic); err != nil {
		return nil, fmt.Errorf("create topic: %w", err)
	}
	if c.consumer, err = kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.ClientID("good"), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(500*time.Millisecond))...); err != nil {
		return nil, err
	}
	sending, stopSending := context.WithCancel(ctx)
	c.stopSending = stopSending
	c.sending.Go(func() { c.produce(ctx, sending) })
	c.running.Go(func() { c.consume(ctx) })
	return c, nil
}

// produce sends records until the sending context is canceled. The producer abandons unacknowledged records when ctx is
// canceled.
func (c *client) produce(ctx, sending context.Context) {
	ticker := time.NewTicker(sendInterval)
	defer ticker.Stop()
	due := time.Now()
	for number := uint64(1); sending.Err() == nil; {
		for ; !due.After(time.Now()); due = due.Add(sendInterval) {
			value := make([]byte, recordSize)
			binary.BigEndian.PutUint64(value, number)
			c.mu.Lock()
			c.sent[number] = due
			c.mu.Unlock()
			sent := number
			c.producer.Produce(ctx, &kgo.Record{Topic: topic, Value: value}, func(_ *kgo.Record, err error) {
				if err == nil {
					c.mu.Lock()
					c.acked[sent] = true
					c.mu.Unlock()
				}
			})
			number++
		}
		select {
		case <-ticker.C:
		case <-sending.Done():
		}
	}
}

func (c *client) consume(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := c.consumer.PollFetches(ctx)
		now := time.Now()
		c.mu.Lock()
		fetches.EachRecord(func(r *kgo.Record) {
			number := binary.BigEndian.Uint64(r.Value)
			if sent, ok := c.sent[number]; ok {
				c.arrivals = append(c.arrivals, arrival{sent.Sub(epoch), now.Sub(sent)})
				delete(c.sent, number)
			}
			c.received[number] = true
		})
		c.mu.Unlock()
	}
}

// latencies is the result of a measurement: the latencies of all records that were sent in an interval.
type latencies struct {
	sorted []time.Duration
	attack error // why the attack that ran in the interval failed, or nil
}

func (l latencies) quantile(q float64) time.Duration {
	if len(l.sorted) == 0 {
		return 0
	}
	return l.sorted[min(int(q*float64(len(l.sorted))), len(l.sorted)-1)]
}

func (l latencies) p99() time.Duration { return l.quantile(0.99) }

func (l latencies) String() string {
	ms := func(d time.Duration) string { return fmt.Sprintf("%.3g", float64(d.Microseconds())/1000) }
	return ms(l.quantile(0.5)) + " / " + ms(l.p99()) + " / " + ms(l.quantile(1))
}

// measure waits for d, and returns the latencies of the records that were sent in that time. For records that have not
// arrived yet, it uses the time since they were sent.
func (c *client) measure(ctx context.Context, d time.Duration) latencies {
	return c.measureUntil(ctx, nil, d)
}

// measureUntil is like measure, but returns as soon as the attack ends. An attack that outlasts d counts as a failure.
func (c *client) measureUntil(ctx context.Context, ended <-chan error, d time.Duration) (l latencies) {
	from := time.Since(epoch)
	select {
	case l.attack = <-ended:
	case <-time.After(d):
		if ended != nil {
			l.attack = fmt.Errorf("the attack did not end within %v", d)
		}
	case <-ctx.Done():
	}
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range c.arrivals {
		if a.sent >= from {
			l.sorted = append(l.sorted, a.latency)
		}
	}
	for _, sent := range c.sent {
		if sent.Sub(epoch) >= from {
			l.sorted = append(l.sorted, now.Sub(sent))
		}
	}
	slices.SortFunc(l.sorted, cmp.Compare[time.Duration])
	return l
}

// lost stops producing, waits up to 10 seconds for all acknowledged records to be consumed, and returns how many
// are missing.
func (c *client) lost(ctx context.Context) (int, error) {
	c.stopSending()
	c.sending.Wait()
	flushing, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	if err := c.producer.Flush(flushing); err != nil {
		return 0, fmt.Errorf("wait for the last records to be acknowledged: %w", err)
	}
	missing := 0
	consumed := harness.Until("all records are consumed", func() bool {
		missing = 0
		c.mu.Lock()
		for number := range c.acked {
			if !c.received[number] {
				missing++
			}
		}
		c.mu.Unlock()
		return missing == 0
	})
	_ = harness.AwaitEvery(ctx, 20*time.Millisecond, 10*time.Second, consumed) // the caller judges what is missing
	return missing, nil
}

func (c *client) close() {
	c.stop()
	c.sending.Wait()
	c.running.Wait()
	c.consumer.Close()
	c.producer.Close()
}
