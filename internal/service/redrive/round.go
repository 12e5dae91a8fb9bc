package redrive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

// limits keep the intent of a round small.
type limits struct{ jobs, batches int }

// groupLimits suit the metadata of an offset.
var groupLimits = limits{jobs: 256, batches: 32}

// A single record may be larger than these limits of a round.
const (
	maxBatchBytes = 512 << 10
	maxRoundBytes = 8 << 20
)

// round collects jobs. It sends at most one batch to each partition, because a batch arrives whole or not at all.
type round struct {
	position *position // keeps the letters of the jobs
	resumes  intent    // the batches that an interrupted round has not been seen to deliver
	batches  []*batch
	jobs     int
	bytes    int
}

type batch struct {
	jobs     []*job
	bytes    int
	base     int64  // the offset of the first record once it has arrived, or -1 if the broker does not say
	diverted []*job // the topic has accepted the batch without these
}

func (r *round) batchFor(j *job) *batch {
	if i := slices.IndexFunc(r.batches, func(b *batch) bool { return b.jobs[0].place() == j.place() }); i >= 0 {
		return r.batches[i]
	}
	return nil
}

func (r *round) isResumed() bool { return len(r.resumes.batches) > 0 }

func (r *round) hasRoom(j *job, most limits) bool {
	b := r.batchFor(j)
	fits := b == nil && len(r.batches) < most.batches || b != nil && b.bytes+j.size() <= maxBatchBytes
	return r.jobs == 0 || fits && r.jobs < most.jobs && r.bytes+j.size() <= maxRoundBytes
}

func (r *round) add(j *job) {
	b := r.batchFor(j)
	if b == nil {
		b = new(batch)
		r.batches = append(r.batches, b)
	}
	b.jobs, b.bytes = append(b.jobs, j), b.bytes+j.size()
	r.jobs, r.bytes = r.jobs+1, r.bytes+j.size()
}

func (b *batch) letters() (all offsets) {
	for _, j := range b.jobs {
		all.add(j.letter.Offset, j.letter.Offset+1)
	}
	return all
}

// complete sends a round's jobs, and stores the position. The round is then empty.
func (r *run) complete(ctx context.Context, current *round) error {
	p, batches, resumes := current.position, current.batches, current.resumes
	*current = round{position: p}
	if err := r.deliver(ctx, p, batches, resumes); err != nil {
		return err
	}
	return r.owner.store(ctx, p)
}

// deliver stores an intent, and sends its batches. After an error, only the stored position is right.
func (r *run) deliver(ctx context.Context, p *position, batches []*batch, resumes intent) (err error) {
	results := make([]error, len(batches))
	if len(batches) > 0 && !r.DryRun {
		if p.intent, err = r.intend(ctx, batches, resumes); err != nil {
			return err
		}
		for _, s := range p.intent.letters() {
			p.kept.remove(s.from, s.to)
		}
		if err := r.owner.store(ctx, p); err != nil {
			return err
		}
		if err := r.pace.wait(ctx, int(p.intent.letters().count())); err != nil {
			return err
		}
		var sending sync.WaitGroup
		for i, b := range batches {
			sending.Go(func() { results[i] = r.send(ctx, b, p.intent.producer) })
		}
		sending.Wait()
		p.intent = intent{}
	}
	var refused []int
	for i, b := range batches {
		switch _, isRefusal := errors.AsType[refusal](results[i]); {
		case results[i] == nil:
			r.Result.Returned += len(b.jobs) - len(b.diverted)
			p.finishAll(b.letters())
			for _, j := range b.diverted {
				r.owner.setAside(p, j.letter, keep("it fails the validation of topic %s, which has made a dead letter of it", j.topic.Name))
			}
		case errors.Is(results[i], errTaken) && resumes.batchLike(b) != nil:
			r.recovered += resumes.batchLike(b).letters.count()
			p.finishAll(resumes.batchLike(b).letters)
		case isRefusal:
			refused = append(refused, i)
			for _, j := range b.jobs {
				p.keep(j.letter.Offset)
			}
		default:
			err = fmt.Errorf("return records to %s: %w%s", b.jobs[0].topic.Name, admin.Explain(results[i], ""), r.again)
		}
	}
	for _, i := range refused {
		if err == nil {
			err = r.narrowDown(ctx, p, batches[i], results[i])
		}
	}
	return err
}

func (p *position) finishAll(letters offsets) {
	for _, s := range letters {
		p.finish(s.from, s.to)
	}
}

