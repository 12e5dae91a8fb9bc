package streams

import (
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/streams/internal/placement"
	"github.com/gregorhq/gregor/streams/serde"
)

// A key that this instance lacks is absent only if its task is here. The task follows from the key's bytes, the number of
// tasks and the partitioner. For a repartition topic, the partitioner is the app's own. Otherwise, the app knows it only
// from the keys that it has seen: in the input (package placement), and in the rows of its own tasks.

// A KeyLocation says where the rows of a key are (Java's KeyQueryMetadata).
type KeyLocation struct {
	Task  TaskID // zero for a global store
	Local bool   // this instance runs the task, or is restoring it
	URL   string // Config.QueryURL of the task's instance; empty if that has none, or while the task moves
}

// Locate returns where the row of a key is, or would be (Java's queryMetadataForKey). It assumes that the store has the keys
// of its input, and that they are partitioned as by Java's producer, unless this instance has seen keys that show another
// common partitioner. It returns an error if the keys that it has seen fit none.
func (s KVStore[K, V]) Locate(a *App, key K) (KeyLocation, error) { return a.locateKey(s.name, key) }

// Locate is like [KVStore.Locate].
func (s WindowStore[K, V]) Locate(a *App, key K) (KeyLocation, error) {
	return a.locateKey(s.name, key)
}

// Locate is like [KVStore.Locate].
func (s SessionStore[K, V]) Locate(a *App, key K) (KeyLocation, error) {
	return a.locateKey(s.name, key)
}

