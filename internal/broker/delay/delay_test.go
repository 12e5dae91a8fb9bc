package delay

import (
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// leader is a fake partition leader whose high watermark the test controls. A failover drops a random part of the
// uncommitted log.
type leader struct {
	t         *testing.T
	world     *sim.World
	service   *Service
	log       *storage.Log
	scheduler *Scheduler
	epoch     int32

	next      int64 // the consumer's position
	delivered map[string]int
	want      map[string]record.Times // the committed records that were not aborted
	open      map[string]record.Times // the records of the open transaction
	sequence  int32
	count     int
}

func newLeader(t *testing.T, seed uint64, entries int64) *leader {
	l := &leader{t: t, world: sim.New(seed), delivered: map[string]int{}, want: map[string]record.Times{},
		open: map[string]record.Times{}}
	directory, err := storage.OpenDirectory(l.world, vfs.NewMemory(), "/logs", storage.DirectoryConfig{NodeID: 1})
	l.check(err)
	options := storage.DefaultOptions()
	options.SegmentBytes, options.RetentionBytes = 2000, 0
	l.log, _, err = directory.OpenLog(kafka.TopicPartition{Topic: "jobs"}, kafka.TopicID{1}, options)
	l.check(err)
	l.service = NewService(l.world, entries*entryBytes, slog.New(slog.DiscardHandler))
	l.scheduler = l.service.Start(l, l.log)
	return l
}

func (l *leader) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *leader) now() int64              { return l.world.Now().UnixMilli() }
func (l *leader) HighWatermark() int64    { return l.log.HighWatermark() }
func (l *leader) LastStableOffset() int64 { return min(l.log.HighWatermark(), l.log.FirstUnstable()) }

func (l *leader) Append(batch record.Batch) (int64, error) {
	a := &storage.Append{Batch: batch}
	l.check(l.log.AppendAsLeader(l.epoch, l.now(), []*storage.Append{a}))
	if a.Err != kafka.None {
		l.t.Fatal(a.Err)
	}
	return a.LastOffset + 1, nil
}

func (l *leader) commit() {
	l.log.SetHighWatermark(l.log.End())
	l.scheduler.Wake()
}

// produce appends and commits records with the given times.
func (l *leader) produce(transactional bool, times ...record.Times) {
	options, into := record.DefaultBatchOptions(), l.want
	if options.Codec = record.Snappy; transactional {
		options.Producer, options.Sequence, options.Transactional = kafka.Producer{ID: 7}, l.sequence, true
		l.sequence, into = l.sequence+int32(len(times)), l.open
	}
	b := record.NewBuilder(options)
	for _, t := range times {
		var headers []record.Header
		for i, ms := range []int64{t.DeliverAt, t.ExpiresAt} {
			if ms != 0 {
				headers = append(headers, record.Header{Key: []string{kafka.DeliverAt, kafka.ExpiresAt}[i],
					Value: strconv.AppendInt(nil, ms, 10)})
			}
		}
		l.count++
		into[fmt.Sprint(l.count)] = t
		b.Add(l.now(), nil, fmt.Append(nil, l.count), headers...)
	}
	result := record.Validate(b.Build(), &record.Limits{MaxBytes: 1 << 20, SegmentBytes: 1 << 20, Timed: true,
		MaxDelayMs: math.MaxInt64, Compression: record.KeepCodec}, nil, l.now())
	if result.Code != kafka.None {
		l.t.Fatal(result.Message)
	}
	l.Append(result.Batch)
	l.commit()
}

func (l *leader) endTransaction(commit bool) {
	if len(l.open) == 0 {
		return
	}
	options := record.DefaultBatchOptions()
	options.Producer = kafka.Producer{ID: 7}
	l.Append(record.NewMarkerBatch(options, record.Marker{Commit: commit}, l.now()))
	for value, times := range l.open { // any order
		if commit {
			l.want[value] = times
		}
	}
	clear(l.open)
	l.commit()
}

// consume reads like a read_committed consumer, and then lets retention delete all that it can.
func (l *leader) consume() {
	for l.next < l.LastStableOffset() {
		found, list, err := l.log.ReadCommitted(l.next, 1000, l.LastStableOffset(), true)
		l.check(err)
		found, err = Visible(l.log, found, l.now())
		l.check(err)
		data, aborted := make([]byte, found.Size), storage.AbortedTransactions(list)
		l.check(readFull(found, data, 0))
		found.Release()
		l.check(record.Split(data, func(b record.Batch) error {
			if b.Timed() || b.CRC() != b.ComputeCRC() || b.Count() == 0 {
				l.t.Fatalf("the consumer cannot read the batch at offset %d", b.BaseOffset())
			}
			if l.next = b.LastOffset() + 1; aborted.Contain(b) || b.Control() {
				return nil
			}
			return b.Records(record.DecompressionFor(1<<20, nil), l.deliver)
		}))
	}
	_, err := l.log.Retainer().DeleteExpired(l.now(), min(l.scheduler.Hold(), l.next))
	l.check(err)
}

