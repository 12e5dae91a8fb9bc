package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// Transaction is the latest transaction of a transactional id.
type Transaction struct {
	ID          string `json:"id"`
	State       string `json:"state"`
	Coordinator int32  `json:"coordinator"`
	Producer    int64  `json:"producer"`
	// The fields below are set only by TransactionClient.Describe.
	Epoch      *int16        `json:"epoch,omitempty"`
	TimeoutMs  int32         `json:"timeout_ms,omitempty"`
	Started    *time.Time    `json:"started,omitempty"` // nil if the producer has not begun a transaction
	Partitions []PartitionID `json:"partitions,omitempty"`
}

// PartitionID identifies a partition.
type PartitionID struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// List returns the state of all transactional ids, sorted by id. Like GroupClient.List, it may return an incomplete list
// together with ErrIncomplete.
func (c *TransactionClient) List(ctx context.Context) ([]Transaction, error) {
	listed, err := c.admin.ListTransactions(ctx, nil, nil)
	if err != nil && ignorePartialFailure(err) != nil {
		return nil, err
	}
	if err != nil {
		err = ErrIncomplete
	} else {
		err = c.topics.checkCoordinators(ctx, diagnose.PartTransactions)
	}
	list := []Transaction{}
	for _, t := range listed.Sorted() {
		list = append(list, Transaction{ID: t.TxnID, State: t.State, Coordinator: t.Coordinator, Producer: t.ProducerID})
	}
	return list, err
}

