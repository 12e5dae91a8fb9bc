package streams

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/lease"
)

// Without Config.AtLeastOnce, an instance has one transactional producer for all its tasks. One transaction is always
// open. A commit adds the input offsets to the transaction, ends it and begins the next one. The broker rejects offsets
// that are sent with a stale group generation (KIP-447), so only the current owner of a task can commit.
//
// If a transaction cannot be committed, a new producer with the same transactional ID replaces the old one. This aborts
// the transaction, whatever state it is in. Then all tasks restart from the last commit: they restore their stores and
// read their inputs again. Stores on disk usually match that commit already, because their rows are written only after
// the transaction has ended. The exception is a task that changes too many rows at once to keep in memory: it writes them
// earlier, and after an abort it discards its database and restores all rows.
//
// When a task moves to another instance, the task has to wait until its previous owner's transaction has ended. Only
// then does the broker return the task's committed offsets. The task also reads its changelogs to the end, so it sees
// every record of that transaction unless the transaction was aborted.

// writer has the producer of a session, and its transaction. It knows the tasks only as arguments.
type writer struct {
	*instance
	lease   *lease.Lease
	offsets *offsetCommitter

	// producer writes the records of all tasks. With Config.AtLeastOnce, it is the session's client.
	producer         *kgo.Client // set under mu
	transactionalID  string
	transactionBegan time.Time
	busyAtCommit     time.Duration // counts.busy when the transaction began
	addsOffsets      bool          // the brokers or the client lack KIP-890, so AddOffsetsToTxn must precede offset commits
}

// transactionError is an error that prevents the current transaction from committing.
type transactionError struct{ error }

func (e transactionError) Unwrap() error { return e.error }

// abortOn returns nil if the app can recover from err by aborting the current transaction. The next iteration of the
// main loop then aborts the transaction and restarts the tasks. Otherwise, or if commits have been failing for too
// long, abortOn returns err.
func (s *session) abortOn(err error) error {
	if failed, ok := errors.AsType[*writeError](err); ok && errors.Is(failed, kerr.UnknownTopicID) && s.config.AtLeastOnce {
		return fmt.Errorf("%w: %v", errRejoin, err) // only a new client finds a topic that was created again
	}
	if errors.Is(err, errStalled) && s.config.AtLeastOnce {
		return fmt.Errorf("%w: %v", errRejoin, err)
	}
	if s.isolateRejection(err) {
		s.aborted = true
		return nil
	}
	if s.config.AtLeastOnce || !errors.As(err, &transactionError{}) || !isTransient(err) {
		return err
	}
	s.aborted = true
	s.logger.Warn("aborting the transaction: the tasks restart from the last commit", "error", err)
	if err := s.writer.leaveTwin(err); err != nil {
		return err
	}
	s.writer.fitTransactionTimeout()
	return s.offsets.postponeCommit(err)
}

// isTransient reports whether the app can continue with a new producer after err.
func isTransient(err error) bool {
	var kafkaErr *kerr.Error
	if !errors.As(err, &kafkaErr) || kafkaErr.Retriable {
		return true
	}
	switch kafkaErr {
	case kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping, kerr.UnknownProducerID, kerr.OutOfOrderSequenceNumber,
		kerr.InvalidTxnState, kerr.TransactionAbortable, kerr.TransactionCoordinatorFenced, kerr.OperationNotAttempted, kerr.UnknownServerError:
		return true
	}
	return false
}

