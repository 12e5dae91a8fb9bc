package streams

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

// runningTask is a task that an app runs, with its input queues and their positions.
type runningTask struct {
	*streamTask
	ctx          context.Context // done if the task is revoked before it is ready
	queues       map[partition]*inputQueue
	buffered     int
	lagCheckedAt time.Time // when the end offsets of empty inputs were last requested
	out          *taskOutput
	globalsSeen  int64            // sequence number of the last global table record that the task processed
	release      func()           // releases the state directory
	copied       map[string]int64 // for each changelog that this instance has read as a standby, the next offset to read

	restoredRecords int64 // records read from changelogs when the task started
	restoreTook     time.Duration
}

// close closes the task and releases its state directory.
func (t *runningTask) close() error {
	defer t.release()
	return t.Close()
}

// inputQueue holds the records that have been fetched for one input but not yet processed. The field "next" is the
// offset after the last processed record and any transaction markers that follow it, or -1 if nothing has been
// processed yet.
type inputQueue struct {
	waiting   []*kgo.Record
	time      int64 // timestamp of the first waiting record, if timed is set
	timed     bool
	next      int64
	fetched   int64 // offset after the last fetched record
	committed int64
	purged    int64 // offset up to which purge has deleted the records of a repartition topic
	first     int64 // offset of the first fetched record, or -1 if there is none yet
	end       int64 // high watermark from the last fetch, or -1 before the first fetch
	paused    bool

	behind    bool      // the broker has more records
	listed    int64     // end offset when the task last checked whether the broker has more records
	idleSince time.Time // when the task began waiting for the next record; zero if it is not waiting
}

func newQueue() *inputQueue { return &inputQueue{next: -1, committed: -1, first: -1, end: -1} }

// restartFrom returns the offset from which the input is read again if its task restarts, or -1 if nothing has been
// read yet.
func (q *inputQueue) restartFrom() int64 {
	if q.committed >= 0 {
		return q.committed
	}
	return q.first
}

func (q *inputQueue) setFirst(fetched []*kgo.Record) {
	if q.first < 0 && len(fetched) > 0 {
		q.first = fetched[0].Offset
	}
}

// taskOutput produces a task's output records. The first record that cannot be written stops the app, or aborts the
// transaction.
type taskOutput struct {
	client  *kgo.Client      // nil until the task runs
	early   []engine.Message // records that processors emitted during initialization, before client was set
	dirty   bool             // the task has written records since the last commit
	err     atomic.Pointer[error]
	targets admin.Destinations
	// logged maps the changelog of each on-disk store to the offset after the last written record, or -1.
	logged map[string]*atomic.Int64
}

func (p *taskOutput) Send(m engine.Message) { p.produce(m) }
func (p *taskOutput) Log(m engine.Message)  { p.produce(m) }

// start sets the client that writes the task's records, and flushes the records buffered in p.early.
func (p *taskOutput) start(client *kgo.Client) {
	p.client = client
	for _, m := range p.early {
		p.produce(m)
	}
	p.early = nil
}

func (p *taskOutput) produce(m engine.Message) {
	if p.client == nil {
		p.early = append(p.early, m)
		return
	}
	p.dirty = true
	r := &kgo.Record{Topic: m.Topic, Partition: m.Partition, Key: m.Key, Value: m.Value, Headers: m.Headers}
	if m.Timestamp != engine.NoTimestamp {
		r.Timestamp = time.UnixMilli(m.Timestamp)
	}
	if err := p.targets.Unconditional(context.Background(), p.client, r); err != nil {
		p.err.CompareAndSwap(nil, new(fmt.Errorf("streams: write to %s: %w", r.Topic, transactionError{err})))
		return
	}
	p.client.Produce(context.Background(), r, func(r *kgo.Record, err error) {
		if err != nil {
			err = fmt.Errorf("streams: write to %s: %w", r.Topic, transactionError{err})
			p.err.CompareAndSwap(nil, &err)
			return
		}
		if at := p.logged[r.Topic]; at != nil {
			at.Store(r.Offset + 1) // callbacks for a partition run in record order
		}
	})
}

func (p *taskOutput) failure() error {
	if err := p.err.Load(); err != nil {
		return *err
	}
	return nil
}

// maxBufferedRecords is how many records an input can buffer before fetching pauses (buffered.records.per.partition).
const maxBufferedRecords = 5000

func (t *runningTask) take(p partition, r *kgo.Record) {
	q := t.queues[p]
	if r.Offset < q.fetched {
		return
	}
	q.idleSince = time.Time{}
	if q.behind { // check right away whether the broker has even more
		q.behind, t.lagCheckedAt = false, time.Time{}
	}
	if q.fetched = r.Offset + 1; r.Attrs.IsControl() {
		q.skipMarkers()
		return
	}
	q.waiting = append(q.waiting, r)
	t.buffered++
}

