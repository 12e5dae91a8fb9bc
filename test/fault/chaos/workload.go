package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	topic     = "chaos"
	groupName = "chaos-group"
	// maxInFlight limits the number of in-flight records per partition, so that a slow partition does not block the
	// others.
	maxInFlight = 64
	// goProducers is the number of producers in this process. See newProducer.
	goProducers = 3
)

// workload runs the clients of a test: franz-go clients in this process, and programs that use other client libraries.
type workload struct {
	history    *history
	partitions int32
	seeds      []string
	access     []kgo.Opt // how a client reaches the nodes
	errors     errorCounts
	programs   []*clientProgram
	bulk       *bulkLoad // nil unless the disks are volumes

	producing, consuming sync.WaitGroup
	reads                atomic.Int64 // number of records that the consumers have read in total
}

// stream is a topic whose records are values, and the history of those records.
type stream struct {
	topic      string
	partitions int32
	history    *history
	encode     func(value) []byte
	parse      func([]byte) (value, error)
}

// main returns the stream that the clients of all libraries share.
func (w *workload) main() stream {
	return stream{topic, w.partitions, w.history, value.bytes, parseValue}
}

// errorCounts counts the errors that clients return to the application. Such errors do not fail the test.
type errorCounts struct {
	now    func() time.Duration
	mu     sync.Mutex
	counts map[string]errorCount
}

type errorCount struct {
	n           int
	first, last time.Duration
}

func (e *errorCounts) add(client string, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.counts == nil {
		e.counts = map[string]errorCount{}
	}
	text, now := client+": "+err.Error(), e.now()
	c, known := e.counts[text]
	if !known && len(e.counts) >= 1000 {
		return
	}
	if !known {
		c.first = now
	}
	c.n, c.last = c.n+1, now
	e.counts[text] = c
}

func (e *errorCounts) report(out io.Writer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, text := range sortedKeys(e.counts) {
		c := e.counts[text]
		fmt.Fprintf(out, "client error   %d times, %.1f to %.1f s: %s\n", c.n, c.first.Seconds(), c.last.Seconds(), text)
	}
}

func (w *workload) newDefaultClient(id string, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(slices.Concat(w.access, []kgo.Opt{kgo.ClientID(id), kgo.SeedBrokers(w.seeds...)}, options)...)
}

// newClient creates a client with shorter timeouts than the defaults, because faults last only seconds.
func (w *workload) newClient(id string, options ...kgo.Opt) (*kgo.Client, error) {
	return w.newDefaultClient(id, append([]kgo.Opt{
		kgo.DialTimeout(3 * time.Second),
		kgo.RequestTimeoutOverhead(5 * time.Second), kgo.MetadataMinAge(250 * time.Millisecond), kgo.DisableClientMetrics(),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
	}, options...)...)
}

// newProducer creates one of three kinds of idempotent producers: one that never gives up, one that gives up after
// a while and continues with a new epoch, and one with the default timeouts.
func (w *workload) newProducer(id int32) (*kgo.Client, error) {
	name := fmt.Sprint("producer-", id)
	options := []kgo.Opt{
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(2 * time.Millisecond),
	}
	switch id % 3 {
	case 0:
		// Without AlwaysRetryEOF, franz-go mistakes a killed node for one that requires TLS.
		options = append(options, kgo.AlwaysRetryEOF(), kgo.ProduceRequestTimeout(5*time.Second))
	case 1:
		options = append(options, kgo.RecordDeliveryTimeout(8*time.Second), kgo.ProduceRequestTimeout(5*time.Second))
	case 2:
		return w.newDefaultClient(name, options...)
	}
	return w.newClient(name, options...)
}

// produce starts a producer that sends records to all partitions in turn until ctx is done. The producer then waits for
// the outstanding responses, but gives up when the flushing context is canceled.
func (w *workload) produce(ctx, flushing context.Context, id int32, perSecond float64) error {
	client, err := w.newProducer(id)
	if err != nil {
		return err
	}
	w.producing.Add(1)
	go func() {
		defer w.producing.Done()
		defer client.Close()
		inFlight := make([]atomic.Int32, w.partitions)
		next := make([]int64, w.partitions)
		tick := time.NewTicker(time.Duration(float64(time.Second) / perSecond))
		defer tick.Stop()
		for partition := int32(0); ctx.Err() == nil; partition = (partition + 1) % w.partitions {
			select {
			case <-ctx.Done():
			case <-tick.C:
				if inFlight[partition].Load() < maxInFlight {
					inFlight[partition].Add(1)
					w.send(client, w.main(), value{id, partition, next[partition]}, &inFlight[partition])
					next[partition]++
				}
			}
		}
		_ = client.Flush(flushing)
	}()
	return nil
}

