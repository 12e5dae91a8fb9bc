package follow

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/backoff"
)

// A partition is Unreadable after this many storage errors in a row, over at least this time. A few such errors are
// normal while a partition moves away from a failed disk.
const unreadableErrors, unreadableAfter = 3, 3 * time.Second

// RetryOptions returns the options for a client whose caller moves it past gaps.
//
// After failed fetches, franz-go waits up to five seconds, even if it has since been given a valid offset. If retention moves
// the log's start meanwhile, the next fetch fails too, and so on for ever. With these options it waits at most a second, like
// Java's clients. It makes more attempts, so that it does not give up on a request sooner.
func RetryOptions() []kgo.Opt {
	const attempts = 130
	pauses := backoff.New(250*time.Millisecond, time.Second)
	return []kgo.Opt{kgo.RetryBackoffFn(pauses.After), kgo.RequestRetries(attempts)}
}

// failure is a series of storage errors in one partition.
type failure struct {
	since    time.Time
	errors   int
	reported bool
}

// isRefusal reports whether err is a broker's answer that a retry does not change.
func isRefusal(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return ok && !code.Retriable
}

// adoptIDs gives the cursors without an id the one that the client uses.
func (f *Follower) adoptIDs(fetches kgo.Fetches) {
	f.eachFetched(fetches, func(t *topic, id ID, _ *kgo.FetchPartition) {
		if t.ID == (ID{}) {
			t.ID = id
		}
	})
}

// eachFetched calls visit for each partition of the follower's topics, with f.mu held.
func (f *Follower) eachFetched(fetches kgo.Fetches, visit func(*topic, ID, *kgo.FetchPartition)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, fetch := range fetches {
		for _, fetched := range fetch.Topics {
			if t := f.topics[fetched.Topic]; t != nil {
				for i := range fetched.Partitions {
					visit(t, fetched.TopicID, &fetched.Partitions[i])
				}
			}
		}
	}
}

// inspect moves the cursors past the records, and returns the events that the fetches reveal. It removes the records
// of topics with another id, and the errors that need no action from the caller.
func (f *Follower) inspect(fetches kgo.Fetches) (events []Event) {
	// The client lists a truncation after the records that follow it, so the errors need a pass of their own.
	f.eachFetched(fetches, func(t *topic, id ID, p *kgo.FetchPartition) {
		t.foreign = t.foreign || t.ID.Differs(id)
		missing := errors.Is(p.Err, kerr.UnknownTopicID) || errors.Is(p.Err, kerr.UnknownTopicOrPartition) ||
			errors.Is(p.Err, kerr.InconsistentTopicID)
		if t.foreign || missing || errors.Is(p.Err, kerr.OffsetOutOfRange) {
			f.suspect = true
		}
		if p.Err != nil && !t.foreign {
			events = append(events, t.failed(p)...)
		}
	})
	f.eachFetched(fetches, func(t *topic, _ ID, p *kgo.FetchPartition) {
		if t.foreign {
			p.Records = nil
		}
		if len(p.Records) > 0 {
			events = append(events, t.received(p)...)
		}
	})
	for _, fetch := range fetches {
		for _, t := range fetch.Topics {
			for i := range t.Partitions {
				if isHandled(t.Topic, t.Partitions[i].Err) {
					t.Partitions[i].Err = nil
				}
			}
		}
	}
	return events
}

// isHandled reports whether the client or the follower deals with an error. An error without a topic is the client's.
func isHandled(topic string, err error) bool {
	if topic == "" {
		return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || IsDropped(err)
	}
	_, truncated := errors.AsType[*kgo.ErrDataLoss](err)
	return truncated || kerr.IsRetriable(err) || errors.Is(err, kerr.OffsetOutOfRange)
}

// failed handles the error of a partition.
func (t *topic) failed(p *kgo.FetchPartition) []Event {
	if loss, ok := errors.AsType[*kgo.ErrDataLoss](p.Err); ok { // the client has compared leader epochs (KIP-320)
		t.place(p.Partition, loss.ResetTo)
		return []Event{{Kind: CutBack, Topic: t.Topic, Partition: p.Partition, From: loss.ConsumedTo, To: loss.ResetTo}}
	}
	if errors.Is(p.Err, kerr.OffsetOutOfRange) {
		t.outOfRange[p.Partition] = true
	}
	if !errors.Is(p.Err, kerr.KafkaStorageError) {
		delete(t.failing, p.Partition)
		return nil
	}
	series := t.failing[p.Partition]
	if series.errors == 0 {
		series.since = time.Now()
	}
	series.errors++
	report := !series.reported && series.errors >= unreadableErrors && time.Since(series.since) >= unreadableAfter
	series.reported = series.reported || report
	t.failing[p.Partition] = series
	if !report {
		return nil
	}
	return []Event{{Kind: Unreadable, Topic: t.Topic, Partition: p.Partition, From: max(t.Next[p.Partition], 0), Cause: p.Err}}
}

// received moves the cursor past the records of a partition.
func (t *topic) received(p *kgo.FetchPartition) (events []Event) {
	// If the client is given an offset before it knows the partition, it moves the offset into the log without an error.
	next, reads := t.Next[p.Partition]
	start := min(p.LogStartOffset, p.Records[0].Offset)
	if first := reads && !t.fetched[p.Partition]; first && next != unknown && next < start {
		events = append(events, Event{Kind: Vanished, Topic: t.Topic, Partition: p.Partition, From: next, To: start})
	}
	t.place(p.Partition, p.Records[len(p.Records)-1].Offset+1)
	t.fetched[p.Partition] = true
	return events
}
