package eventstore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/keyed"
)

// Load returns a key's committed events, oldest first, and its version. Unless the store is Strict, these are the events that
// the topic still has.
func (s *Store) Load(ctx context.Context, key string) ([]Event, Version, error) {
	return s.LoadAfter(ctx, key, None)
}

// LoadAfter is like Load, but returns only the events after a version, such as that of a snapshot.
func (s *Store) LoadAfter(ctx context.Context, key string, after Version) ([]Event, Version, error) {
	var events []Event
	version, err := s.walk(ctx, key, after, func(e Event) bool {
		events = append(events, e)
		return true
	})
	if err != nil {
		return nil, None, err
	}
	return events, version, nil
}

// Events yields the events after a version, or all after None, and holds only one page of them in memory. An error ends the
// sequence. It always checks the history, like a Strict store.
func (s *Store) Events(ctx context.Context, key string, after Version) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		_, err := s.Strict().walk(ctx, key, after, func(e Event) bool { return yield(e, nil) })
		if err != nil && !errors.Is(err, errStopped) {
			yield(Event{Version: None}, err)
		}
	}
}

// Last returns a key's last event. If there is none, the result has a nil Value and the Version None.
func (s *Store) Last(ctx context.Context, key string) (Event, error) {
	last := Event{Version: None}
	_, err := s.client.Pages(ctx, keyed.Query{Topic: s.topic, Key: []byte(key), Last: true}, func(page keyed.Page) error {
		for _, r := range page.Records {
			last = eventOf(r)
		}
		return nil
	})
	if err != nil {
		return Event{Version: None}, fmt.Errorf("load from %s: %w", s.topic, err)
	}
	return last, nil
}

func eventOf(r *kgo.Record) Event {
	headers := slices.DeleteFunc(r.Headers, func(h kgo.RecordHeader) bool { return keyed.IsCondition(h.Key) })
	return Event{r.Value, headers, r.Timestamp, Version(r.Offset)}
}

var errStopped = errors.New("the caller has stopped")

// walk visits the events after a version, and returns the key's version.
func (s *Store) walk(ctx context.Context, key string, after Version, visit func(Event) bool) (Version, error) {
	w := witness{seen: int64(max(min(after, 1<<60), None))}
	q := keyed.Query{Topic: s.topic, Key: []byte(key), From: w.seen + 1}
	if s.strict && w.seen >= 0 {
		q.From, w.unconfirmed = w.seen, true
	}
	version, err := s.client.Pages(ctx, q, func(page keyed.Page) error {
		if s.strict {
			if err := w.check(&page); err != nil {
				return err
			}
		}
		for _, r := range page.Records {
			if !visit(eventOf(r)) {
				return errStopped
			}
		}
		return nil
	})
	if err != nil {
		return None, fmt.Errorf("load from %s: %w", s.topic, err)
	}
	return Version(version), nil
}

// witness checks that each page of a read continues what the reader has.
type witness struct {
	seen        int64 // the reader has all of the key's events up to this offset
	unconfirmed bool  // seen is the version of a snapshot, with whose event the next page must begin
}

// check also removes the snapshot's event from the page.
func (w *witness) check(page *keyed.Page) error {
	hasRecords := len(page.Records) > 0
	switch {
	case page.WholeFrom < 0:
		return fmt.Errorf("%w: upgrade the broker, which cannot tell whether it is whole", ErrIncomplete)
	case w.unconfirmed && hasRecords && page.Records[0].Offset == w.seen:
		if page.MayLack(w.seen - 1) {
			return incomplete(page)
		}
		page.Records = page.Records[1:]
	case w.unconfirmed && (w.seen >= page.WholeFrom || hasRecords && forgets(page.Records[0])):
		return fmt.Errorf("%w: the key has no event with the version %d", ErrStaleSnapshot, w.seen)
	case page.MayLack(w.seen), w.unconfirmed && page.Version == keyed.None:
		return incomplete(page)
	}
	w.seen, w.unconfirmed = page.Next-1, false
	return nil
}

func incomplete(page *keyed.Page) error {
	return fmt.Errorf("%w: retention, a trim, compaction or a loss has removed records before offset %d of partition %d",
		ErrIncomplete, page.WholeFrom, page.Partition)
}

// forgets reports whether a record shows that the key's history has begun anew.
func forgets(r *kgo.Record) bool {
	expected, conditional := keyed.Expected(r)
	return keyed.IsErasure(r) || conditional && expected == keyed.None
}
