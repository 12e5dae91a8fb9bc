// Package eventstore uses a topic with key.index.enable=true as an event store. Each key is an entity, such as an
// account. A writer loads its events, decides, and appends new ones on the condition that no other writer came first:
//
//	store := eventstore.New(client, "accounts")
//	_, err := store.Update(ctx, "ann", func(history []eventstore.Event) ([]eventstore.Event, error) {
//		if balance(history) < 30 {
//			return nil, errTooLittle
//		}
//		return []eventstore.Event{{Value: []byte("-30")}}, nil
//	})
//
// Each request is retried through restarts and elections until its context ends, or for 30 seconds if the context has
// no deadline. A retry never writes twice. The package needs Gregor; see docs/use/event-store.md.
package eventstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/keyed"
)

// A Version is the offset of a key's last event. Versions rise, but not one by one, because keys share partitions.
type Version int64

// None is the version of a key without events. It is not 0, which is an offset.
const None Version = keyed.None

// String returns the version as the header expected-offset has it: in decimal, or "none".
func (v Version) String() string { return keyed.FormatVersion(int64(v)) }

// An Event is one record of a key.
type Event struct {
	Value   []byte // nil for a tombstone, such as an erasure leaves
	Headers []kgo.RecordHeader
	Time    time.Time // in Append, zero means now
	Version Version   // the event's offset; Append ignores it
}

// A Store is one topic. It is safe for concurrent use. Share it between goroutines, whose appends then share requests.
type Store struct {
	client *keyed.Client
	topic  string
}

// New returns the store in an existing topic. The client must keep its default of acks=all; its other producer options
// do not apply. The store needs no closing, and works until the client is closed.
func New(client *kgo.Client, topic string) *Store { return &Store{keyed.New(client), topic} }

// Load returns a key's committed events, oldest first, and its version.
func (s *Store) Load(ctx context.Context, key string) ([]Event, Version, error) {
	return s.LoadAfter(ctx, key, None)
}

// LoadAfter is like Load, but returns only the events after a version, such as that of a snapshot.
func (s *Store) LoadAfter(ctx context.Context, key string, after Version) ([]Event, Version, error) {
	return s.read(ctx, key, keyed.Query{From: int64(min(after, 1<<60)) + 1})
}

// Last returns a key's last event. If there is none, the result has a nil Value and the Version None.
func (s *Store) Last(ctx context.Context, key string) (Event, error) {
	events, version, err := s.read(ctx, key, keyed.Query{Last: true})
	if len(events) == 0 {
		return Event{Version: version}, err
	}
	return events[len(events)-1], nil
}

func (s *Store) read(ctx context.Context, key string, q keyed.Query) ([]Event, Version, error) {
	var events []Event
	q.Topic, q.Key = s.topic, []byte(key)
	version, err := s.client.Pages(ctx, q, func(page keyed.Page) error {
		events = slices.Grow(events, len(page.Records))
		for _, r := range page.Records {
			headers := slices.DeleteFunc(r.Headers, func(h kgo.RecordHeader) bool { return keyed.IsCondition(h.Key) })
			events = append(events, Event{r.Value, headers, r.Timestamp, Version(r.Offset)})
		}
		return nil
	})
	if err != nil {
		return nil, None, fmt.Errorf("load from %s: %w", s.topic, err)
	}
	return events, Version(version), nil
}

// Append writes all of the events if the key is at the expected version, and returns its new version. Otherwise it
// returns a *ConflictError. After any error but ErrUnknownOutcome, nothing has been written.
//
// There must be at least one event, and together they must fit in the topic's max.message.bytes.
func (s *Store) Append(ctx context.Context, key string, expected Version, events ...Event) (Version, error) {
	records := make([]*kgo.Record, len(events))
	for i, e := range events {
		records[i] = &kgo.Record{Value: e.Value, Headers: e.Headers, Timestamp: e.Time}
	}
	version, err := s.client.Append(ctx, s.topic, []byte(key), int64(expected), records...)
	if conflict, is := errors.AsType[*keyed.Conflict](err); is {
		return None, &ConflictError{key, expected, Version(conflict.Version), conflict.Open}
	} else if err != nil {
		return None, fmt.Errorf("append to %s: %w", s.topic, err)
	}
	return Version(version), nil
}

// maxPause limits the random pause after a conflict.
const maxPause = 100 * time.Millisecond

// Update loads a key, appends the events that decide returns, and returns the key's new version. After a conflict it
// starts again, until ctx ends, so decide must have no side effects. If decide returns an error or no events, Update
// writes nothing. It returns that error as it is.
func (s *Store) Update(ctx context.Context, key string, decide func(history []Event) ([]Event, error)) (Version, error) {
	for pause := time.Millisecond; ; pause = min(2*pause, maxPause) {
		history, version, err := s.Load(ctx, key) // all of it, because an erasure may have been the rival
		if err != nil {
			return None, err
		}
		events, err := decide(history)
		if err != nil || len(events) == 0 {
			return version, err
		}
		if version, err = s.Append(ctx, key, version, events...); !errors.Is(err, ErrConflict) {
			return version, err
		}
		select {
		case <-ctx.Done():
			return None, fmt.Errorf("%w: %w", ctx.Err(), err)
		case <-time.After(rand.N(pause)):
		}
	}
}
