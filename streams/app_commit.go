package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/order"
)

// commit flushes the tasks' results and changelog records, and then commits their offsets. This order ensures that a
// crash between the two steps loses nothing. Unless Config.AtLeastOnce is set, both happen in one transaction.
func (s *session) commit(ctx context.Context) error { return s.commitTasks(ctx, s.tasks.sorted()) }

// commitTasks commits some of the tasks. With transactions, it has to be all.
func (s *session) commitTasks(ctx context.Context, tasks []*runningTask) error {
	if s.aborted {
		return nil // the tasks restart from the last commit
	}
	start := time.Now()
	for _, t := range tasks {
		t.moved = false
	}
	if err := s.flush(ctx, tasks); err != nil {
		return s.abortOn(err)
	}
	for _, t := range tasks {
		t.out.ends.noteFlushed()
		t.expireChangelogs()
	}
	if s.config.AtLeastOnce {
		s.keepPositions(tasks)
	}
	commits := changedCommits(tasks)
	if len(commits) == 0 && !slices.ContainsFunc(tasks, func(t *runningTask) bool { return t.out.dirty }) {
		s.writer.busyAtCommit = s.counts.busy
		s.trimmer.trimChangelogs(tasks)
		return save(tasks)
	}
	if beforeCommit := s.config.hooked().BeforeCommit; beforeCommit != nil {
		beforeCommit()
	}
	// The client takes a transaction without a stored record for empty, and would report success without ending it.
	hasTransaction := !s.config.AtLeastOnce && slices.ContainsFunc(tasks, func(t *runningTask) bool { return t.out.stored.Load() })
	var deleted map[string]bool
	var err error
	if req := s.commitRequest(commits); hasTransaction {
		deleted, err = s.writer.endTransaction(ctx, req)
	} else {
		deleted, err = s.offsets.commitOffsets(ctx, s.client, req)
	}
	if errors.Is(err, errPostponed) {
		if !s.offsets.failingSince.IsZero() {
			s.warnings.Log("cannot commit yet", "error", s.offsets.failure)
		}
		return nil
	} else if err != nil {
		return s.abortOn(err)
	}
	s.offsets.noteCommitted(tasks, commits, deleted)
	for _, t := range tasks {
		t.out.dirty = false
		t.out.stored.Store(false)
		if t.timesDropped {
			s.warnings.Log("a task has too many operators to commit their times: a restart can reopen windows", "task", t.id)
		}
	}
	s.writer.busyAtCommit = s.counts.busy
	s.counts.commits++
	s.counts.committing += time.Since(start)
	s.purge(ctx, tasks)
	s.trimmer.trimChangelogs(tasks)
	return save(tasks)
}

func (c *offsetCommitter) noteCommitted(tasks []*runningTask, commits map[*inputQueue]order.Commit, deleted map[string]bool) {
	for q, commit := range commits {
		if !deleted[q.Topic] {
			q.committed, q.metadata = commit.Offset, commit.Metadata
		}
	}
	for _, t := range tasks {
		t.order.Published()
	}
	c.failingSince = time.Time{}
}

// flush writes out the tasks' results, and then their changelog records.
func (s *session) flush(ctx context.Context, tasks []*runningTask) error {
	start := time.Now()
	if err := onWorkers(s.flushWorkers(tasks), tasks, (*runningTask).flushResults); err != nil {
		return err
	}
	s.counts.busy += time.Since(start)
	if !s.config.AtLeastOnce {
		s.keepPositions(tasks)
	}
	if err := s.writer.awaitWrites(ctx, tasks); err != nil {
		return err
	}
	s.verifyCommits(ctx) // the writes may have waited for a restart, and the commit would destroy the evidence
	if s.failure != nil {
		return s.failure
	}
	if !s.config.AtLeastOnce {
		return nil
	}
	if err := s.writer.sendRows(ctx, tasks); err != nil {
		return err
	}
	return s.writer.rewriteForeignRows(ctx, tasks)
}

func (t *runningTask) flushResults() error {
	if err := t.moveHorizon(t.nextHorizon(), true); err != nil {
		return err
	}
	return t.Flush()
}

