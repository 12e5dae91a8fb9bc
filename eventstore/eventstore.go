// Package eventstore uses a topic with key.index.enable=true as an event store. Each key is an entity, such as an
// account. A writer loads its events, decides, and appends new ones on the condition that no other writer came first:
//
//	store := eventstore.New(client, "accounts").Strict()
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
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/backoff"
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

// Erased reports whether the event has neither a value nor headers. That is the tombstone of an erasure, and not an event of
// the program: forget all that is known of the key. It still is the key's version.
func (e Event) Erased() bool { return e.Value == nil && len(e.Headers) == 0 }

// A Store is one topic. It is safe for concurrent use. Share it between goroutines, whose appends then share requests.
type Store struct {
	client *keyed.Client
	topic  string
	strict bool
}

// New returns the store in a topic; see Create. The client must keep its default of acks=all; its other producer options
// do not apply. The store needs no closing, and works until the client is closed.
func New(client *kgo.Client, topic string) *Store {
	return &Store{client: keyed.New(client), topic: topic}
}

// Strict returns the same store, whose Load, LoadAfter and Update fail with ErrIncomplete or ErrStaleSnapshot rather than use
// a part of a history. Use it unless the topic is meant to drop old events.
func (s *Store) Strict() *Store { return &Store{s.client, s.topic, true} }

// Create creates the topic with a key index, unless it exists. It keeps its events for ever, unless configs, which may be nil,
// says otherwise. The number of partitions cannot change later; -1 is the cluster's default. If the topic exists, Create
// changes nothing, and returns ErrNoIndex if it has no index.
func (s *Store) Create(ctx context.Context, partitions int32, configs map[string]string) error {
	if err := s.client.Create(ctx, s.topic, partitions, configs); err != nil {
		return fmt.Errorf("create %s: %w", s.topic, err)
	}
	return nil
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
	return s.update(ctx, key, None, decide)
}

// UpdateAfter is like Update, but decide gets only the events after the version of a snapshot, and must not change that
// snapshot. It always checks the history, like a Strict store.
func (s *Store) UpdateAfter(ctx context.Context, key string, snapshot Version, decide func(later []Event) ([]Event, error)) (Version, error) {
	return s.Strict().update(ctx, key, snapshot, decide)
}

func (s *Store) update(ctx context.Context, key string, after Version, decide func([]Event) ([]Event, error)) (Version, error) {
	pauses := backoff.New(time.Millisecond, maxPause)
	for {
		history, version, err := s.LoadAfter(ctx, key, after) // from the same start, because an erasure may have been the rival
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
		if ended := pauses.Wait(ctx); ended != nil {
			return None, fmt.Errorf("%w: %w", ended, err)
		}
	}
}