func (w *workload) send(client *kgo.Client, to stream, v value, inFlight *atomic.Int32) {
	s := &send{Value: v, Outcome: pending, Offset: -1, Start: to.history.now()}
	to.history.locked(func() { to.history.Sends = append(to.history.Sends, s) })
	record := &kgo.Record{Topic: to.topic, Partition: v.Partition, Value: to.encode(v)}
	client.Produce(context.Background(), record, func(record *kgo.Record, err error) {
		inFlight.Add(-1)
		to.history.locked(func() {
			s.End = to.history.now()
			if err != nil {
				s.Outcome, s.Error = unknown, err.Error()
				return
			}
			s.Outcome, s.Offset = acked, record.Offset
		})
		if err != nil && !errors.Is(err, kgo.ErrClientClosed) {
			w.errors.add(fmt.Sprint("producer-", v.Producer), err)
		}
	})
}

// fromStart returns an option to consume all partitions of a topic from their start, without a group.
func fromStart(topic string, partitions int32) kgo.Opt {
	starts := map[int32]kgo.Offset{}
	for partition := range partitions {
		starts[partition] = kgo.NewOffset().AtStart()
	}
	return kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: starts})
}

// consume starts a consumer that reads all partitions until ctx is done.
func (w *workload) consume(ctx context.Context, name string) error {
	client, err := w.newClient(name, fromStart(topic, w.partitions), kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return err
	}
	c := &consumer{Name: name}
	w.history.locked(func() { w.history.Consumers = append(w.history.Consumers, c) })
	w.consuming.Add(1)
	go func() {
		defer w.consuming.Done()
		defer client.Close()
		for ctx.Err() == nil {
			w.recordReads(c, client.PollRecords(ctx, 1000), nil)
		}
	}()
	return nil
}

// recordReads adds the result of a poll to the history, and returns the last record of each partition. See addRead for
// the meaning of the assigned map.
func (w *workload) recordReads(c *consumer, fetches kgo.Fetches, assigned map[int32]time.Duration) []*kgo.Record {
	fetches.EachError(func(_ string, _ int32, err error) {
		if !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, kgo.ErrClientClosed) {
			w.errors.add("consumer", err)
		}
	})
	var last []*kgo.Record
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) > 0 {
			last = append(last, p.Records[len(p.Records)-1])
		}
	})
	w.history.locked(func() {
		at := w.history.now()
		fetches.EachRecord(func(record *kgo.Record) {
			v, err := parseValue(record.Value)
			if err != nil {
				w.history.Unexpected = append(w.history.Unexpected,
					fmt.Sprintf("%s, offset %d of partition %d: %v", c.Name, record.Offset, record.Partition, err))
				return
			}
			c.addRead(read{Partition: record.Partition, Offset: record.Offset, Value: v, At: at}, assigned)
		})
	})
	w.reads.Add(int64(fetches.NumRecords()))
	return last
}

// runMembers runs group members one after another until ctx is done. Each member leaves the group after 20 to 60 s.
func (w *workload) runMembers(ctx context.Context, n int, random *rand.Rand) {
	w.consuming.Add(1)
	go func() {
		defer w.consuming.Done()
		for i := 0; ctx.Err() == nil; i++ {
			member, cancel := context.WithTimeout(ctx, time.Duration(20+random.IntN(40))*time.Second)
			if err := w.runMember(member, fmt.Sprintf("member-%d.%d", n, i)); err != nil {
				w.errors.add("member", err)
			}
			cancel()
		}
	}()
}

func (w *workload) runMember(ctx context.Context, name string) error {
	assigned := map[int32]time.Duration{} // guarded by the history's lock
	c := &consumer{Name: name, Group: groupName}
	revoked := func(lost bool) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			w.history.locked(func() {
				for _, partition := range partitions[topic] {
					w.history.revoke(name, partition, w.history.now(), lost)
				}
			})
		}
	}
	client, err := w.newClient(name, kgo.ConsumerGroup(groupName), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.SessionTimeout(10*time.Second), kgo.HeartbeatInterval(time.Second), kgo.RebalanceTimeout(15*time.Second),
		kgo.FetchMaxWait(500*time.Millisecond), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			w.history.locked(func() {
				for _, partition := range partitions[topic] {
					assigned[partition] = w.history.now()
					w.history.assign(groupName, name, partition, assigned[partition])
				}
			})
		}),
		kgo.OnPartitionsRevoked(revoked(false)), kgo.OnPartitionsLost(revoked(true)))
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()
	w.history.locked(func() { w.history.Consumers = append(w.history.Consumers, c) })
	for ctx.Err() == nil {
		polling, cancel := context.WithTimeout(ctx, time.Second)
		last := w.recordReads(c, client.PollRecords(polling, 1000), assigned)
		cancel()
		if len(last) > 0 {
			w.commit(client, name, last)
		}
		client.AllowRebalance()
	}
	return nil
}