// startTransactions creates the transactional producer.
func (w *writer) startTransactions(ctx context.Context, features *kmsg.ApiVersionsResponse) error {
	if err := w.setTransactionalID(false); err != nil {
		return err
	}
	w.addsOffsets = brokers.FeatureLevel(features, "transaction.version") < 2
	if limit, _ := w.brokers.Kafka.OptValue(kgo.MaxVersions).(*kversion.Versions); limit != nil {
		version, _ := limit.LookupMaxKeyVersion(int16(kmsg.TxnOffsetCommit))
		w.addsOffsets = w.addsOffsets || version < 5
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.newProducer(ctx)
}

// newProducer creates a producer and begins a transaction. This aborts the open transaction of an earlier producer with
// the same transactional ID.
func (w *writer) newProducer(ctx context.Context) error {
	opts := append(w.config.producerOptions(), kgo.WithHooks(&w.reconnected),
		kgo.TransactionalID(w.transactionalID), kgo.TransactionTimeout(w.transactionTimeout))
	if w.addsOffsets {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(int16(kmsg.TxnOffsetCommit), 4) // later versions need transaction version 2
		opts = append(opts, kgo.MaxVersions(versions))
	}
	producer, err := kit.NewClient(append(opts, w.config.ClientOptions...)...)
	if err != nil { // the same options have already worked for a client without transactions
		return streamhook.Advise(fmt.Errorf("streams: create a transactional producer: %w", err),
			"remove that option from Config.ClientOptions"+lastRemedy())
	}
	w.producer, w.busyAtCommit = producer, w.counts.busy
	err = brokers.RetryPauses().Retry(ctx, isTransient, func() error {
		if _, _, err := producer.ProducerID(ctx); err != nil {
			return err
		}
		w.transactionBegan = time.Now()
		return producer.BeginTransaction()
	})
	if err != nil {
		return w.adviseOnStart(fmt.Errorf("streams: start producer %s: %w", w.transactionalID, err))
	}
	if mayWrite := w.config.hooked().MayWrite; mayWrite != nil {
		return mayWrite()
	}
	return nil
}

// lastRemedy ends the advice for an application that cannot use transactions.
func lastRemedy() string { return ", or set Config.AtLeastOnce to run without transactions" }

// adviseOnStart adds the remedy to an error with which the brokers have rejected the producer.
func (w *writer) adviseOnStart(err error) error {
	if errors.Is(err, kerr.InvalidTransactionTimeout) {
		remedy := fmt.Sprintf("lower Config.CommitInterval and Config.TransactionTimeout, which is %v", w.transactionTimeout)
		return streamhook.Advise(err, remedy+lastRemedy())
	}
	return err
}

// maxTransactionTimeout is the default of the broker's transaction.max.timeout.ms.
const maxTransactionTimeout = 15 * time.Minute

// fitTransactionTimeout raises the timeout if processing has used it up. One record can cause any amount of work, for
// example by closing many windows, and the next attempt would fail in the same way.
func (w *writer) fitTransactionTimeout() {
	needed := min(2*(w.counts.busy-w.busyAtCommit)-w.config.CommitInterval, maxTransactionTimeout)
	if needed > w.transactionTimeout {
		w.transactionTimeout = needed
		w.logger.Warn("processing has outlasted the transaction: raising its timeout", "to", needed,
			"remedy", "start with a longer Config.TransactionTimeout")
	}
}

// closeProducer aborts the current transaction, so that other instances do not have to wait for it to time out.
func (w *writer) closeProducer() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if w.producer.AbortBufferedRecords(ctx) == nil {
		_ = w.producer.EndTransaction(ctx, kgo.TryAbort)
	}
	w.producer.Close()
}

// endWrites makes sure that no record of the current tasks reaches a changelog while their successors restore it.
func (s *session) endWrites(ctx context.Context) error {
	if s.config.AtLeastOnce {
		return s.abortOn(s.writer.flushProducer(ctx, nil))
	}
	s.writer.producer.Close()
	return s.writer.newProducer(ctx)
}

// restartTasks aborts the current transaction and restarts all tasks from the last commit.
func (s *session) restartTasks(ctx context.Context) error {
	if err := s.endWrites(ctx); err != nil {
		return err
	}
	pauses := brokers.RetryPauses()
	for !s.verifyCommits(ctx) && ctx.Err() == nil { // the client is about to return to the commits that the tasks remember
		s.mu.Unlock()
		_ = pauses.Wait(ctx) // the condition looks at ctx
		s.mu.Lock()
	}
	if s.failure != nil {
		return s.failure
	}
	inputs, positions := map[string][]int32{}, map[string]map[int32]kgo.EpochOffset{}
	for _, t := range s.tasks {
		for p, q := range t.queues {
			inputs[p.Topic] = append(inputs[p.Topic], p.Number)
			if positions[p.Topic] == nil {
				positions[p.Topic] = map[int32]kgo.EpochOffset{}
			}
			if at := q.restartFrom(); at >= 0 {
				positions[p.Topic][p.Number] = kgo.EpochOffset{Epoch: -1, Offset: at}
			}
			s.flow.resume(p)
		}
	}
	if err := s.closeTasks(s.tasks.sorted()); err != nil {
		return err
	}
	s.aborted = false
	s.counts.aborts++
	s.client.SetOffsets(positions)
	s.startAll(ctx, inputs)
	return nil
}

// endTransaction commits the records that were written since the last commit, together with the offsets in the request,
// and begins the next transaction. If it returns errPostponed, the transaction is still open.
func (w *writer) endTransaction(ctx context.Context, offsets *kmsg.OffsetCommitRequest) (deleted map[string]bool, err error) {
	// Don't cancel the requests when the app stops, because that would leave their outcome unknown.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.transactionTimeout)
	defer cancel()
	if len(offsets.Topics) > 0 {
		topics, err := w.addOffsetsToTransaction(ctx, offsets)
		if err != nil {
			return nil, fmt.Errorf("streams: commit offsets: %w", transactionError{err})
		}
		if deleted, err = w.offsets.checkCommit(topics); err != nil {
			return nil, err
		}
	}
	if err := w.producer.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return nil, fmt.Errorf("streams: end transaction: %w", transactionError{err})
	}
	w.transactionBegan = time.Now()
	if err := w.producer.BeginTransaction(); err != nil {
		return nil, fmt.Errorf("streams: begin transaction: %w", transactionError{err})
	}
	return deleted, nil
}

