package keyed

// kgo's producer does not suit conditional appends: it may split one, it fails all of a partition's records after a
// refusal, and it drops the broker's message. So this file builds and sends batches itself.
//
// A plain retry after a lost response would conflict with its own first attempt. The batches are therefore idempotent,
// and one that may have been written is "in doubt": it is only ever sent again unchanged. The leader looks for a
// duplicate before it checks conditions, so a conflict with a committed record proves that no attempt was written, and
// that none still on its way will be. Other refusals prove nothing about earlier attempts.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

const (
	produceTimeout = 10 * time.Second
	// checkInterval is how long a queue trusts that its topic still has an index.
	checkInterval = time.Second
)

// batch is changed only by its queue's goroutine, which holds the lock for the fields that abandon reads.
type batch struct {
	appends           []*pending
	cancel            context.CancelFunc
	inFlight, inDoubt bool
	encoded           record.Batch
	answer            kmsg.ProduceResponseTopicPartition // to the last attempt
}

// deliver gives each append its result. Those that were refused for another's fault are sent again without newcomers,
// so that a contended key cannot starve them.
func (q *queue) deliver(appends []*pending) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	q.mu.Lock()
	b := &batch{appends: slices.DeleteFunc(appends, (*pending).finished), cancel: cancel}
	for _, a := range b.appends {
		a.batch = b
	}
	q.mu.Unlock()
	if len(b.appends) == 0 {
		return
	}
	err := q.client.retry(ctx, q.place.Topic, func(r *route) error {
		err := q.attempt(ctx, r, b)
		if err != nil {
			q.mu.Lock()
			defer q.mu.Unlock()
			b.inFlight, b.inDoubt, q.trouble = false, b.inDoubt || b.inFlight && direct.MayBeWritten(err), err
		}
		return err
	})
	for _, rest := range q.settle(b, err) {
		q.deliver(rest)
	}
}

func (q *queue) attempt(ctx context.Context, r *route, b *batch) error {
	if err := q.prepare(ctx, r, []byte(b.appends[0].key)); err != nil {
		return err
	}
	if err := q.launch(r, b); err != nil {
		return err
	}
	to := direct.Partition{Topic: q.place.Topic, TopicID: r.id, Number: q.place.Partition, Leader: r.leaders[q.place.Partition]}
	answer, err := direct.Append(ctx, q.client.kafka, to, b.encoded, produceTimeout)
	if errors.Is(err, direct.ErrNoPartition) {
		return err
	}
	if err != nil {
		return unanswered(err)
	}
	b.answer = answer
	return refusal(b.answer.ErrorCode, textOf(b.answer.ErrorMessage))
}

// prepare makes sure that the leader checks conditions, which a broker without an index would store like any header,
// and gets a producer id.
func (q *queue) prepare(ctx context.Context, r *route, key []byte) error {
	if kafka.PartitionOf(key, len(r.leaders)) != q.place.Partition {
		return errMoved
	}
	if q.checked != r || time.Since(q.checkedAt) > checkInterval {
		const beyondAllRecords = 1 << 60
		page, err := q.client.readOnce(ctx, r, Query{Topic: q.place.Topic, Key: key, From: beyondAllRecords})
		if err != nil {
			return err
		}
		if page.Partition != q.place.Partition {
			return kerr.NotLeaderForPartition // the route is stale
		}
		q.checked, q.checkedAt = r, time.Now()
	}
	if q.producer != nil {
		return nil
	}
	if q.client.kafka.OptValue(kgo.RequiredAcks) != kgo.AllISRAcks() { // kgo puts its own value in every request
		return fmt.Errorf("%w: it needs a client with acks=all", ErrInvalid)
	}
	resp, err := q.client.leaderOf(r, q.place.Partition).Request(ctx, kmsg.NewPtrInitProducerIDRequest())
	if err != nil {
		return err
	}
	id := resp.(*kmsg.InitProducerIDResponse)
	if id.ErrorCode == 0 {
		q.producer, q.sequence = &kafka.Producer{ID: id.ProducerID, Epoch: id.ProducerEpoch}, 0
	}
	return refusal(id.ErrorCode, "")
}

// launch marks a batch as in flight. Unless it is in doubt, launch encodes the appends whose callers still wait.
func (q *queue) launch(r *route, b *batch) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !b.inDoubt {
		if b.appends = slices.DeleteFunc(b.appends, (*pending).finished); len(b.appends) == 0 {
			return context.Canceled
		}
		options := record.DefaultBatchOptions()
		options.Producer, options.Sequence = *q.producer, q.sequence
		builder := record.NewBuilder(options)
		for _, a := range b.appends {
			if kafka.PartitionOf([]byte(a.key), len(r.leaders)) != q.place.Partition {
				return errMoved
			}
			a.addTo(builder)
		}
		b.encoded = builder.Build()
	}
	b.inFlight = true
	return nil
}

// settle hands out the results of a batch, and returns the batches to send in its place.
func (q *queue) settle(b *batch, err error) (again [][]*pending) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.trouble = nil
	for _, a := range b.appends {
		a.batch = nil
	}
	if err == nil {
		q.sequence = record.AddSequence(q.sequence, b.encoded.Count())
		next := b.answer.BaseOffset
		for _, a := range b.appends {
			a.offset, a.appendTime, next = next, b.answer.LogAppendTime, next+int64(a.count)
			a.finish(nil)
		}
		q.refuseOvertaken(b.appends)
		return nil
	}
	outOfOrder := errors.Is(err, kerr.OutOfOrderSequenceNumber) && q.sequence > 0 // the log has lost earlier batches
	if b.inDoubt || outOfOrder {
		q.producer = nil // another batch with these sequence numbers could pass for a duplicate
	}
	faults, lasting := b.faults()
	switch half := len(b.appends) / 2; {
	case b.inDoubt && !lasting:
		err = unknown(err)
	case len(faults) > 0 || outOfOrder:
		for a, fault := range faults {
			a.finish(fault)
		}
		return [][]*pending{b.appends}
	case half > 0 && (errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge) || errors.Is(err, kerr.InvalidRecord)):
		return [][]*pending{b.appends[:half], b.appends[half:]}
	}
	for _, a := range b.appends {
		a.finish(err)
	}
	return nil
}

// faults returns the errors of the appends that the leader has named, and whether one conflicts with a committed record.
func (b *batch) faults() (faults map[*pending]error, lasting bool) {
	faults = map[*pending]error{}
	for _, named := range b.answer.ErrorRecords {
		index, message := int(named.RelativeOffset), textOf(named.ErrorMessage)
		at := slices.IndexFunc(b.appends, func(a *pending) bool { index -= a.count; return index < 0 })
		if at < 0 {
			continue
		}
		faults[b.appends[at]] = refusal(b.answer.ErrorCode, message)
		if conflict := conflictOf(message); conflict != nil {
			faults[b.appends[at]], lasting = conflict, lasting || !conflict.Open
		}
	}
	return faults, lasting
}

func textOf(message *string) string {
	if message == nil {
		return ""
	}
	return *message
}