// run processes records for as long as the inputs are ready, and runs the punctuations that are due.
func (t *runningTask) run(ctx context.Context, a *App) error {
	if err := t.out.failure(); err != nil {
		return err
	}
	if err := a.globals.feed(t); err != nil {
		return err
	}
	if err := t.Tick(time.Now()); err != nil {
		return err
	}
	for t.buffered > 0 && ctx.Err() == nil {
		if ok, err := t.ready(ctx, a); err != nil || !ok {
			return err
		}
		p, q := t.nextInput()
		r := q.waiting[0]
		q.waiting[0] = nil
		q.waiting, q.timed = q.waiting[1:], false
		t.buffered--
		if err := t.Process(message(r)); err != nil {
			return err
		}
		q.next = r.Offset + 1
		q.skipMarkers()
		t.pauseOrResume(a, p)
	}
	return nil
}

func (t *runningTask) pauseOrResume(a *App, p partition) {
	q := t.queues[p]
	switch {
	case !q.paused && len(q.waiting) > maxBufferedRecords:
		q.paused = true
		a.client.PauseFetchPartitions(map[string][]int32{p.topic: {p.number}})
	case q.paused && len(q.waiting) < maxBufferedRecords/2:
		q.paused = false
		a.client.ResumeFetchPartitions(map[string][]int32{p.topic: {p.number}})
	}
}

func message(r *kgo.Record) engine.Message {
	return engine.Message{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value, Timestamp: r.Timestamp.UnixMilli(),
		Headers: r.Headers}
}

// nextInput returns the input whose first record has the lowest timestamp (Java's PartitionGroup). Ties are broken by
// topic name and partition number, so that the order is deterministic.
func (t *runningTask) nextInput() (at partition, first *inputQueue) {
	for p, q := range t.queues {
		if len(q.waiting) == 0 {
			continue
		}
		if first == nil {
			at, first = p, q
			continue
		}
		head, best := t.headTime(q), t.headTime(first)
		if head < best || head == best && (p.topic < at.topic || p.topic == at.topic && p.number < at.number) {
			at, first = p, q
		}
	}
	return at, first
}

// headTime returns the timestamp of the first waiting record. It is computed only when the record is first in the
// queue, because a timestamp extractor may depend on the records before it.
func (t *runningTask) headTime(q *inputQueue) int64 {
	if q.timed {
		return q.time
	}
	m := message(q.waiting[0])
	q.time, q.timed = m.Timestamp, true
	if s := t.source(m.Topic); s != nil && s.time != nil {
		q.time = s.time(m)
	}
	return q.time
}

// maxLagWait is how long a task waits for more records on an input whose end offset it has not reached. Those records
// may never arrive, because compaction may have removed the tail of the log.
const maxLagWait = 5 * time.Second

// ready reports whether the task can process its next record. It can if every input has a record. Otherwise, the task
// first waits for records on each empty input: for up to maxLagWait if the broker has records for that input, and for
// Config.MaxTaskIdle if the broker has none (KIP-695). If MaxTaskIdle is negative, it never waits.
func (t *runningTask) ready(ctx context.Context, a *App) (bool, error) {
	empty := 0
	for _, q := range t.queues {
		if len(q.waiting) == 0 {
			empty++
		}
	}
	if empty == 0 || a.config.MaxTaskIdle < 0 {
		return true, nil
	}
	if time.Since(t.lagCheckedAt) > 100*time.Millisecond {
		t.lagCheckedAt = time.Now()
		if err := t.checkLag(ctx, a); err != nil {
			return false, err
		}
	}
	ready, now := true, time.Now()
	for _, q := range t.queues {
		if len(q.waiting) > 0 {
			continue
		}
		if q.idleSince.IsZero() {
			q.idleSince = now
		}
		wait := a.config.MaxTaskIdle
		if q.behind {
			wait = max(wait, maxLagWait)
		}
		ready = ready && now.Sub(q.idleSince) >= wait
	}
	return ready, nil
}

// checkLag checks whether the broker has more records for the empty inputs.
func (t *runningTask) checkLag(ctx context.Context, a *App) error {
	var topics []string
	for p, q := range t.queues {
		if len(q.waiting) == 0 {
			topics = append(topics, p.topic)
		}
	}
	ends, err := a.listReadableOffsets(ctx, topics...)
	if err != nil {
		return fmt.Errorf("streams: list offsets: %w", err)
	}
	for p, q := range t.queues {
		if end, ok := ends.Lookup(p.topic, p.number); ok && end.Err == nil {
			q.setEnd(end.Offset)
		}
	}
	return nil
}

// skipMarkers advances q.next to the end of the fetched records if only transaction markers remain in between.
// Otherwise, the committed offset would never reach the end of a transactional input.
func (q *inputQueue) skipMarkers() {
	if len(q.waiting) == 0 {
		q.next = q.fetched
	}
}

// setEnd sets the offset up to which the input can be read. If the broker has new records, the task waits for them, no
// matter how long it has already waited for this input.
func (q *inputQueue) setEnd(end int64) {
	q.behind = end > max(q.fetched, q.committed)
	if q.behind && end > q.listed {
		q.idleSince = time.Time{}
	}
	q.listed = end
}

// listReadableOffsets returns the offsets up to which the topics can be read. With Config.ExactlyOnce, these are the
// last stable offsets.
func (a *App) listReadableOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	if a.config.ExactlyOnce {
		return a.admin.ListCommittedOffsets(ctx, topics...)
	}
	return a.admin.ListEndOffsets(ctx, topics...)
}