// Fence ends any open transaction of an id, and keeps its producer from writing again.
func (c *TransactionClient) Fence(ctx context.Context, id string) error {
	const timeoutMillis = 10_000 // no transaction follows
	isPassing := func(err error) bool { return errors.Is(err, kerr.ConcurrentTransactions) }
	return backoff.New(10*time.Millisecond, 100*time.Millisecond).Retry(ctx, isPassing, func() error {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = &id, timeoutMillis, -1, -1
		resp, err := req.RequestWith(ctx, c.kafka)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// Describe returns the state of a transactional id. It fails with a NotFoundError if no coordinator knows the id.
func (c *TransactionClient) Describe(ctx context.Context, id string) (Transaction, error) {
	described, err := c.admin.DescribeTransactions(ctx, id)
	if err != nil {
		return Transaction{}, err
	}
	d := described[id]
	if errors.Is(d.Err, kerr.TransactionalIDNotFound) {
		return Transaction{}, c.transactionNotFound(ctx, id)
	} else if d.Err != nil {
		return Transaction{}, fmt.Errorf("transactional id %q: %w", id, Explain(d.Err, ""))
	}
	t := Transaction{ID: id, State: d.State, Coordinator: d.Coordinator, Producer: d.ProducerID, Epoch: &d.ProducerEpoch, TimeoutMs: d.TimeoutMillis}
	if d.StartTimestamp >= 0 {
		started := time.UnixMilli(d.StartTimestamp).UTC()
		t.Started = &started
	}
	for _, topic := range d.Topics.Sorted() {
		for _, number := range topic.Partitions {
			t.Partitions = append(t.Partitions, PartitionID{topic.Topic, number})
		}
	}
	return t, nil
}

func (c *TransactionClient) transactionNotFound(ctx context.Context, id string) error {
	e := &NotFoundError{Kind: "transactional id", Name: id}
	known, _ := c.List(ctx)
	for _, t := range known {
		e.Known = append(e.Known, t.ID)
	}
	return e
}

// AbortTransaction aborts the open transaction of a transactional id, if there is one. It also fences the current
// producer, which cannot write until it is restarted.
func (c *TransactionClient) AbortTransaction(ctx context.Context, id string) error {
	if _, err := c.Describe(ctx, id); err != nil {
		return err // otherwise the request below would create the id
	}
	request := kmsg.NewPtrInitProducerIDRequest()
	request.TransactionalID, request.TransactionTimeoutMillis, request.ProducerID, request.ProducerEpoch = &id, 60_000, -1, -1
	for {
		response, err := request.RequestWith(ctx, c.kafka)
		if err != nil {
			return err
		}
		err = kerr.ErrorForCode(response.ErrorCode)
		if !errors.Is(err, kerr.ConcurrentTransactions) {
			return Explain(err, "")
		}
		select { // the coordinator is aborting the transaction
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// HangingTransaction is a transaction that is open in a partition, but that no coordinator will end. Consumers with
// isolation.level=read_committed cannot read beyond its first record.
type HangingTransaction struct {
	PartitionID
	Producer         int64     `json:"producer"`
	Epoch            int16     `json:"epoch"`
	CoordinatorEpoch int32     `json:"coordinator_epoch"`
	Offset           int64     `json:"offset"` // of its first record
	LastWrite        time.Time `json:"last_write"`
}

// HangingTransactions returns the hanging transactions in the given topics. If no topics are given, it searches all of
// them. It returns only transactions that have not written anything for at least the duration quiet. It may
// return them together with ErrMayBeOpen.
func (c *TransactionClient) HangingTransactions(ctx context.Context, quiet time.Duration, topics ...string) ([]HangingTransaction, error) {
	found, err := c.admin.ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		if err := found[topic].Err; errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil, c.topics.topicNotFound(ctx, topic)
		} else if err != nil {
			return nil, fmt.Errorf("topic %q: %w", topic, Explain(err, ""))
		}
	}
	if len(found) == 0 {
		return []HangingTransaction{}, nil
	}
	// Query the coordinators first, then the partition leaders. In the opposite order, an idle transaction that ends
	// between the two queries would seem to hang.
	coordinated, err := c.openPartitions(ctx)
	if err != nil {
		return nil, err
	}
	producers, err := c.admin.DescribeProducers(ctx, found.TopicsSet())
	if err != nil {
		return nil, err
	}
	var failed error
	producers.EachPartition(func(p kadm.DescribedProducersPartition) {
		if p.Err != nil && failed == nil {
			failed = fmt.Errorf("search %s-%d for transactions: %w", p.Topic, p.Partition, Explain(p.Err, ""))
		}
	})
	if failed != nil {
		return nil, failed
	}
	hanging := []HangingTransaction{}
	for _, p := range producers.SortedProducers() {
		last := time.UnixMilli(p.LastTimestamp).UTC()
		if p.CurrentTxnStartOffset >= 0 && !coordinated[p.ProducerID].Lookup(p.Topic, p.Partition) && time.Since(last) >= quiet {
			hanging = append(hanging, HangingTransaction{PartitionID{p.Topic, p.Partition}, p.ProducerID, p.ProducerEpoch, p.CoordinatorEpoch, p.CurrentTxnStartOffset, last})
		}
	}
	if len(hanging) > 0 {
		return hanging, c.checkAllTransactionsListed(ctx)
	}
	return hanging, nil
}

// ErrMayBeOpen means that transactions seem to hang, but that a coordinator may know them without telling the user.
var ErrMayBeOpen = errors.New("cannot tell hanging transactions from open ones")

// checkAllTransactionsListed returns ErrMayBeOpen if the coordinators' lists may lack some transactions.
func (c *TransactionClient) checkAllTransactionsListed(ctx context.Context) error {
	if missing, _ := c.topics.MissingCoordinators(ctx, diagnose.PartTransactions); len(missing) > 0 {
		return fmt.Errorf("%w: %s", ErrMayBeOpen, missing[0].Why)
	}
	// Only a permission for all ids matches this name.
	if _, err := c.Describe(ctx, "*"); errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
		return fmt.Errorf("%w: that needs the permission to describe all transactional ids", ErrMayBeOpen)
	} else if err != nil && !errors.As(err, new(*NotFoundError)) {
		return fmt.Errorf("%w: %s", ErrMayBeOpen, Reason(err))
	}
	return nil
}

// openPartitions returns the partitions of the open transactions known to the coordinators, keyed by producer id.
func (c *TransactionClient) openPartitions(ctx context.Context) (map[int64]kadm.TopicsSet, error) {
	listed, err := c.admin.ListTransactions(ctx, nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
	if err != nil || len(listed) == 0 {
		return nil, err // without a list from every coordinator, live transactions would seem to hang
	}
	described, err := c.admin.DescribeTransactions(ctx, listed.TransactionalIDs()...)
	if err != nil {
		return nil, err
	}
	return partitionsByProducer(described)
}

// partitionsByProducer returns each transaction's partitions, keyed by producer id. It ignores transactional ids that
// have expired. For any other id that a coordinator could not describe, it returns an error, because that id's
// transaction would seem to hang.
func partitionsByProducer(described kadm.DescribedTransactions) (map[int64]kadm.TopicsSet, error) {
	partitions := map[int64]kadm.TopicsSet{}
	for _, t := range described {
		switch {
		case errors.Is(t.Err, kerr.TransactionalIDNotFound):
		case t.Err != nil:
			return nil, fmt.Errorf("transactional id %q: %w", t.TxnID, Explain(t.Err, ""))
		default:
			partitions[t.ProducerID] = t.Topics
		}
	}
	return partitions, nil
}

// AbortHanging aborts a hanging transaction in its partition.
func (c *TransactionClient) AbortHanging(ctx context.Context, t HangingTransaction) error {
	partitions := kadm.TopicsSet{}
	partitions.Add(t.Topic, t.Partition)
	responses, err := c.admin.WriteTxnMarkers(ctx, kadm.TxnMarkers{
		ProducerID: t.Producer, ProducerEpoch: t.Epoch, CoordinatorEpoch: max(t.CoordinatorEpoch, 0), Topics: partitions,
	})
	if err != nil {
		return err
	}
	all := responses.SortedPartitions()
	if i := slices.IndexFunc(all, func(r kadm.TxnMarkersPartitionResponse) bool { return r.Err != nil }); i >= 0 {
		return fmt.Errorf("%s-%d: %w", t.Topic, t.Partition, Explain(all[i].Err, ""))
	}
	return nil
}
