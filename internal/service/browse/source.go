package browse

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	batch "github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/keyed"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

const (
	minFetch, maxFetch = 8 << 10, 1 << 20
	// maxBatch limits the size of a decompressed batch.
	maxBatch = 32 << 20
	// yieldInterval is the number of records between two calls to yield. Visiting that many takes about 0.1 ms.
	yieldInterval = 256
)

// Source reads ranges of a topic. Unlike Reader, it sends its own Fetch requests and visits the records inside their
// batches. It can therefore jump between ranges, and makes no allocations per record. It is not safe for concurrent
// use.
type Source struct {
	// Fetched is called after the records of each response have been visited. It may be nil. An error ends the scan.
	Fetched func() error
	// Gap is called for offsets that have left the log before Scan reaches them. It may be nil. An error ends the scan.
	// If the topic has been created again, Scan always fails, with a follow.Event.
	Gap func(follow.Event) error
	// Mask changes each record before it is visited, so filters cannot reveal what it hides. It may be nil.
	Mask *Mask
	// Period selects the records that are visited.
	Period Period
	// Read counts the offsets that Scan has passed, and Bytes counts the bytes of keys and values that it has visited.
	Read, Bytes int64
	// Found counts the offsets that have had a record, or the marker of a transaction. Compaction has emptied the others.
	Found int64

	client    *kgo.Client
	brokers   *admin.Client
	timeout   time.Duration
	topic     string
	id        follow.ID
	leaders   map[int32]int32
	perOffset int64         // the estimated number of bytes that one offset takes up in the log
	keys      *keyed.Client // nil without OnlyKey
	key       []byte
}

// NewSource returns a source for a topic. The timeout limits each fetch, including retries.
func NewSource(client *kgo.Client, topic admin.Topic, timeout time.Duration) *Source {
	s := &Source{client: client, brokers: admin.New(client, timeout), timeout: timeout, topic: topic.Name}
	s.Locate(topic)
	return s
}

// Locate gives the source the id and the leaders of its topic.
func (s *Source) Locate(t admin.Topic) {
	s.id = TopicID(t) // brokers without topic ids use the name
	s.leaders = map[int32]int32{}
	for _, p := range t.Partitions {
		s.leaders[p.Partition] = p.Leader
	}
}

// ErrStop can be returned by a visit function to end a scan early. Scan then returns nil.
var ErrStop = errors.New("stop reading")

// Scan calls visit for the records of a partition in the offset range [from, to). It skips
// control records.
func (s *Source) Scan(ctx context.Context, partition int32, from, to int64, visit func(*Record) error) error {
	if s.keys != nil {
		return s.scanKey(ctx, partition, from, to, visit)
	}
	reader := s.brokers.PartitionReader(s.located(partition), direct.PastOpen, minFetch)
	reader.Relocate = func(ctx context.Context) (direct.Partition, error) { return s.relocate(ctx, partition) }
	for from < to {
		reader.MaxBytes = int32(min(max(min(to-from, maxFetch)*s.perOffset, minFetch), maxFetch))
		p, err := reader.Fetch(ctx, from)
		next := from
		switch {
		case errors.Is(err, kerr.OffsetOutOfRange):
			next, err = s.outOfRange(ctx, partition, from, to)
		case p.Again, isTopicGone(err):
		case err != nil:
			err = PartitionError(s.topic, partition, err)
		case len(p.RecordBatches) > 0:
			next, err = s.Visit(ctx, p, from, to, visit)
		default:
			next = to
		}
		if err == nil {
			s.Read, from = s.Read+min(next, to)-from, next
			if s.Fetched != nil {
				err = s.Fetched()
			}
		}
		if errors.Is(err, ErrStop) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (s *Source) located(partition int32) direct.Partition {
	return direct.Partition{Topic: s.topic, TopicID: s.id, Number: partition, Leader: s.leaders[partition]}
}

// relocate looks up a partition's leader again. It fails only if the topic is gone.
func (s *Source) relocate(ctx context.Context, partition int32) (direct.Partition, error) {
	topics, err := s.brokers.Topics(ctx, s.topic)
	switch {
	case isTopicGone(err):
		return direct.Partition{}, err
	case err != nil: // the old leader may come back
	case s.id.Differs(TopicID(topics[0])):
		return direct.Partition{}, follow.Event{Kind: follow.Recreated, Topic: s.topic, Partition: follow.WholeTopic}
	default:
		s.Locate(topics[0])
	}
	return s.located(partition), nil
}

// isTopicGone reports whether an error says that the topic has been deleted, or created again.
func isTopicGone(err error) bool {
	_, missing := errors.AsType[*admin.NotFoundError](err)
	event, isEvent := errors.AsType[follow.Event](err)
	return missing || isEvent && event.Kind == follow.Recreated
}

// Visit is like Scan for the records of one response, which must have some. It returns the offset after its last complete batch.
func (s *Source) Visit(ctx context.Context, p direct.Fetched, from, to int64, visit func(*Record) error) (int64, error) {
	r, next, aborted := Record{Topic: s.topic, Partition: p.Partition}, from, abortedTransactions{}
	for _, t := range p.AbortedTransactions {
		aborted[t.ProducerID] = append(aborted[t.ProducerID], t.FirstOffset)
	}
	each := func(one batch.Record) error {
		if one.Offset < from || one.Offset >= to {
			return nil
		}
		if r.Record, r.headers = one, nil; one.Offset%yieldInterval == 0 {
			yield()
		}
		s.Found++
		s.Bytes += int64(len(one.Key) + len(one.Value))
		if !s.Period.Has(one.Timestamp) {
			return nil
		}
		if s.Mask != nil {
			if err := s.Mask.apply(ctx, &r); err != nil {
				return err
			}
		}
		if err := visit(&r); err != nil {
			return err
		}
		return ctx.Err()
	}
	for data := p.RecordBatches; len(data) > 0 && next < to; {
		b, rest, err := batch.Next(data)
		if errors.Is(err, batch.ErrShort) && next > from {
			break
		}
		if err == nil {
			r.ProducerID, r.Codec = b.Producer().ID, b.Codec()
			if r.Transaction = aborted.state(b, p.LastStableOffset); !b.Control() {
				err = b.Records(batch.Decompression{MaxBytes: maxBatch}, each)
			} else if b.BaseOffset() >= from && b.BaseOffset() < to {
				s.Found++
			}
		}
		if errors.Is(err, batch.ErrShort) || errors.Is(err, batch.ErrCorrupt) || errors.Is(err, batch.ErrTooLarge) {
			return next, fmt.Errorf("%s-%d: cannot read the batch at offset %d: %w", s.topic, p.Partition, next, err)
		} else if err != nil {
			return next, err
		}
		s.perOffset = int64(len(b))/(int64(max(b.LastOffsetDelta(), 0))+1) + 1
		data, next = rest, max(next, b.LastOffset()+1)
	}
	return max(next, from+1), nil
}

// abortedTransactions contains the first offsets of the aborted transactions of each producer, in ascending order.
type abortedTransactions map[int64][]int64

// state returns Record.Transaction for a batch. It must be called for all batches in order.
func (a abortedTransactions) state(b batch.Batch, lastStable int64) string {
	if !b.Transactional() {
		return ""
	}
	id := b.Producer().ID
	switch firsts := a[id]; {
	case lastStable >= 0 && b.BaseOffset() >= lastStable:
		return Open
	case len(firsts) == 0 || b.BaseOffset() < firsts[0]:
		return ""
	case b.Control():
		a[id] = firsts[1:]
	}
	return Aborted
}
