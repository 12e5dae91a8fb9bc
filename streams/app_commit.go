package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// commit flushes the tasks' results and changelog records, and then commits their offsets. This order ensures that a
// crash between the two steps loses nothing. With Config.ExactlyOnce, both happen in one transaction.
func (a *App) commit(ctx context.Context) error { return a.commitTasks(ctx, a.allTasks()) }

// commitTasks commits some of the tasks. With Config.ExactlyOnce, it has to be all.
func (a *App) commitTasks(ctx context.Context, tasks []*runningTask) error {
	if a.aborted {
		return nil // the tasks restart from the last commit
	}
	start := time.Now()
	for _, t := range tasks {
		t.moved = false
	}
	if err := a.flush(ctx, tasks); err != nil {
		return a.abortOn(err)
	}
	a.keeper.afterWrites(a.layout.Load(), tasks)
	offsets := a.offsetsToCommit(tasks)
	dirty := slices.ContainsFunc(tasks, func(t *runningTask) bool { return t.out.dirty })
	if len(offsets.Topics) == 0 && !dirty {
		a.busyAtCommit = a.counts.busy
		return save(tasks)
	}
	var deleted map[string]bool
	var err error
	if a.config.ExactlyOnce && dirty {
		deleted, err = a.endTransaction(ctx, offsets)
	} else {
		deleted, err = a.commitOffsets(ctx, offsets)
	}
	if errors.Is(err, errPostponed) {
		if !a.commitFailingSince.IsZero() {
			a.warnings.log("cannot commit yet", "error", a.commitFailure)
		}
		return nil
	} else if err != nil {
		return a.abortOn(err)
	}
	for _, t := range tasks {
		t.out.dirty = false
		for p, q := range t.queues {
			if offset, metadata, changed := t.progress(q); changed && !deleted[p.topic] {
				q.committed, q.metadata = offset, metadata
			}
		}
		if t.timesDropped {
			a.warnings.log("a task has too many operators to commit their times: a restart can reopen windows", "task", t.id)
		}
	}
	a.commitFailingSince = time.Time{}
	a.busyAtCommit = a.counts.busy
	a.counts.commits++
	a.counts.committing += time.Since(start)
	a.purge(ctx, tasks)
	return save(tasks)
}

// flush writes out the tasks' results, and then their changelog records.
func (a *App) flush(ctx context.Context, tasks []*runningTask) error {
	start := time.Now()
	for _, t := range tasks {
		if err := t.letTimePass(); err != nil {
			return err
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	a.counts.busy += time.Since(start)
	a.keeper.beforeWrites(a.layout.Load(), tasks)
	if err := a.awaitWrites(ctx, tasks); err != nil {
		return err
	}
	a.verifyCommits(ctx) // the writes may have waited for a restart, and the commit would destroy the evidence
	if a.failure != nil {
		return a.failure
	}
	var sending sync.WaitGroup
	for _, t := range tasks {
		sending.Go(t.out.sendHeld)
	}
	sending.Wait()
	return a.awaitWrites(ctx, tasks)
}

func (a *App) awaitWrites(ctx context.Context, tasks []*runningTask) error {
	if err := a.flushProducer(ctx, tasks); err != nil {
		return err
	}
	for _, t := range tasks {
		if err := t.writeFailure(); err != nil {
			return err
		}
	}
	return nil
}

// errPostponed means that the offsets were not committed, and that the next commit will include them.
var errPostponed = errors.New("commit postponed")

// commitOffsets commits offsets without a transaction.
func (a *App) commitOffsets(ctx context.Context, req *kmsg.OffsetCommitRequest) (deleted map[string]bool, err error) {
	if len(req.Topics) == 0 {
		return nil, nil
	}
	resp, err := req.RequestWith(ctx, a.client)
	if isRetriable(err) {
		return nil, cmp.Or(a.postponeCommit(fmt.Errorf("streams: commit offsets: %w", err)), errPostponed)
	} else if err != nil {
		return nil, fmt.Errorf("streams: commit offsets: %w", err)
	}
	return a.checkCommit(resp.Topics)
}

// checkCommit checks the response to a commit, and returns the topics that no longer exist.
func (a *App) checkCommit(topics []kmsg.OffsetCommitResponseTopic) (deleted map[string]bool, err error) {
	deleted = map[string]bool{}
	for _, topic := range topics {
		name := a.layout.Load().nameOf(topic)
		for _, p := range topic.Partitions {
			err := kerr.ErrorForCode(p.ErrorCode)
			switch {
			case err == nil:
			case isRebalance(err):
				return nil, errPostponed // either the next commit succeeds, or the new owner reprocesses the records
			case errors.Is(err, kerr.UnknownTopicID), errors.Is(err, kerr.UnknownTopicOrPartition):
				deleted[name] = true
				a.brokers.requestTopicCheck() // the topic was deleted: the check decides whether the app can continue
			case kerr.IsRetriable(err):
				return nil, cmp.Or(a.postponeCommit(fmt.Errorf("streams: commit offset of %s-%d: %w", name, p.Partition, err)), errPostponed)
			default:
				return nil, fmt.Errorf("streams: commit offset of %s-%d: %w", name, p.Partition, transactionError{err})
			}
		}
	}
	return deleted, nil
}

// isRebalance reports whether err means that the group is rebalancing, or has replaced this member.
func isRebalance(err error) bool {
	return errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.UnknownMemberID) ||
		errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.StaleMemberEpoch)
}