func (a *App) locateKey(store string, key any) (KeyLocation, error) {
	if a.topology.stores[store] == nil {
		return KeyLocation{}, fmt.Errorf("streams: unknown store %q", store)
	}
	if a.topology.stores[store].global {
		return KeyLocation{Local: true, URL: a.config.QueryURL}, nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	tasks, _, err := a.tasksOfKey(store, key)
	if err != nil {
		return KeyLocation{}, err
	}
	return a.locationOf(tasks[0]), nil
}

func (a *App) locationOf(id taskID) KeyLocation {
	if a.session.Load().isLocal(id) {
		return KeyLocation{Task: TaskID(id), Local: true, URL: a.config.QueryURL}
	}
	if g := a.session.Load().group.Load(); g != nil {
		for url, tasks := range g.Tasks {
			if url != a.config.QueryURL && slices.Contains(tasks, id) {
				return KeyLocation{Task: TaskID(id), URL: url}
			}
		}
	}
	return KeyLocation{Task: TaskID(id)}
}

// tasksOfStore returns the tasks that have a part of a store, by partition.
func (a *App) tasksOfStore(store string) []taskID {
	d := a.layout.Load()
	if d == nil {
		return nil
	}
	return slices.DeleteFunc(d.tasks(), func(id taskID) bool { return !a.topology.hasStore(id, store) })
}

// hasPartElsewhere reports whether a part of a store belongs to another instance.
func (a *App) hasPartElsewhere(store string) bool {
	return !a.topology.stores[store].global && slices.ContainsFunc(a.tasksOfStore(store), func(id taskID) bool { return !a.session.Load().isLocal(id) })
}

// confirmAbsence returns an error unless a key that the local tasks lack can be in no other task.
func (a *App) confirmAbsence(store string, key any) error {
	if !a.hasPartElsewhere(store) {
		return nil
	}
	tasks, known, err := a.tasksOfKey(store, key)
	if err != nil {
		return err
	}
	if at := a.locationOf(tasks[0]); !at.Local {
		return fmt.Errorf("%w: the key belongs to task %s of another instance: find it with Locate, or use App.QueryHandler",
			ErrStoreUnavailable, at.Task)
	}
	if !known || slices.ContainsFunc(tasks, func(id taskID) bool { return !a.session.Load().isLocal(id) }) {
		return fmt.Errorf("%w: this instance has seen too few keys to rule out that another has this one: use App.QueryHandler",
			ErrStoreUnavailable)
	}
	return nil
}

// tasksOfKey returns a key's task under each partitioner that the store may have, the likeliest first. known is false if
// the store may also have another partitioner.
func (a *App) tasksOfKey(store string, key any) (possible []taskID, known bool, err error) {
	tasks := a.tasksOfStore(store)
	if len(tasks) == 0 {
		return nil, false, ErrStoreUnavailable
	} else if len(tasks) == 1 {
		return tasks, true, nil
	}
	writer := a.topology.writersOf(store)[0]
	sources := keySources(writer)
	encodeKey := sources[0].encodeKey
	encoded, err := encodeKey(key)
	if err != nil {
		return nil, false, fmt.Errorf("%w: cannot locate a key of store %s: %w", ErrStoreUnavailable, store, err)
	}
	fits, known := a.partitionersOfSources(sources, len(tasks))
	known = known && !writer.choosesKeys
	if !known || slices.ContainsFunc(sources, func(s *node) bool { return !s.internal }) {
		rows := a.patternOfRows(store, encodeKey, len(tasks))
		fits &= rows.Fits()
		known = known || rows.IsCertain() || rows.Keys() > 0 && !writer.choosesKeys
	}
	for _, n := range fits.PartitionsOf(encoded, int32(len(tasks))) {
		possible = append(possible, tasks[n])
	}
	if len(possible) == 0 {
		return nil, false, fmt.Errorf("%w: the keys of store %s fit no known partitioner: use App.QueryHandler, which asks all instances",
			ErrStoreUnavailable, store)
	}
	return possible, known, nil
}

// partitionersOfSources returns the partitioners that explain the input so far. known is false if that says nothing about
// the keys that the app encodes.
func (a *App) partitionersOfSources(sources []*node, tasks int) (fits placement.Partitioners, known bool) {
	fits = placement.Any
	d := a.layout.Load()
	for _, s := range sources {
		for _, topic := range d.topicsOf(s, a.config) {
			ofTopic, seen := a.placements.Evidence(topic)
			if s.internal {
				ofTopic = placement.Own
			}
			if int(d.partitions[topic]) != tasks {
				return 0, false
			}
			fits &= ofTopic
			known = known || s.internal || seen && !s.remoteKeys // the producer may write a key with another schema
		}
	}
	return fits, known
}

// patternOfRows looks at the first keys of a key-value store in the local tasks.
func (a *App) patternOfRows(store string, encodeKey func(any) ([]byte, error), tasks int) placement.Pattern {
	pattern := placement.NewPattern(int32(tasks))
	for _, t := range a.session.Load().tasks.sorted() {
		if pattern.Keys() == placement.Certainty {
			break
		}
		for _, key := range t.sampleKeys(store, encodeKey) {
			pattern.Add(key, t.id.Partition)
		}
	}
	return pattern
}

// sampleKeys returns the first keys of a key-value store, as its input encodes them.
func (t *streamTask) sampleKeys(store string, encodeKey func(any) ([]byte, error)) (keys [][]byte) {
	rows, ok := t.stores[store].(interface{ firstKeys(n int) []any })
	if !ok {
		return nil
	}
	_, _ = t.runQuery(func(*streamTask) bool { // rows that cannot be read are no evidence
		for _, key := range rows.firstKeys(placement.Certainty) {
			if encoded, err := encodeKey(key); err == nil && len(encoded) > 0 {
				keys = append(keys, encoded)
			}
		}
		return true
	})
	return keys
}

// firstKeys returns up to n keys. A versioned store cannot list any.
func (s *typedKV[K, V]) firstKeys(n int) (keys []any) {
	if s.rows == nil {
		return nil
	}
	for k := range s.rows.Range(nil, nil, false) {
		if keys = append(keys, decode(s.keys, nulls[K]{}, k).v); len(keys) == n {
			break
		}
	}
	return keys
}

// setKeySerde tells a source how its topics encode keys.
func setKeySerde[K any](source *node, keys serde.Serde[K]) {
	_, source.remoteKeys = keys.(serde.Remote[K])
	source.plainKeys = slices.Contains([]string{"string", "bytes", "int16", "int32", "int64"}, serde.FormatOf(keys).Name)
	source.encodeKey = func(key any) ([]byte, error) {
		if w, ok := key.(interface{ innerKey() any }); ok {
			if _, wanted := key.(K); !wanted {
				key = w.innerKey()
			}
		}
		typed, ok := key.(K)
		if !ok {
			return nil, fmt.Errorf("its type is %T, but the input's keys have the type %T", key, typed)
		}
		return keys.Encode(nil, typed)
	}
}

// innerKey returns the key that decides the task.
func (w Windowed[K]) innerKey() any { return w.Key }
