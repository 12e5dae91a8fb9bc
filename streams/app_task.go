package streams

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/engine"
)

// runningTask is a task that an app runs, with its input queues and their positions.
type runningTask struct {
	*streamTask
	ctx      context.Context // done if the task is revoked before it is ready
	queues   map[partition]*inputQueue
	buffered int
	out      *taskOutput
	release  func()           // releases the state directory
	copied   map[string]int64 // for each changelog that this instance has read as a standby, the next offset to read
	ranAt    time.Time        // when the task's last turn began
	moved    bool             // an input is not where its commit says, although no record has been processed there

	// See app_order.go.
	inputs      []*inputQueue
	endsKnown   bool // the end offsets are newer than all waiting records
	endsAskedAt time.Time
	caughtUp    bool // the brokers have said in this round that there is no more input

	// See app_watermark.go.
	isWatched    bool // some task of the application waits for others
	hasUpstream  bool // it waits for other tasks
	isHeld       bool // an input has an upstream or a sorter
	looksUp      bool // an interleaved input is one side of a stream-table join
	sorting      sortPermit
	watermark    int64 // no record that the task has yet to process is earlier
	observedEnds map[partition]int64
	lead         *lead

	restoredRecords int64 // records read from changelogs when the task started
	restoreTook     time.Duration
}

// close closes the task and releases its state directory.
func (t *runningTask) close() error {
	defer t.release()
	return t.Close()
}

// run runs the punctuations that are due. It then processes records until the inputs are not ready, or until the turn
// is over and it has processed at least one.
func (t *runningTask) run(turn context.Context, a *App) error {
	if err := t.writeFailure(); err != nil {
		return err
	}
	t.ranAt = time.Now()
	if err := t.tick(t.ranAt, t.caughtUp && t.buffered == 0 && t.isUpstreamIdle()); err != nil {
		return err
	}
	t.caughtUp = false
	if t.buffered == 0 {
		if err := t.emitDeferred(); err != nil {
			return err
		}
	}
	next := t.nextInput
	if t.isHeld {
		next = t.nextHeldInput
	}
	for t.buffered > 0 && !t.lead.mustPause() {
		q := next(a.config.MaxTaskIdle)
		if q == nil {
			break
		}
		if err := t.processFrom(q.source, message(q.head())); err != nil {
			return err
		}
		q.pop()
		t.buffered--
		if turn.Err() != nil {
			break
		}
	}
	t.lead.note(t.outputTime())
	for _, q := range t.inputs {
		if q.sorter != nil {
			q.settle()
		}
		if q.paused && q.hasRoom() {
			q.paused = false
			a.resume(q.partition)
		}
	}
	if t.hasCaches || len(t.calls) > 0 {
		return nil // these have to be flushed before time passes, so it passes at the next commit
	}
	return t.letTimePass()
}

func message(r *kgo.Record) engine.Message {
	return engine.Message{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value,
		Timestamp: r.Timestamp.UnixMilli(), Headers: r.Headers}
}