// commitTimeout is how long commits may keep failing with retriable errors, for example while the group's coordinator
// moves to another broker (task.timeout.ms).
const commitTimeout = 5 * time.Minute

// postponeCommit records that a commit failed with err. It returns nil if the app may try again with the next commit,
// and err if commits have been failing for too long.
func (a *App) postponeCommit(err error) error {
	a.commitFailure = err
	if a.commitFailingSince.IsZero() {
		a.commitFailingSince = time.Now()
	}
	if time.Since(a.commitFailingSince) > commitTimeout {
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
		if q := t.queues[partition{topic, t.id.Partition}]; q != nil && q.next >= 0 {
			offsets[topic] = q.next
		}
	}
	return offsets
}

// progress returns what to commit for an input. The times of the operators go to all inputs, so they never disagree.
func (t *runningTask) progress(q *inputQueue) (offset int64, metadata string, changed bool) {
	if offset = q.next; offset < 0 {
		offset = q.committed
	}
	metadata = t.commitMetadata(q.topic, t.marksOf(q, offset))
	// Older brokers take commits by name, and must not get the offset of a deleted topic for its successor.
	newTimes := offset >= 0 && metadata != q.metadata && !q.missing
	return offset, metadata, offset != q.committed || newTimes
}

// commitAndFail ends the session with err, unless err is nil. The work so far is sound, so it is committed first.
func (a *App) commitAndFail(ctx context.Context, err error) {
	if err != nil && a.failure == nil {
		a.fail(errors.Join(err, a.commit(ctx)))
	}
}

// offsetsToCommit returns a request with the offsets of the inputs that have changed since the last commit.
func (a *App) offsetsToCommit(tasks []*runningTask) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = a.config.ApplicationID
	req.MemberID, req.Generation = a.committer()
	topics := map[string][]kmsg.OffsetCommitRequestTopicPartition{}
	for _, t := range tasks {
		for p, q := range t.queues {
			offset, metadata, changed := t.progress(q)
			if !changed {
				continue
			}
			c := kmsg.NewOffsetCommitRequestTopicPartition()
			c.Partition, c.Offset = p.number, offset
			c.Metadata = &metadata
			topics[p.topic] = append(topics[p.topic], c)
		}
	}
	for topic, partitions := range topics {
		c := kmsg.NewOffsetCommitRequestTopic()
		c.Topic, c.TopicID, c.Partitions = topic, a.layout.Load().ids[topic], partitions
		req.Topics = append(req.Topics, c)
	}
	return req
}

// purge deletes processed records from repartition topics. It only logs errors, because a later purge also deletes these
// records.
func (a *App) purge(ctx context.Context, tasks []*runningTask) {
	if a.config.RepartitionPurgeInterval < 0 || time.Since(a.purged) < a.config.RepartitionPurgeInterval {
		return
	}
	a.purged = time.Now()
	done := kadm.Offsets{}
	for _, t := range tasks {
		for p, q := range t.queues {
			if a.layout.Load().repartition[p.topic] && q.committed > q.purged {
				done.Add(kadm.Offset{Topic: p.topic, Partition: p.number, At: q.committed, LeaderEpoch: -1})
				q.purged = q.committed
			}
		}
	}
	if len(done) == 0 {
		return
	}
	results, err := a.brokers.admin.DeleteRecords(ctx, done)
	if err := errors.Join(err, results.Error()); err != nil && ctx.Err() == nil {
		a.warnings.log("cannot delete processed records, so the repartition topics keep growing", "error", err)
	}
}

// revoked stops the tasks whose partitions are being taken away from this instance. If orderly is true, the instance
// still owns the partitions during the call, so the tasks commit first and the new owners resume where they left off.
func (a *App) revoked(ctx context.Context, lost map[string][]int32, orderly bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.counts.rebalances++
	stopping := map[TaskID]*runningTask{}
	for topic, numbers := range lost {
		for _, n := range numbers {
			p := partition{topic, n}
			delete(a.early, p)
			delete(a.unknown, p)
			a.resume(p)
			id, ok := a.layout.Load().taskOf(p)
			if !ok {
				continue
			}
			if cancel := a.starting[id]; cancel != nil {
				cancel()
				delete(a.starting, id)
				a.restorer.forget(id)
			}
			if t := a.tasks[id]; t != nil {
				stopping[id] = t
			}
		}
	}
	if len(stopping) == 0 {
		return
	}
	a.logger.Debug("giving up tasks", "partitions", lost)
	if !orderly {
		a.logger.Warn("the group has removed this instance: its work since the last commit will be repeated")
	}
	if orderly && a.failure == nil {
		a.fail(a.commit(ctx))
	}
	a.fail(a.closeTasks(slices.Collect(maps.Values(stopping))))
}

// closeTasks closes tasks. With Config.ExactlyOnce, if one of them has written records since the last commit, the
// current transaction can no longer be committed: closeTasks sets a.aborted, and the next iteration of the app's main
// loop restarts all tasks.
func (a *App) closeTasks(tasks []*runningTask) error {
	var errs []error
	for _, t := range tasks {
		a.aborted = a.aborted || a.config.ExactlyOnce && t.out.dirty
		a.warnOfGaps(t)
		delete(a.tasks, t.id)
		errs = append(errs, t.close())
	}
	return errors.Join(errs...)
}
