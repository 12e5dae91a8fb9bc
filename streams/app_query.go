package streams

import (
	"errors"
	"fmt"
	"time"
)

// ErrStoreUnavailable is returned by queries if no task on this instance has the store, or if the answer may be in a
// task that is restoring its state or that runs on another instance. Test for it with errors.Is.
var ErrStoreUnavailable = errors.New("streams: store is not available: its tasks are on other instances or are restoring their state")

// query calls the ask callback on each local task that has the store, until ask returns true. No records are processed
// in the meantime.
func (a *App) query(store string, ask func(t *streamTask) (enough bool)) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.askTasks(store, ask)
}

// queryWhole is like query, but fails if ask has not had enough and a local part of the store is missing. If none is,
// checkOthers says whether the answer needs the parts on other instances.
func (a *App) queryWhole(store string, checkOthers func() error, ask func(t *streamTask) (enough bool)) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	enough := false
	err := a.askTasks(store, func(t *streamTask) bool {
		enough = ask(t)
		return enough
	})
	if err != nil || enough {
		return err
	}
	if a.lacksPartOf(store) {
		return ErrStoreUnavailable
	}
	return checkOthers()
}

func (a *App) askTasks(store string, ask func(t *streamTask) (enough bool)) error {
	asked := false
	for _, t := range a.session.Load().tasks.sorted() {
		if _, ok := t.stores[store]; !ok {
			continue
		}
		asked = true
		enough, err := t.runQuery(ask)
		if err != nil {
			return fmt.Errorf("streams: query store %s: %w", store, err)
		}
		if enough || a.topology.stores[store].global { // every task has all rows of a global store
			return nil
		}
	}
	if !asked {
		return ErrStoreUnavailable
	}
	return nil
}

// isRestoring reports whether a local task is still restoring its part of a store. It returns false for a global store,
// because every other task reads all of it.
func (a *App) isRestoring(store string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lacksPartOf(store)
}

func (a *App) lacksPartOf(store string) bool {
	for id := range a.session.Load().starting {
		if !a.topology.stores[store].global && a.topology.hasStore(id, store) {
			return true
		}
	}
	return false
}

func (t *streamTask) runQuery(ask func(t *streamTask) bool) (enough bool, err error) {
	defer t.recoverError(&err)
	return ask(t), nil
}

// Query returns the value of a key (Java's interactive queries). It waits for the records that are being processed, or for
// a commit, but not for a backlog.
//
// If the key may be on another instance, the error wraps [ErrStoreUnavailable]. [KVStore.Locate] finds that instance, and
// [App.QueryHandler] forwards queries to it.
func (s KVStore[K, V]) Query(a *App, key K) (value V, ok bool, err error) {
	err = a.queryWhole(s.name, func() error { return a.confirmAbsence(s.name, key) }, func(t *streamTask) bool {
		value, ok = s.Open(t).Get(key)
		return ok
	})
	return value, ok, err
}

// QueryLocal calls visit for each row in this instance's tasks, until visit returns false. No records are processed in
// the meantime. [App.QueryHandler] lists the rows of all instances.
func (s KVStore[K, V]) QueryLocal(a *App, visit func(K, V) bool) error {
	return a.queryWhole(s.name, func() error { return nil }, func(t *streamTask) bool {
		for k, v := range s.Open(t).All() {
			if !visit(k, v) {
				return true
			}
		}
		return false
	})
}

// Query calls visit for each of a key's windows whose start time is in [from, to], until visit returns false. It has the
// errors of [KVStore.Query].
func (s WindowStore[K, V]) Query(a *App, key K, from, to time.Time, visit func(start time.Time, v V) bool) error {
	found := false
	err := a.queryWhole(s.name, func() error { return a.confirmAbsence(s.name, key) }, func(t *streamTask) bool {
		for start, v := range s.Open(t).Fetch(key, from, to) {
			found = true
			if !visit(start, v) {
				return true
			}
		}
		return false
	})
	if found && errors.Is(err, ErrStoreUnavailable) { // the key's own task has answered
		return nil
	}
	return err
}
