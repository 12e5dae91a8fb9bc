package store

import (
	"math"
	"slices"
	"sort"
)

// Version is a value of a key and the time from which it is valid. A nil value is a deletion.
type Version struct {
	Time  int64
	Value []byte
}

// Versioned keeps the history of each key (KIP-889).
type Versioned interface {
	// Put sets a key's value as of the given time. kept is false if that time is before the start of the history. The
	// history starts at the highest timestamp seen so far, minus the history length. latest is true if the key has no
	// later version.
	Put(key, value []byte, time int64) (kept, latest bool)
	// Restore is like Put for a record of the changelog. A store with a horizon keeps it however old it is: the horizon may have
	// been lower when the version was written, and it may still be the one that is valid.
	Restore(key, value []byte, time int64)
	// Get returns the latest version of a key. It returns false if the key does not exist or was deleted.
	Get(key []byte) (Version, bool)
	// GetAsOf returns the version that was valid at the given time. If that time is before the start of the history,
	// GetAsOf returns the version only if it is still the key's latest version.
	GetAsOf(key []byte, time int64) (Version, bool)
	// Oldest returns the start of the history.
	Oldest() int64
}

// NewVersioned returns an in-memory store. history is how long it keeps old versions, in milliseconds.
func NewVersioned(history int64, h *Horizon) Versioned {
	return &versioned{history: history, horizon: h, observed: -1, keys: map[string][]Version{}}
}

// versioned contains the versions of each key, ordered by time. Versions that were valid only before the start of the
// history are deleted.
type versioned struct {
	history  int64
	horizon  *Horizon
	observed int64
	keys     map[string][]Version
}

func (v *versioned) Oldest() int64 {
	if v.observed < 0 {
		return math.MinInt64
	}
	return v.observed - v.history
}

func (v *versioned) Put(key, value []byte, time int64) (kept, latest bool) {
	if time < v.Oldest() {
		return false, false
	}
	return true, v.add(key, value, time)
}

func (v *versioned) Restore(key, value []byte, time int64) {
	if v.horizon != nil || time >= v.Oldest() {
		v.add(key, value, time)
	}
}

// add keeps a key's last version even if that is a deletion, because a restore can still bring an earlier one.
func (v *versioned) add(key, value []byte, time int64) (latest bool) {
	v.observed = max(v.observed, v.horizon.Limit(time))
	versions := v.keys[string(key)]
	i := sort.Search(len(versions), func(i int) bool { return versions[i].Time >= time })
	if i < len(versions) && versions[i].Time == time {
		versions[i].Value = value
	} else {
		versions = slices.Insert(versions, i, Version{time, value})
	}
	latest = i == len(versions)-1
	for len(versions) > 1 && versions[1].Time <= v.Oldest() {
		versions = versions[1:]
	}
	v.keys[string(key)] = versions
	return latest
}

func (v *versioned) Get(key []byte) (Version, bool) {
	versions := v.keys[string(key)]
	if len(versions) == 0 {
		return Version{}, false
	}
	last := versions[len(versions)-1]
	return last, last.Value != nil
}

func (v *versioned) GetAsOf(key []byte, time int64) (Version, bool) {
	versions := v.keys[string(key)]
	i := sort.Search(len(versions), func(i int) bool { return versions[i].Time > time }) - 1
	if i < 0 || versions[i].Value == nil {
		return Version{}, false
	}
	if time < v.Oldest() && i != len(versions)-1 {
		return Version{}, false
	}
	return versions[i], true
}