// flushWorkers returns how many tasks flush at the same time. Only those that hold results back are worth a goroutine.
func (s *session) flushWorkers(tasks []*runningTask) int {
	if len(s.rejecting) > 0 {
		return 1
	}
	busy := 0
	for _, t := range tasks {
		if len(t.calls) > 0 || t.hasCachedChanges() {
			busy++
		}
	}
	return min(busy, s.config.Workers)
}

// onWorkers does a step for each task, and begins no more after an error. The caller is one of the workers.
func onWorkers(workers int, tasks []*runningTask, step func(*runningTask) error) error {
	var taken atomic.Int64
	var failure atomic.Pointer[error]
	work := func() {
		for i := taken.Add(1) - 1; i < int64(len(tasks)) && failure.Load() == nil; i = taken.Add(1) - 1 {
			if err := step(tasks[i]); err != nil {
				failure.CompareAndSwap(nil, new(err))
			}
		}
	}
	var others sync.WaitGroup
	for range workers - 1 {
		others.Go(work)
	}
	work()
	others.Wait()
	if err := failure.Load(); err != nil {
		return *err
	}
	return nil
}

// sendRows writes the changelog records that the tasks hold, once the instance is sure that the tasks are still its own.
func (w *writer) sendRows(ctx context.Context, tasks []*runningTask) error {
	if !slices.ContainsFunc(tasks, func(t *runningTask) bool { return len(t.out.held) > 0 }) {
		return nil
	}
	if err := w.lease.AwaitSure(ctx); err != nil {
		return err
	}
	var sending sync.WaitGroup
	for _, t := range tasks {
		sending.Go(t.out.sendHeld)
	}
	sending.Wait()
	return w.awaitWrites(ctx, tasks)
}

func (w *writer) awaitWrites(ctx context.Context, tasks []*runningTask) error {
	if err := w.flushProducer(ctx, tasks); err != nil {
		return err
	}
	for _, t := range tasks {
		if err := t.writeFailure(); err != nil {
			return err
		}
	}
	return nil
}

// offsetCommitter judges the answers to a session's commits, and knows how long they have been failing. The instance's lock
// guards it.
type offsetCommitter struct {
	*instance
	failingSince time.Time // when commits began to fail with retriable errors; zero while they succeed
	failure      error     // the last of those errors
}

// errPostponed means that the offsets were not committed, and that the next commit will include them.
var errPostponed = errors.New("commit postponed")

// commitOffsets commits offsets without a transaction.
func (c *offsetCommitter) commitOffsets(
	ctx context.Context, client *kgo.Client, req *kmsg.OffsetCommitRequest,
) (deleted map[string]bool, err error) {
	if len(req.Topics) == 0 {
		return nil, nil
	}
	resp, err := req.RequestWith(ctx, client)
	if brokers.IsRetriable(err) {
		return nil, cmp.Or(c.postponeCommit(fmt.Errorf("streams: commit offsets: %w", err)), errPostponed)
	} else if err != nil {
		return nil, fmt.Errorf("streams: commit offsets: %w", err)
	}
	return c.checkCommit(resp.Topics)
}

// checkCommit checks the response to a commit, and returns the topics that no longer exist.
func (c *offsetCommitter) checkCommit(topics []kmsg.OffsetCommitResponseTopic) (deleted map[string]bool, err error) {
	deleted = map[string]bool{}
	for _, topic := range topics {
		name := c.layout.Load().nameOf(topic)
		for _, p := range topic.Partitions {
			err := kerr.ErrorForCode(p.ErrorCode)
			switch {
			case err == nil:
			case brokers.IsRebalance(err):
				return nil, errPostponed // either the next commit succeeds, or the new owner reprocesses the records
			case errors.Is(err, kerr.UnknownTopicID), errors.Is(err, kerr.UnknownTopicOrPartition):
				deleted[name] = true
				c.brokers.RequestTopicCheck() // the topic was deleted: the check decides whether the app can continue
			case kerr.IsRetriable(err):
				return nil, cmp.Or(c.postponeCommit(fmt.Errorf("streams: commit offset of %s-%d: %w", name, p.Partition, err)), errPostponed)
			default:
				return nil, fmt.Errorf("streams: commit offset of %s-%d: %w", name, p.Partition, transactionError{err})
			}
		}
	}
	return deleted, nil
}

