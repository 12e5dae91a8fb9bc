package streams

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

// taskOutput produces a task's output records. The first record that cannot be written stops the app, or aborts the
// transaction.
type taskOutput struct {
	client    *kgo.Client      // nil until the task runs
	early     []engine.Message // records that processors emitted during initialization, before client was set
	dirty     bool             // the task has written records since the last commit
	stored    atomic.Bool      // the brokers have acknowledged one of them
	err       atomic.Pointer[writeError]
	targets   kit.Destinations
	logged    map[string]*changelogPosition // for each on-disk store
	rejecting rejectingTopics

	// See app_positions.go.
	ends          changelogEnds
	positionsKept bool

	foreignCheckDue time.Time // see app_foreign_rows.go
	loggedBytes     int64     // see app_usage.go

	// Without transactions, changelog records are held until the brokers have the results. A changelog that is ahead
	// would lose results: after a restart, a window or a buffered record is gone, although it was never emitted.
	holds     bool
	held      []engine.Message
	heldBytes int

	// See app_buffers.go.
	limit     *bufferLimit // nil without Config.BufferPool, and until the task runs
	unchecked int64

	// These save an allocation for each record.
	spare            []kgo.Record
	onSent, onLogged func(*kgo.Record, error)
}

// writeError is the failure to write a record.
type writeError struct {
	topic     string
	changelog bool
	err       error
}

func (e *writeError) Error() string {
	return fmt.Sprintf("write to %s: %v", e.topic, e.err) + e.remedy()
}

func (e *writeError) remedy() string {
	if errors.Is(e.err, kerr.MessageTooLarge) {
		return " (kgo.ProducerBatchMaxBytes in Config.ClientOptions must not exceed the topic's max.message.bytes)"
	}
	return ""
}

func (e *writeError) Unwrap() error { return transactionError{e.err} }

// maxHeldBytes is the size of an instance's held changelog records at which it commits early.
const maxHeldBytes = 16 << 20

func (p *taskOutput) Log(m engine.Message) {
	p.ends.noteLogged(m.Topic)
	p.loggedBytes += contentBytes(&m)
	if !p.holds {
		p.produce(&m, p.onLogged)
		return
	}
	p.held = append(p.held, m)
	size := int(unsafe.Sizeof(m)) + sizeOf(m.Key, m.Value, m.Headers)
	p.heldBytes += size
	p.limit.noteHeld(size)
}

// sendHeld produces the changelog records that were held.
func (p *taskOutput) sendHeld() {
	for i := range p.held {
		p.produce(&p.held[i], p.onLogged)
	}
	clear(p.held)
	if len(p.held) < cap(p.held)/4 {
		p.held = nil // a burst is over
	}
	p.held, p.heldBytes = p.held[:0], 0
}

func (p *taskOutput) Send(m engine.Message) {
	if p.client != nil && len(p.rejecting) > 0 && !p.rejecting[m.Topic].IsZero() {
		p.sendAlone(m)
		return
	}
	p.produce(&m, p.onSent)
}

// start sets the client that writes the task's records, and flushes the records buffered in p.early.
func (p *taskOutput) start(client *kgo.Client) {
	p.client = client
	p.onSent = func(r *kgo.Record, err error) {
		if err != nil {
			p.err.CompareAndSwap(nil, &writeError{topic: r.Topic, err: err})
			return
		}
		p.noteStored()
	}
	p.onLogged = func(r *kgo.Record, err error) {
		if err != nil {
			p.err.CompareAndSwap(nil, &writeError{topic: r.Topic, changelog: true, err: err})
			return
		}
		p.noteStored()
		p.ends.noteWritten(r)
		if at := p.logged[r.Topic]; at != nil {
			at.last.Store(r)
			at.next.Store(r.Offset + 1) // callbacks for a partition run in record order
		}
	}
	for _, m := range p.early {
		p.produce(&m, p.onLogged)
	}
	p.early = nil
}

func (p *taskOutput) noteStored() {
	if !p.stored.Load() { // cheaper than a store for each record
		p.stored.Store(true)
	}
}

// spareRecords is how many records share one allocation.
const spareRecords = 32

func (p *taskOutput) produce(m *engine.Message, done func(*kgo.Record, error)) {
	if p.client == nil {
		p.early = append(p.early, *m)
		return
	}
	p.dirty = true
	if len(p.spare) == 0 {
		p.spare = make([]kgo.Record, spareRecords)
	}
	r := &p.spare[0]
	p.spare = p.spare[1:]
	r.Topic, r.Partition, r.Key, r.Value, r.Headers = m.Topic, m.Partition, m.Key, m.Value, m.Headers
	if m.Timestamp != engine.NoTimestamp {
		r.Timestamp = time.UnixMilli(m.Timestamp)
	}
	if err := p.targets.Unconditional(context.Background(), p.client, r); err != nil {
		done(r, err)
		return
	}
	if p.limit != nil {
		p.awaitRoom(r)
	}
	p.client.Produce(context.Background(), r, done)
}

// writeFailure returns the first error of the task's output, with the input that it may come from.
func (t *runningTask) writeFailure() error {
	err := t.out.err.Load()
	if err == nil {
		return nil
	}
	var inputs strings.Builder
	for _, q := range t.inputs {
		if from := q.restartFrom(); q.Next > from {
			fmt.Fprintf(&inputs, ", at offsets %d to %d of %s-%d", from, q.Next-1, q.Topic, q.Number)
		}
	}
	return fmt.Errorf("streams: task %s%s: %w", t.id, inputs.String(), err)
}