// narrowDown sends the halves of a refused batch, until it knows the records at fault.
func (r *run) narrowDown(ctx context.Context, p *position, b *batch, cause error) error {
	concernsAll := errors.Is(cause, kerr.TopicAuthorizationFailed) || errors.Is(cause, kerr.PolicyViolation)
	if len(b.jobs) == 1 || concernsAll {
		for _, j := range b.jobs {
			r.owner.setAside(p, j.letter, keep("topic %s rejects it: %v", j.topic.Name, cause))
		}
		return nil
	}
	for half := range slices.Chunk(b.jobs, (len(b.jobs)+1)/2) {
		if err := r.deliver(ctx, p, []*batch{{jobs: half}}, intent{}); err != nil {
			return err
		}
	}
	return nil
}

// batchLike returns the intended batch that has the partition and all letters of b, or nil.
func (i intent) batchLike(b *batch) *intendedBatch {
	for _, one := range i.batches {
		isOther := func(j *job) bool { return !one.letters.has(j.letter.Offset) }
		if one.target == b.jobs[0].topic.target(b.jobs[0].partition) && !slices.ContainsFunc(b.jobs, isOther) {
			return &one
		}
	}
	return nil
}

// intend returns the intent for some batches. If they repeat those of an interrupted round, it has that round's producer.
func (r *run) intend(ctx context.Context, batches []*batch, resumes intent) (intent, error) {
	next := intent{producer: resumes.producer}
	var names []string
	for _, b := range batches {
		names = append(names, b.jobs[0].topic.Name)
		if old := resumes.batchLike(b); old != nil {
			next.batches = append(next.batches, intendedBatch{old.target, old.from, b.letters()})
		}
	}
	if len(next.batches) == len(batches) {
		return next, nil
	}
	slices.Sort(names)
	err := retry(ctx, r.Timeout, func(ctx context.Context) error {
		ends, err := r.brokers.EndOffsets(ctx, slices.Compact(slices.Clone(names))...)
		if err != nil {
			return err
		}
		next.batches = nil
		for _, b := range batches {
			j := b.jobs[0]
			end, err := ends.Of(j.topic.Name, j.partition)
			if err != nil {
				return browse.PartitionError(j.topic.Name, j.partition, err)
			}
			next.batches = append(next.batches, intendedBatch{j.topic.target(j.partition), end, b.letters()})
		}
		response, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, r.Client)
		if err != nil {
			return err
		}
		next.producer = kafka.Producer{ID: response.ProducerID, Epoch: response.ProducerEpoch}
		return kerr.ErrorForCode(response.ErrorCode)
	})
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		err = fmt.Errorf("you may not write to topic %s: %w", names[0], err)
	}
	return next, admin.Explain(err, "")
}

// refusal is an error that proves that a batch has not arrived.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// errTaken means that the partition has a longer batch from the same producer: the interrupted round's.
var errTaken = errors.New("the interrupted run's batch has arrived")

// send appends a batch. It may be called from any goroutine.
func (r *run) send(ctx context.Context, b *batch, producer kafka.Producer) error {
	first := b.jobs[0]
	err := r.produce(ctx, b, b.encode(producer, first.codec))
	_, isRefusal := errors.AsType[refusal](err)
	if isRefusal && errors.Is(err, kerr.MessageTooLarge) && len(b.jobs) == 1 && first.codec == record.Uncompressed {
		err = r.produce(ctx, b, b.encode(producer, record.Gzip)) // a copy does not say how the original was made to fit
	}
	if err == nil && first.topic.rules.Diverts && b.base >= 0 {
		err = r.findDiverted(ctx, b)
	}
	return err
}

// findDiverted reads a batch back. A topic that sets invalid records aside leaves their offsets empty, and reports no error.
func (r *run) findDiverted(ctx context.Context, b *batch) error {
	first, left := b.jobs[0], slices.Clone(b.jobs)
	source := browse.NewSource(r.Client, first.topic.Topic, r.Timeout)
	source.Gap = func(e follow.Event) error { return e }
	err := source.Scan(ctx, first.partition, b.base, b.base+int64(len(b.jobs)), func(record *browse.Record) error {
		left[record.Offset-b.base] = nil
		return nil
	})
	if errors.Is(err, kerr.TopicAuthorizationFailed) { // the topic's own dead letters are then the only trace
		return nil
	}
	b.diverted = slices.DeleteFunc(left, func(j *job) bool { return j == nil })
	return err
}

func (b *batch) encode(producer kafka.Producer, codec record.Codec) record.Batch {
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence, options.Codec = producer, 0, codec
	builder, now := record.NewBuilder(options), kit.Now().UnixMilli()
	for _, j := range b.jobs {
		builder.Add(now, j.key, j.value, j.headers...)
	}
	return builder.Build()
}