// commitTimeout is how long commits may keep failing with retriable errors, for example while the group's coordinator
// moves to another broker (task.timeout.ms).
const commitTimeout = 5 * time.Minute

// postponeCommit records that a commit failed with err. It returns nil if the app may try again with the next commit,
// and err if commits have been failing for too long.
func (c *offsetCommitter) postponeCommit(err error) error {
	c.failure = err
	if c.failingSince.IsZero() {
		c.failingSince = time.Now()
	}
	if time.Since(c.failingSince) > commitTimeout {
		return err
	}
	return nil
}

// save commits the databases of the tasks' on-disk stores. This is the last step of a commit: if the app crashes before
// this step, the missing rows can be restored from the changelogs.
func save(tasks []*runningTask) error {
	for _, t := range tasks {
		if err := t.saveAt(t.changelogOffsets()); err != nil {
			return err
		}
	}
	return nil
}

// changelogOffsets returns, for each on-disk store's changelog, the offset of the first record that has not been
// applied to the store. Usually, that is the offset after the last record that was written or restored. If a source
// topic serves as the changelog, it is the offset of the next record to process.
func (t *runningTask) changelogOffsets() map[string]int64 {
	offsets := map[string]int64{}
	for topic, at := range t.out.logged {
		if n := at.next.Load(); n >= 0 {
			offsets[topic] = n
		}
		if q := t.queues[partition{Topic: topic, Number: t.id.Partition}]; q != nil && q.Next >= 0 {
			offsets[topic] = q.Next
		}
	}
	return offsets
}

// progress returns what to commit for an input. The times of the operators go to all inputs, so they never disagree.
func (t *runningTask) progress(q *inputQueue) (offset int64, metadata string, changed bool) {
	if offset = q.Next; offset < 0 {
		offset = q.committed
	}
	marks := t.order.Marks(q.Queue, offset)
	metadata = t.commitMetadata(q.Topic, marks)
	if t.timesDropped && t.dropProofs() {
		t.timesDropped = false
		metadata = t.commitMetadata(q.Topic, marks)
	}
	// Older brokers take commits by name, and must not get the offset of a deleted topic for its successor.
	newTimes := offset >= 0 && metadata != q.metadata && !q.missing
	return offset, metadata, offset != q.committed || newTimes
}

func (t *runningTask) hasUncommittedInput() bool {
	for _, q := range t.queues {
		if q.Next >= 0 && q.Next != q.committed {
			return true
		}
	}
	return false
}

// commitAndFail ends the session with err, unless err is nil. The work so far is sound, so it is committed first.
func (s *session) commitAndFail(ctx context.Context, err error) {
	if err != nil && s.failure == nil {
		s.fail(errors.Join(err, s.commit(ctx)))
	}
}

// changedCommits returns what to commit for the inputs that have changed since the last commit.
func changedCommits(tasks []*runningTask) map[*inputQueue]order.Commit {
	commits := map[*inputQueue]order.Commit{}
	for _, t := range tasks {
		for _, q := range t.queues {
			if offset, metadata, changed := t.progress(q); changed {
				commits[q] = order.Commit{Offset: offset, Metadata: metadata}
			}
		}
	}
	return commits
}

func (s *session) commitRequest(commits map[*inputQueue]order.Commit) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = s.config.ApplicationID
	req.MemberID, req.Generation = s.committer()
	topics := map[string][]kmsg.OffsetCommitRequestTopicPartition{}
	for q, commit := range commits {
		c := kmsg.NewOffsetCommitRequestTopicPartition()
		c.Partition, c.Offset, c.Metadata = q.Number, commit.Offset, &commit.Metadata
		topics[q.Topic] = append(topics[q.Topic], c)
	}
	for topic, partitions := range topics {
		c := kmsg.NewOffsetCommitRequestTopic()
		c.Topic, c.TopicID, c.Partitions = topic, s.layout.Load().ids[topic], partitions
		req.Topics = append(req.Topics, c)
	}
	return req
}

