package streams

import (
	"bytes"
	"fmt"
	"reflect"
	"time"

	"github.com/gregorhq/gregor/streams/serde"
)

// storeOptions are the options that all kinds of stores share.
type storeOptions struct {
	name      string
	unlogged  bool
	retention time.Duration
	history   time.Duration
	versioned bool
	maxRows   int // maximum number of rows; 0 means no limit
	backend   StoreBackend
	cached    bool
	headers   bool
	supplier  func(task TaskID, name string) (BytesStore, error) // opens a store that the application supplies
}

// backendOr returns the backend of the store, or the topology's default backend.
func (k storeOptions) backendOr(b *Builder) StoreBackend {
	if k.backend != nil {
		return k.backend
	}
	return b.backend
}

// define adds a store by calling the add function, unless the topology already has a store with this name. It records
// an error if the existing store is of another kind or has different key or value types. It returns the name.
func define(b *Builder, name string, kind reflect.Type, add func()) string {
	switch n := b.stores[name]; {
	case name == "":
		b.fail("a store that is connected to a processor needs a name")
	case n == nil:
		add()
	case n.stateType != kind:
		b.fail("store %s already exists with different types at %s", name, n.position)
	}
	return name
}

// sameKey reports whether the encoded keys are equal, which is how Kafka compares keys.
func sameKey[K any](s serde.Serde[K], a, b opt[K]) bool {
	if !a.ok || !b.ok {
		return a.ok == b.ok
	}
	return bytes.Equal(encoded(s, a.v), encoded(s, b.v))
}

// stateOf returns one of the task's stores. The builder has already checked the store's types.
func stateOf[S any](t *streamTask, name string) S {
	s, ok := t.open(name).(S)
	if !ok {
		must(fmt.Errorf("store %s has type %T, not %T", name, t.open(name), s))
	}
	return s
}

// openAs returns the store with the given name, and its task. The Open methods of [KVStore] and similar types call it
// when a processor or a test opens a store.
func openAs[S any](c StoreContext, name string) (S, *streamTask) {
	s, t, err := c.state(name)
	must(err)
	state, ok := s.(S)
	if !ok {
		must(fmt.Errorf("streams: store %s has type %T, not %T", name, s, state))
	}
	return state, t
}

// state implements StoreContext, so that queries and tests can open any store of a task.
func (t *streamTask) state(name string) (any, *streamTask, error) {
	if t.topology.stores[name] == nil {
		return nil, nil, fmt.Errorf("streams: the topology has no store %q", name)
	}
	s, ok := t.stores[name]
	if !ok {
		return nil, nil, fmt.Errorf("streams: task %s does not have store %q", t.id, name)
	}
	return s, t, nil
}
