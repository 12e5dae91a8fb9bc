package keyed

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Append writes all records or none, if the key is at the expected version, and returns the new version. It takes each
// record's value, headers and timestamp (zero means now), and on success sets the other fields as a producer does.
//
// It needs Read and Write on the topic, and a client with acks=all. It retries until ctx ends, or for 30 seconds if ctx
// has no deadline, and never writes twice. See Conflict and ErrUnknownOutcome.
func (c *Client) Append(ctx context.Context, topic string, key []byte, expected int64, records ...*kgo.Record) (version int64, err error) {
	a, err := newPending(key, expected, records)
	if err != nil {
		return None, err
	}
	if ctx.Err() != nil {
		return None, ctx.Err()
	}
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	place := kafka.TopicPartition{Topic: topic}
	err = c.retry(ctx, topic, func(r *route) error {
		place.Partition = kafka.PartitionOf(key, len(r.leaders))
		return nil
	})
	if err != nil {
		return None, err
	}
	q, ok := c.queues.Load(place)
	if !ok {
		q, _ = c.queues.LoadOrStore(place, &queue{client: c, place: place})
	}
	if err = q.(*queue).submit(ctx, a); err == errMoved {
		return c.Append(ctx, topic, key, expected, records...)
	} else if err != nil {
		return None, err
	}
	for i, r := range records {
		r.Topic, r.Key, r.Partition, r.Offset = topic, key, place.Partition, a.offset+int64(i)
		if r.Timestamp = time.UnixMilli(a.timestamp(r)); a.appendTime >= 0 {
			r.Timestamp = time.UnixMilli(a.appendTime)
		}
	}
	return a.version(), nil
}

// errMoved means that a key belongs to another partition than it seemed to.
var errMoved = errors.New("the topic's partitions have changed")

// pending is an append that waits for its result.
type pending struct {
	key      string
	expected int64
	count    int
	size     int // roughly, in bytes
	now      int64

	// The queue's lock guards the rest.
	records            []*kgo.Record // nil once the append has a result, because they belong to the caller
	batch              *batch        // the one that is being sent with this append
	offset, appendTime int64
	err                error
	done               chan struct{}
}

func newPending(key []byte, expected int64, records []*kgo.Record) (*pending, error) {
	switch {
	case key == nil:
		return nil, fmt.Errorf("%w: it needs a key", ErrInvalid)
	case len(records) == 0:
		return nil, fmt.Errorf("%w: it needs at least one record", ErrInvalid)
	case expected < None:
		return nil, fmt.Errorf("%w: %d is not a version", ErrInvalid, expected)
	}
	a := &pending{key: string(key), expected: expected, count: len(records), now: time.Now().UnixMilli(), records: records, done: make(chan struct{})}
	for _, r := range records {
		const overhead = 32 // the lengths and the condition
		a.size += overhead + len(key) + len(r.Value)
		for _, h := range r.Headers {
			if a.size += len(h.Key) + len(h.Value); IsCondition(h.Key) {
				return nil, fmt.Errorf("%w: remove the header %s, which the append sets itself", ErrInvalid, h.Key)
			}
		}
	}
	if a.size > maxAppendBytes {
		return nil, fmt.Errorf("%w: it has %d bytes, and must fit in one batch of at most %d", ErrInvalid, a.size, maxAppendBytes)
	}
	return a, nil
}

// maxAppendBytes stays below the size at which a broker by default closes the connection instead of answering.
const maxAppendBytes = 64 << 20

// IsCondition reports whether a header is one of those that Append adds.
func IsCondition(header string) bool {
	return header == kafka.ExpectedOffset || header == kafka.AppendGroup
}

func (a *pending) version() int64 { return a.offset + int64(a.count) - 1 }
func (a *pending) finished() bool { return a.records == nil }

// finish sets the result, unless there is one.
func (a *pending) finish(err error) {
	if !a.finished() {
		a.records, a.err = nil, err
		close(a.done)
	}
}

func (a *pending) timestamp(r *kgo.Record) int64 {
	if r.Timestamp.IsZero() {
		return a.now
	}
	return r.Timestamp.UnixMilli()
}

func (a *pending) addTo(b *record.Builder) {
	own := append(make([]record.Header, 0, 8), record.Header{Key: kafka.ExpectedOffset, Value: []byte(FormatVersion(a.expected))})
	if a.count > 1 { // any id will do, because a batch has one append of a key
		own = append(own, record.Header{Key: kafka.AppendGroup, Value: []byte("1:" + strconv.Itoa(a.count))})
	}
	for _, r := range a.records {
		headers := own
		for _, h := range r.Headers {
			headers = append(headers, record.Header(h))
		}
		b.Add(a.timestamp(r), []byte(a.key), r.Value, headers...)
	}
}
