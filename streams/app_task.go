package streams

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/order"
	"github.com/gregorhq/gregor/streams/internal/statedir"
)

// runningTask is a task that an app runs, with its input queues and their positions.
type runningTask struct {
	*streamTask
	ctx      context.Context // done if the task is revoked before it is ready
	queues   map[partition]*inputQueue
	out      *taskOutput
	release  func()           // releases the state directory
	copied   map[string]int64 // for each changelog that this instance has read as a standby, the next offset to read
	copyEnds map[string]int64 // where those changelogs ended when they were last read
	ranAt    time.Time        // when the task's last turn began
	moved    bool             // an input is not where its commit says, although no record has been processed there

	trimmed map[string]*trimmedLog // by topic; see app_trim.go
	rewrite *logRewrite            // nil unless one is going on

	order     *order.Task
	inputs    []*inputQueue   // by rank; empty until the task runs
	idleUntil time.Time       // the last result of order.IdleUntil that was not zero
	unordered order.Unordered // as it was last logged

	saved           *statedir.SavedOffsets // nil without a database
	restoredRecords int64                  // records read from changelogs when the task started
	restoreTook     time.Duration
}

// close closes the task and releases its state directory.
func (t *runningTask) close() error {
	defer t.release()
	t.cancelRewrite()
	t.saved.Write()
	return t.Close()
}

// noteSaved is called when the task has opened or saved its database.
func (t *runningTask) noteSaved() {
	if t.saved == nil {
		return
	}
	var sum int64
	for changelog := range t.inDatabase {
		offset, _ := t.db.Offset(changelog)
		sum += offset
	}
	t.saved.Note(sum)
}

// inputQueue is an input with its commit.
type inputQueue struct {
	*order.Queue
	source    *source // nil until the task runs
	paused    bool
	committed int64
	metadata  string // of the committed offset
	purged    int64  // offset up to which purge has deleted the records of a repartition topic
	missing   bool   // the broker did not know the topic in the last fetch
	stopAt    int64  // see app_drain.go, and app_new_inputs.go for a repartition topic

	withheld []*kgo.Record // see app_input_ends.go
}

func newQueue(p partition) *inputQueue {
	return &inputQueue{Queue: order.NewQueue(p), committed: -1, stopAt: math.MaxInt64}
}

// restartFrom returns the offset from which the input is read again if its task restarts, or -1 if it is not known.
func (q *inputQueue) restartFrom() int64 {
	if q.committed >= 0 {
		return q.committed
	}
	return q.First
}

func (q *inputQueue) lastCommit() order.Commit {
	return order.Commit{Offset: q.committed, Metadata: q.metadata}
}

// setInputs is called when the task has started, and when its queues change.
func (t *runningTask) setInputs(plan *order.Plan) {
	var queues []*order.Queue
	for _, q := range t.queues {
		q.source = t.source(q.Topic)
		q.Ready, q.HasExtractor = q.source.ready, q.source.time != nil || q.source.node.leavesTime
		q.TimeOf = func(r *kgo.Record) int64 { return t.timeOf(q.source, r) }
		queues = append(queues, q.Queue)
	}
	t.order.SetInputs(plan, queues)
	t.inputs = make([]*inputQueue, len(queues))
	for _, q := range t.queues {
		t.inputs[q.Rank] = q
	}
}

func (t *runningTask) timeOf(s *source, r *kgo.Record) int64 {
	at := r.Timestamp.UnixMilli()
	if s.time != nil {
		at = s.time(message(r))
	}
	if t.isFarAhead(at) {
		return math.MinInt64 // it will be refused, and must not hold up the records behind it
	}
	return at
}

// run runs the punctuations that are due. It then processes records until the inputs are not ready, or until the turn
// is over and it has processed at least one.
func (t *runningTask) run(turn context.Context) error { return t.runAt(turn, time.Now()) }

func (t *runningTask) runAt(turn context.Context, now time.Time) error {
	if err := t.writeFailure(); err != nil {
		return err
	}
	t.ranAt = now
	if pauses, err := t.continueRewrite(turn); pauses || err != nil {
		return err
	}
	t.order.Begin(t.ranAt)
	if err := t.tick(t.ranAt, t.newIdleTime()); err != nil {
		return err
	}
	if len(t.turnWork) > 0 {
		if err := t.doTurnWork(func() bool { return turn.Err() != nil || t.diskWantsCommit() }); err != nil {
			return err
		}
	}
	if t.order.Buffered() == 0 {
		if err := t.emitDeferred(); err != nil {
			return err
		}
	}
	for next := t.order.Next(); next != nil; next = t.order.Next() {
		q, r := t.inputs[next.Rank], next.Head()
		if r.Offset >= q.stopAt || t.admits != nil && !t.admits(r.Partition, r.Offset) {
			break
		}
		if err := t.processFrom(q.source, message(r)); err != nil {
			return err
		}
		t.order.Pop(next)
		if turn.Err() != nil || t.diskWantsCommit() {
			break
		}
	}
	t.order.End()
	t.order.AwaitsClock = t.awaitsClock()
	if len(t.calls) > 0 {
		return nil // these have to finish before time passes, so it passes at the next commit
	}
	return t.moveHorizon(t.nextHorizon(), false)
}

// newIdleTime returns up to when the task is known to have been idle, or zero if that is no news.
func (t *runningTask) newIdleTime() time.Time {
	until := t.order.IdleUntil()
	if !until.After(t.idleUntil) {
		return time.Time{}
	}
	t.idleUntil = until
	return until
}

func (t *runningTask) diskWantsCommit() bool { return t.db != nil && t.db.WantsCommit() }

func message(r *kgo.Record) engine.Message {
	return engine.Message{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value,
		Timestamp: r.Timestamp.UnixMilli(), Headers: r.Headers}
}