// addOffsetsToTransaction commits offsets as part of the current transaction.
func (w *writer) addOffsetsToTransaction(ctx context.Context, offsets *kmsg.OffsetCommitRequest) ([]kmsg.OffsetCommitResponseTopic, error) {
	id, epoch, err := w.producer.ProducerID(ctx)
	if err != nil {
		return nil, err
	}
	if w.addsOffsets {
		add := kmsg.NewPtrAddOffsetsToTxnRequest()
		add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = w.transactionalID, id, epoch, offsets.Group
		resp, err := add.RequestWith(ctx, w.producer)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return nil, err
		}
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = w.transactionalID, id, epoch
	req.Group, req.MemberID, req.Generation = offsets.Group, offsets.MemberID, offsets.Generation
	for _, from := range offsets.Topics {
		topic := kmsg.NewTxnOffsetCommitRequestTopic()
		topic.Topic, topic.TopicID = from.Topic, from.TopicID
		for _, p := range from.Partitions {
			partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
			partition.Partition, partition.Offset, partition.Metadata = p.Partition, p.Offset, p.Metadata
			topic.Partitions = append(topic.Partitions, partition)
		}
		req.Topics = append(req.Topics, topic)
	}
	resp, err := req.RequestWith(ctx, w.producer)
	if err != nil {
		return nil, err
	}
	var results []kmsg.OffsetCommitResponseTopic
	for _, from := range resp.Topics {
		topic := kmsg.OffsetCommitResponseTopic{Topic: from.Topic, TopicID: from.TopicID}
		for _, p := range from.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: p.ErrorCode})
		}
		results = append(results, topic)
	}
	return results, nil
}

// setTransactionalID chooses the transactional ID of this instance. The ID is stored in the state directory, so that an
// instance that restarts after a crash aborts its old transaction immediately. Without a state directory, the restarted
// instance gets a new ID, and its tasks have to wait until that transaction times out.
func (w *writer) setTransactionalID(renew bool) error {
	id, err := w.stateDirs.InstanceID(renew)
	if err != nil {
		return err
	}
	w.transactionalID = w.config.ApplicationID + "-" + id
	return nil
}

// twinTime is the time within which a second fencing shows that another instance has the same transactional ID. A single
// one can also come from an operator who has aborted the transaction.
const twinTime = time.Minute

// leaveTwin takes a new transactional ID if err shows that another instance has the current one.
func (w *writer) leaveTwin(err error) error {
	fenced := errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch)
	mayHaveTimedOut := time.Since(w.transactionBegan) >= w.transactionTimeout
	if !fenced || mayHaveTimedOut || w.stateDirs.Root() == "" {
		return nil
	}
	if time.Since(w.fencedAt) > twinTime {
		w.fencedAt = time.Now()
		return nil
	}
	w.fencedAt = time.Time{}
	w.logger.Warn("another instance has this one's transactional id, as after a copy of the state directory: taking a new id",
		"transactional_id", w.transactionalID, "remedy", "give each instance a Config.StateDir that is no copy")
	return w.setTransactionalID(true)
}

// errStalled means that records were not acknowledged in time. Only a new client gives them up.
var errStalled = errors.New("the brokers have not acknowledged the records in time")

// flushCheckInterval is how often a flush that waits looks for a reason to give up.
const flushCheckInterval = time.Second

// flushProducer waits until the brokers have answered all writes. It gives up once the transaction cannot be committed
// anymore, or without transactions after commitTimeout.
func (w *writer) flushProducer(ctx context.Context, tasks []*runningTask) error {
	start, limit := time.Now(), commitTimeout
	if !w.config.AtLeastOnce {
		limit = w.transactionTimeout
	}
	for {
		waiting, cancel := context.WithTimeout(ctx, flushCheckInterval)
		err := w.producer.Flush(waiting)
		cancel()
		if ended := w.lease.Err(); ended != nil {
			return ended
		}
		if err == nil {
			return nil
		} else if ctx.Err() != nil {
			return fmt.Errorf("streams: flush producer: %w", ctx.Err())
		}
		for _, t := range tasks {
			if err := t.writeFailure(); err != nil && !w.config.AtLeastOnce {
				return err
			}
		}
		if time.Since(start) > limit {
			return fmt.Errorf("streams: flush producer for %v: %w", limit, transactionError{errStalled})
		}
		if time.Since(start) > brokers.QuietRetryTime {
			w.warnings.Log("waiting for the brokers to acknowledge records", "records", w.producer.BufferedProduceRecords())
		}
	}
}
