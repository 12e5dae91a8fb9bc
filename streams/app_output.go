package streams

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

// taskOutput produces a task's output records. The first record that cannot be written stops the app, or aborts the
// transaction.
type taskOutput struct {
	client  *kgo.Client      // nil until the task runs
	early   []engine.Message // records that processors emitted during initialization, before client was set
	dirty   bool             // the task has written records since the last commit
	err     atomic.Pointer[writeError]
	targets admin.Destinations
	// logged maps the changelog of each on-disk store to the offset after the last written record, or -1.
	logged    map[string]*atomic.Int64
	rejecting rejectingTopics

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

func (e *writeError) Error() string { return fmt.Sprintf("write to %s: %v", e.topic, e.err) }
func (e *writeError) Unwrap() error { return transactionError{e.err} }

func (p *taskOutput) Log(m engine.Message) { p.produce(&m, p.onLogged) }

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
		}
	}
	p.onLogged = func(r *kgo.Record, err error) {
		if err != nil {
			p.err.CompareAndSwap(nil, &writeError{topic: r.Topic, changelog: true, err: err})
		} else if at := p.logged[r.Topic]; at != nil {
			at.Store(r.Offset + 1) // callbacks for a partition run in record order
		}
	}
	for _, m := range p.early {
		p.Log(m)
	}
	p.early = nil
}

// spareRecords is how many records share one allocation.
const spareRecords = 64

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
		if from := q.restartFrom(); q.next > from {
			fmt.Fprintf(&inputs, ", at offsets %d to %d of %s-%d", from, q.next-1, q.topic, q.number)
		}
	}
	return fmt.Errorf("streams: task %s%s: %w", t.id, inputs.String(), err)
}