// commit commits the offsets after the given records.
func (w *workload) commit(client *kgo.Client, member string, last []*kgo.Record) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	var commits []*commit
	w.history.locked(func() {
		for _, record := range last {
			commits = append(commits, &commit{
				Group: groupName, Member: member, Partition: record.Partition, Offset: record.Offset + 1, Start: w.history.now(),
			})
		}
		w.history.Commits = append(w.history.Commits, commits...)
	})
	err := client.CommitRecords(ctx, last...)
	w.history.locked(func() {
		for _, c := range commits {
			c.Acked, c.End = err == nil, w.history.now()
		}
	})
	if err != nil {
		w.errors.add("commit", err)
	}
}

// waitForConsumers waits until each consumer and each group has read the last record of each partition.
func (w *workload) waitForConsumers(ctx context.Context) error {
	for {
		var missing string
		w.history.locked(func() { missing = w.history.missingReads() })
		if missing == "" {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.New(missing)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// missingReads describes a consumer or group that has not read a partition to the end. It returns "" if there is none.
func (h *history) missingReads() string {
	next := map[string]map[int32]int64{} // for each group or consumer, the next offset to read in each partition
	for _, c := range h.Consumers {
		name := cmp.Or(c.Group, c.Name)
		if next[name] == nil {
			next[name] = map[int32]int64{}
		}
		for _, r := range c.Reads {
			next[name][r.Partition] = max(next[name][r.Partition], r.Offset+1)
		}
	}
	for _, name := range sortedKeys(next) {
		for partition, log := range h.Log {
			if len(log) > 0 && next[name][partition] <= log[len(log)-1].Offset {
				return fmt.Sprintf("%s has read partition %d up to offset %d of %d", name, partition, next[name][partition], log[len(log)-1].Offset+1)
			}
		}
	}
	return ""
}

// readCommitted reads the final committed offsets of all groups into the history.
func (w *workload) readCommitted(ctx context.Context, admin *kadm.Client) error {
	for _, c := range w.history.Consumers {
		if c.Group == "" || w.history.Committed[c.Group] != nil {
			continue
		}
		committed, err := admin.FetchOffsets(ctx, c.Group)
		if err == nil {
			err = committed.Error()
		}
		if err != nil {
			return fmt.Errorf("%s: %w", c.Group, err)
		}
		offsets := map[int32]int64{}
		committed.Each(func(o kadm.OffsetResponse) {
			if o.Topic == topic {
				offsets[o.Partition] = o.At
			}
		})
		w.history.Committed[c.Group] = offsets
	}
	return nil
}

// readLogs reads all partitions of the streams into their histories.
func (w *workload) readLogs(ctx context.Context) error {
	if w.bulk == nil {
		return w.readLog(ctx, w.main())
	}
	return errors.Join(w.readLog(ctx, w.main()), w.readLog(ctx, w.bulk.stream))
}

func (w *workload) readLog(ctx context.Context, s stream) error {
	client, err := w.newClient("log-reader", fromStart(s.topic, s.partitions))
	if err != nil {
		return err
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, s.topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return fmt.Errorf("list the end offsets: %w", err)
	}
	left := 0 // partitions that have not been read to the end
	next := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		s.history.Log[o.Partition] = nil
		if o.Offset > 0 {
			left++
		}
	})
	for left > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("read the log: %w; the next offsets are %v", ctx.Err(), next)
		}
		fetches.EachRecord(func(record *kgo.Record) {
			v, err := s.parse(record.Value)
			if err != nil {
				s.history.Unexpected = append(s.history.Unexpected,
					fmt.Sprintf("final log, offset %d of partition %d: %v", record.Offset, record.Partition, err))
			}
			s.history.Log[record.Partition] = append(s.history.Log[record.Partition], entry{record.Offset, v})
			next[record.Partition] = record.Offset + 1
			if end, _ := ends.Lookup(s.topic, record.Partition); record.Offset == end.Offset-1 {
				left--
			}
		})
	}
	return nil
}