func (l *leader) deliver(r record.Record) error {
	times, ok := l.want[string(r.Value)]
	l.delivered[string(r.Value)]++
	if !ok || times != r.Times() || times.DeliverAt > l.now() || times.Expired(l.now()) ||
		l.delivered[string(r.Value)] > 1 {
		return fmt.Errorf("record %q with %v (committed: %v) was delivered at %d (%d times)", r.Value, times, ok,
			l.now(), l.delivered[string(r.Value)])
	}
	return nil
}

func (l *leader) failOver(random *rand.Rand) {
	l.scheduler.Stop()
	_, err := l.log.Truncate(l.HighWatermark() + random.Int64N(l.log.End()-l.HighWatermark()+1))
	l.check(err)
	l.epoch++
	l.scheduler = l.service.Start(l, l.log)
}

func (l *leader) run(d time.Duration) {
	for end := l.world.Now().Add(d); l.world.Now().Before(end); {
		l.world.Run(20 * time.Millisecond)
		l.commit()
		l.consume()
	}
}

func (l *leader) randomTimes(random *rand.Rand) []record.Times {
	all := make([]record.Times, 1+random.IntN(8))
	for i := range all {
		if random.IntN(5) > 0 {
			all[i].DeliverAt = (l.now() - 300 + random.Int64N(3000)) / 10 * 10
		}
		if random.IntN(5) == 0 {
			all[i].ExpiresAt = max(all[i].DeliverAt, l.now()) + 1 + random.Int64N(50)
		}
	}
	return all
}

func TestEachRecordIsDeliveredOnceAndOnTime(t *testing.T) {
	for seed := range uint64(60) {
		random, entries := rand.New(rand.NewPCG(seed, 1)), []int64{0, 30, 10_000}[seed%3]
		l := newLeader(t, seed, entries)
		for range 600 {
			switch n := random.IntN(20); {
			case n < 6:
				l.produce(n == 0, l.randomTimes(random)...)
			case n < 8:
				l.endTransaction(n == 6)
			case n == 8:
				l.failOver(random)
			case n < 11:
				l.commit()
			case n < 13:
				l.consume()
			default:
				l.world.Run(time.Duration(random.IntN(40)) * time.Millisecond)
			}
			if n := len(l.scheduler.queue); n > max(int(entries), minQueue) {
				t.Fatalf("seed %d: the queue has %d entries, but the limit is %d", seed, n, entries)
			}
		}
		l.endTransaction(true)
		l.run(5 * time.Second)
		for value, times := range l.want { // any order
			if l.delivered[value] == 0 && times.ExpiresAt == 0 {
				t.Fatalf("seed %d: record %s with %v was lost", seed, value, times)
			}
		}
		if status, _ := l.scheduler.Status(); status != (Status{0, -1}) || l.log.LogStart() != l.log.End() ||
			l.service.free != int(entries) {
			t.Fatalf("seed %d: status %v, log from %d to %d, %d of %d entries free", seed, status, l.log.LogStart(),
				l.log.End(), l.service.free, entries)
		}
	}
}

func TestStatusSurvivesFailoverAndDeletion(t *testing.T) {
	l := newLeader(t, 1, 20)
	start := l.now()
	for i := range int64(100) {
		l.produce(false, record.Times{DeliverAt: start + 1000*(i+1)})
	}
	want := func(pending, nextDue int64) {
		t.Helper()
		if got, _ := l.scheduler.Status(); got != (Status{pending, start + nextDue}) {
			t.Fatalf("got %v, want %d records with the next one at %d", got, pending, start+nextDue)
		}
	}
	l.run(30500 * time.Millisecond)
	want(70, 31_000)
	l.failOver(l.world.Rand())
	l.run(100 * time.Millisecond)
	want(70, 31_000)
	l.check(l.log.DeleteRecordsBefore(90))
	l.run(2 * time.Second)
	want(10, 91_000)
}

func TestNothingIsReleasedEarlyAfterALeaderWithAFastClock(t *testing.T) {
	l := newLeader(t, 1, 20)
	start := l.now()
	l.produce(false, record.Times{DeliverAt: start + 9000})
	l.Append(new(record.ReleaseBuilder).Build(progress{0, 1, key{start + 5000, 0}}.encode(), start+5000, false))
	l.commit()
	l.failOver(l.world.Rand())
	l.produce(false, record.Times{DeliverAt: start + 3000})
	if l.run(3100 * time.Millisecond); len(l.delivered) != 1 {
		t.Fatalf("delivered %v, want the second record", l.delivered)
	}
}