// purge deletes processed records from repartition topics. It only logs errors, because a later purge also deletes these
// records.
func (in *instance) purge(ctx context.Context, tasks []*runningTask) {
	if in.config.RepartitionPurgeInterval < 0 || time.Since(in.purged) < in.config.RepartitionPurgeInterval {
		return
	}
	in.purged = time.Now()
	done := kadm.Offsets{}
	for _, t := range tasks {
		for p, q := range t.queues {
			if in.layout.Load().repartition[p.Topic] && q.committed > q.purged {
				done.Add(kadm.Offset{Topic: p.Topic, Partition: p.Number, At: q.committed, LeaderEpoch: -1})
				q.purged = q.committed
			}
		}
	}
	if len(done) == 0 {
		return
	}
	results, err := in.brokers.Admin.DeleteRecords(ctx, done)
	if err := errors.Join(err, results.Error()); err != nil && ctx.Err() == nil {
		in.warnings.Log("cannot delete processed records, so the repartition topics keep growing", "error", err)
	}
}

// revoked stops the tasks whose partitions are being taken away from this instance. If orderly is true, the instance
// still owns the partitions during the call, so the tasks commit first and the new owners resume where they left off.
func (s *session) revoked(ctx context.Context, lost map[string][]int32, orderly bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts.rebalances++
	stopping := map[taskID]*runningTask{}
	for topic, numbers := range lost {
		for _, n := range numbers {
			p := partition{Topic: topic, Number: n}
			delete(s.flow.early, p)
			delete(s.unknown, p)
			s.flow.resume(p)
			id, ok := s.layout.Load().taskOf(p)
			if !ok {
				continue
			}
			if cancel := s.starting[id]; cancel != nil {
				cancel()
				delete(s.starting, id)
				s.restorer.forget(id)
			}
			if t := s.tasks[id]; t != nil {
				stopping[id] = t
			}
		}
	}
	if len(stopping) == 0 {
		return
	}
	s.logger.Debug("giving up tasks", "partitions", lost)
	if !orderly {
		s.logger.Warn("the group has removed this instance: its work since the last commit will be repeated")
	}
	if orderly && s.failure == nil {
		s.fail(s.commitLast(ctx))
	}
	s.fail(s.closeTasks(slices.Collect(maps.Values(stopping))))
}

// closeTasks closes tasks. With transactions, if one of them has written records since the last commit, the
// current transaction can no longer be committed: closeTasks sets s.aborted, and the next iteration of the app's main
// loop restarts all tasks.
func (s *session) closeTasks(tasks []*runningTask) error {
	var errs []error
	for _, t := range tasks {
		s.aborted = s.aborted || !s.config.AtLeastOnce && t.out.dirty
		s.warnOfGaps(t)
		s.counts.internalBytes += t.internalBytes()
		delete(s.tasks, t.id)
		errs = append(errs, t.close())
	}
	return errors.Join(errs...)
}

// withCommit adds the committed offset to the error of a record that has stopped the app. The records between that offset
// and the failed one have no lasting results yet, so an operator who moves the group past the record loses them.
func (tasks taskSet) withCommit(err error) error {
	failed, ok := errors.AsType[*RecordError](err)
	if !ok || failed.handler == "" || failed.noInput {
		return err
	}
	for _, t := range tasks {
		q := t.queues[partition{Topic: failed.Topic, Number: failed.Partition}]
		if q == nil || q.restartFrom() < 0 {
			continue
		}
		from := q.restartFrom()
		if from >= failed.Offset {
			return fmt.Errorf("%w; the committed offset is %d", err, from)
		}
		return fmt.Errorf("%w; the committed offset is %d, so moving the group past the record would also skip offsets %d to %d",
			err, from, from, failed.Offset-1)
	}
	return err
}