// produce sends a batch until it has an answer. kgo's producer would choose the id and the batches itself.
func (r *run) produce(ctx context.Context, b *batch, encoded record.Batch) error {
	to := b.jobs[0]
	topic, attempts, inDoubt := to.topic.Topic, 0, false
	return retry(ctx, r.Timeout, func(ctx context.Context) error {
		if attempts++; attempts > 1 {
			found, err := r.brokers.FreshTopics(ctx, topic.Name)
			if err != nil {
				return err
			} else if found[0].ID != topic.ID {
				return follow.Event{Kind: follow.Recreated, Topic: topic.Name, Partition: follow.WholeTopic}
			}
			topic = found[0]
		}
		partition := topic.Locate(to.partition)
		if partition.Leader < 0 { // this leaves no doubt
			return kerr.LeaderNotAvailable
		}
		answer, err := direct.Append(ctx, r.Client, partition, encoded, r.Timeout)
		if err == nil {
			err = outcomeOf(answer, inDoubt)
		}
		if err == nil {
			b.base = answer.BaseOffset
		}
		inDoubt = true // a refusal says nothing about the attempts before it
		return err
	})
}

func outcomeOf(answer kmsg.ProduceResponseTopicPartition, inDoubt bool) error {
	code := kerr.TypedErrorForCode(answer.ErrorCode)
	switch code {
	case nil, kerr.DuplicateSequenceNumber:
		return nil
	case kerr.OutOfOrderSequenceNumber:
		return fmt.Errorf("%w: %w", errTaken, code)
	}
	message := ""
	if len(answer.ErrorRecords) > 0 && answer.ErrorRecords[0].ErrorMessage != nil {
		message = *answer.ErrorRecords[0].ErrorMessage
	} else if answer.ErrorMessage != nil {
		message = *answer.ErrorMessage
	}
	refusals := []error{kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp,
		kerr.TopicAuthorizationFailed, kerr.PolicyViolation}
	err := admin.Explain(code, message)
	if inDoubt || !slices.Contains(refusals, error(code)) {
		return err
	}
	return refusal{err}
}

// recover finds out what has become of the position's intent. It returns the batches that have not arrived, and the letters
// of those for which it cannot tell. The position keeps the letters of both.
func (r *run) recover(ctx context.Context, p *position) (missing intent, doubtful offsets, err error) {
	missing.producer = p.intent.producer
	for _, b := range p.intent.batches {
		arrived, certain, err := r.look(ctx, b, p.intent.producer)
		if err != nil {
			return intent{}, nil, fmt.Errorf("find out what an interrupted run has returned: %w", err)
		}
		if arrived {
			r.Notice("an interrupted run has returned %d of the dead letters in %s-%d", b.letters.count(), r.letters.Name, p.partition)
			r.recovered += b.letters.count()
			p.finishAll(b.letters)
			continue
		}
		for _, s := range b.letters {
			p.kept.add(s.from, s.to)
			if !certain {
				p.doubtful.add(s.from, s.to)
				doubtful.add(s.from, s.to)
			}
		}
		if certain {
			missing.batches = append(missing.batches, b)
		}
	}
	p.intent = intent{}
	return missing, doubtful, nil
}

// look searches a partition for an intended batch. It is certain if it could read all records that came after the intent.
func (r *run) look(ctx context.Context, b intendedBatch, producer kafka.Producer) (arrived, certain bool, err error) {
	if r.trustsIntent {
		return false, true, nil
	}
	t, err := r.topics.withTarget(ctx, b.target)
	if t == nil {
		return false, false, err
	}
	var end int64
	err = retry(ctx, r.Timeout, func(ctx context.Context) error {
		ends, err := r.brokers.EndOffsets(ctx, t.Name)
		if err == nil {
			end, err = ends.Of(t.Name, b.partition)
		}
		return err
	})
	if err != nil {
		return false, false, err
	}
	certain = end >= b.from
	source := browse.NewSource(r.Client, t.Topic, r.Timeout)
	source.Gap = func(follow.Event) error {
		certain = false
		return nil
	}
	next := b.from
	err = source.Scan(ctx, b.partition, b.from, end, func(record *browse.Record) error {
		if arrived = record.ProducerID == producer.ID; arrived {
			return browse.ErrStop
		}
		certain = certain && (record.Offset == next || !t.rules.KeyRequired) // compaction may have removed the batch
		next = record.Offset + 1
		return nil
	})
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return false, false, nil
	}
	return arrived, certain, err
}
