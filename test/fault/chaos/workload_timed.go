package main

import (
	"context"
	"maps"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// timedTopic has delayed and expiring records. A consumer and a share group read it during the faults, and another
	// consumer reads it from the start afterwards.
	timedTopic, timedPartitions            = "chaos-timed", 3
	timedConsumer, timedGroup, timedReread = "timed-consumer", "chaos-timed-workers", "timed-rereader"
)

// runTimed starts a producer and several readers for timedTopic. The records in that topic are called reminders.
func (w *workload) runTimed(producing, consuming context.Context, seed uint64) {
	w.producing.Go(func() {
		if err := w.produceReminders(producing, rand.New(rand.NewPCG(seed, 40))); err != nil {
			w.errors.add("reminder producer", err)
		}
	})
	next := map[int32]kgo.Offset{}
	for partition := range int32(timedPartitions) {
		next[partition] = kgo.NewOffset().AtStart()
	}
	w.readInTurns(consuming, rand.New(rand.NewPCG(seed, 41)), func(ctx context.Context) error {
		from := kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{timedTopic: maps.Clone(next)})
		return w.readReminders(ctx, timedConsumer, func(r *kgo.Record) {
			next[r.Partition] = kgo.NewOffset().At(r.Offset + 1)
		}, from)
	})
	random := rand.New(rand.NewPCG(seed, 42))
	w.readInTurns(consuming, random, func(ctx context.Context) error {
		return w.readReminders(ctx, timedGroup, func(r *kgo.Record) {
			if random.IntN(10) == 0 {
				r.Ack(kgo.AckRelease) // the record may expire before its next delivery
			} else {
				r.Ack(kgo.AckAccept)
			}
		}, kgo.ShareGroup(timedGroup), kgo.ConsumeTopics(timedTopic))
	})
}

// readInTurns runs one client after another until ctx is done. Records expire in the pauses between the clients.
func (w *workload) readInTurns(ctx context.Context, random *rand.Rand, client func(context.Context) error) {
	w.consuming.Go(func() {
		for ctx.Err() == nil {
			turn, cancel := context.WithTimeout(ctx, time.Duration(3+random.IntN(6))*time.Second)
			if err := client(turn); err != nil {
				w.errors.add("reminder reader", err)
			}
			cancel()
			time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
		}
	})
}

// produceReminders writes reminders until ctx is done, and then waits for the outstanding responses.
func (w *workload) produceReminders(ctx context.Context, random *rand.Rand) error {
	client, err := w.newClient("reminder-producer", kgo.AlwaysRetryEOF(), kgo.ProduceRequestTimeout(5*time.Second),
		kgo.ProducerLinger(50*time.Millisecond)) // so that batches mix visible and hidden records
	if err != nil {
		return err
	}
	defer client.Close()
	for id := 0; ctx.Err() == nil; id++ {
		m := newReminder(time.Now().UnixMilli(), random)
		w.history.locked(func() { w.history.Reminders = append(w.history.Reminders, m) })
		client.TryProduce(context.Background(), m.record(id), func(_ *kgo.Record, err error) {
			w.history.locked(func() { m.Acked = err == nil })
		})
		time.Sleep(jobPause)
	}
	flushing, cancel := context.WithTimeout(context.Background(), 50*time.Second)
	defer cancel()
	return client.Flush(flushing)
}

// newReminder returns a reminder with random delivery and expiry times. The longest delays outlast several faults.
func newReminder(now int64, random *rand.Rand) *reminder {
	m := new(reminder)
	switch random.IntN(4) {
	case 0: // not delayed
	case 1:
		m.DeliverAt = now - 100 + random.Int64N(200)
	case 2:
		m.DeliverAt = now + random.Int64N(3000)
	case 3:
		m.DeliverAt = now + random.Int64N(30_000)
	}
	switch random.IntN(4) {
	case 0:
		m.ExpiresAt = max(now, m.DeliverAt) + 1 + random.Int64N(3000)
	case 1:
		m.ExpiresAt = now + (365 * 24 * time.Hour).Milliseconds()
	}
	return m
}

// record returns the Kafka record of a reminder. Its key is the reminder's index in the history.
func (m *reminder) record(id int) *kgo.Record {
	r := &kgo.Record{Topic: timedTopic, Key: []byte(strconv.Itoa(id)), Value: []byte(padding)}
	for header, at := range map[string]int64{kafka.DeliverAt: m.DeliverAt, kafka.ExpiresAt: m.ExpiresAt} {
		if at != 0 {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: header, Value: strconv.AppendInt(nil, at, 10)})
		}
	}
	return r
}

// readReminders reads with a new client until ctx is done. It adds each record to the history, and then calls handle.
func (w *workload) readReminders(ctx context.Context, reader string, handle func(*kgo.Record), from ...kgo.Opt) error {
	opened := time.Now().UnixMilli()
	client, err := w.newClient(reader, append(from, kgo.FetchMaxWait(500*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		at := time.Now().UnixMilli()
		fetches.EachRecord(func(r *kgo.Record) {
			id, err := strconv.Atoi(string(r.Key))
			if err != nil {
				id = -1 // the checker reports it
			}
			a := arrival{Reader: reader, ID: id, Job: job{r.Partition, r.Offset}, Opened: opened, At: at}
			w.history.locked(func() { w.history.Arrivals = append(w.history.Arrivals, a) })
			handle(r)
		})
	}
	return nil
}

// rereadReminders starts a consumer that reads timedTopic from its start until ctx is done.
func (w *workload) rereadReminders(ctx context.Context) {
	w.consuming.Go(func() {
		err := w.readReminders(ctx, timedReread, func(*kgo.Record) {}, fromStart(timedTopic, timedPartitions))
		if err != nil {
			w.errors.add("reminder reader", err)
		}
	})
}
