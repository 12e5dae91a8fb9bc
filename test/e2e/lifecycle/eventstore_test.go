//go:build integration

package lifecycle

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/eventstore"
)

// entity is a program's snapshot of a key.
type entity struct {
	values  []string
	version eventstore.Version
}

// eventStore tests a program that loads keys, from their beginning and from snapshots. To stop it is to drop its client.
func eventStore(c *cell) {
	c.configs["key.index.enable"] = "true"
	c.create()
	open := func() *eventstore.Store {
		client := c.Client()
		c.Cleanup(client.Close)
		return eventstore.New(client, c.topic)
	}
	store, snapshots := open(), map[string]entity{}
	load := func(key string, e entity) (entity, error) {
		for event, err := range store.Events(c.Context(), key, e.version) {
			if err != nil {
				return e, err
			}
			if e.values, e.version = append(slices.Clip(e.values), string(event.Value)), event.Version; event.Erased() {
				e.values = nil
			}
		}
		return e, nil
	}
	c.write(before)
	for _, r := range c.records {
		e, err := load(r.key, entity{version: eventstore.None})
		c.Check(err)
		snapshots[r.key] = e
	}
	c.happen()
	if c.mode == stopped {
		store = open()
	}
	c.expect(func() error {
		for _, r := range c.records {
			got, err := load(r.key, entity{version: eventstore.None})
			if err := c.judgeHistory(r.key, got.values, err, false); err != nil {
				return err
			}
			if snapshot, has := snapshots[r.key]; has {
				got, err = load(r.key, snapshot)
				if err := c.judgeHistory(r.key, got.values, err, true); err != nil {
					return fmt.Errorf("from a snapshot: %w", err)
				}
			}
		}
		return nil
	})
	_, err := store.Append(c.Context(), "new", eventstore.None, eventstore.Event{Value: []byte("opened")})
	c.Check(err)
	if got, err := load("new", entity{version: eventstore.None}); err != nil || len(got.values) != 1 {
		c.Errorf("a key from after the event has %v: %v", got.values, err)
	}
}

// judgeHistory accepts the whole history of a key, or an error for which the model has a cause.
func (c *cell) judgeHistory(key string, got []string, err error, fromSnapshot bool) error {
	var want []string
	removed, void := false, false
	for _, r := range c.records {
		removed = removed || r.fate == deleted || r.fate == superseded
		switch {
		case r.key != key:
		case r.fate == dropped || r.fate == erased:
			void = true
		default:
			want = append(want, r.value)
		}
	}
	switch {
	case errors.Is(err, eventstore.ErrIncomplete) && removed, errors.Is(err, eventstore.ErrStaleSnapshot) && fromSnapshot && void:
		return nil
	case err != nil || !slices.Equal(got, want):
		return fmt.Errorf("%s: got %v and %v, want %v", key, got, err, want)
	}
	return nil
}
