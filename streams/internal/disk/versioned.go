package disk

import (
	"bytes"
	"math"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// Versioned implements store.Database.
func (d *database) Versioned(name string, history int64, h *store.Horizon) store.Versioned {
	return &versioned{history: history, horizon: h, observed: d.Number(name, "observed", -1), rows: d.table(name)}
}

// versioned implements store.Versioned. Rows are ordered by key and time. The first byte of a value is 0 for a
// tombstone and 1 otherwise.
type versioned struct {
	history  int64
	horizon  *store.Horizon
	observed *int64
	rows     *table
}

func (v *versioned) Oldest() int64 {
	if *v.observed < 0 {
		return math.MinInt64
	}
	return *v.observed - v.history
}

func versionKey(key []byte, time int64) []byte {
	return appendOrdered(append(make([]byte, 0, len(key)+8), key...), time)
}

// earliestVersion is two million years ago. From then on, the encoding of a time begins with a byte above those of ASCII text.
// So the versions of "k1" come after all those of "k10" and "k100", and a walk does not pass them.
const earliestVersion = -1 << 56

// walk visits the versions of a key with from <= time <= to.
func (v *versioned) walk(key []byte, from, to int64, backwards bool, visit func(store.Version) bool) {
	if to < earliestVersion {
		return
	}
	v.rows.scan(versionKey(key, max(from, earliestVersion)), versionKey(key, to), backwards, func(k, value []byte) bool {
		if len(k) != len(key)+8 || !bytes.HasPrefix(k, key) {
			return true // a longer key that starts with this one
		}
		found := store.Version{Time: parseOrdered(k[len(key):])}
		if value[0] == 1 {
			found.Value = append([]byte{}, value[1:]...)
		}
		return visit(found)
	})
}

func (v *versioned) Put(key, value []byte, time int64) (kept, latest bool) {
	if time < max(v.Oldest(), earliestVersion) {
		return false, false
	}
	return true, v.add(key, value, time)
}

func (v *versioned) Restore(key, value []byte, time int64) {
	if time >= earliestVersion && (v.horizon != nil || time >= v.Oldest()) {
		v.add(key, value, time)
	}
}

func (v *versioned) add(key, value []byte, time int64) (latest bool) {
	*v.observed = max(*v.observed, v.horizon.Limit(time))
	row := []byte{0}
	if value != nil {
		row = append([]byte{1}, value...)
	}
	v.rows.Put(versionKey(key, time), row)
	latest = true
	if time < math.MaxInt64 {
		v.walk(key, time+1, math.MaxInt64, false, func(store.Version) bool {
			latest = false
			return false
		})
	}
	v.trim(key)
	return latest
}

// trim deletes the versions of a key that were superseded at or before the start of the history, which is the period
// for which the store retains old versions. A tombstone stays, because a restore can still bring an earlier version.
func (v *versioned) trim(key []byte) {
	// Collect the versions that were written at or before the start of the history, or just the oldest version if none
	// was written that early. The last one collected is kept, because it is still valid within the history.
	var before []store.Version
	v.walk(key, math.MinInt64, math.MaxInt64, false, func(version store.Version) bool {
		if len(before) > 0 && version.Time > v.Oldest() {
			return false
		}
		before = append(before, version)
		return true
	})
	for _, version := range before[:len(before)-1] {
		v.rows.Put(versionKey(key, version.Time), nil)
	}
}

func (v *versioned) Get(key []byte) (latest store.Version, ok bool) {
	v.walk(key, math.MinInt64, math.MaxInt64, true, func(version store.Version) bool {
		latest = version
		return false
	})
	return latest, latest.Value != nil
}

func (v *versioned) GetAsOf(key []byte, time int64) (store.Version, bool) {
	var found store.Version
	v.walk(key, math.MinInt64, time, true, func(version store.Version) bool {
		found = version
		return false
	})
	if found.Value == nil {
		return store.Version{}, false
	}
	if time < v.Oldest() {
		if latest, _ := v.Get(key); latest.Time != found.Time {
			return store.Version{}, false
		}
	}
	return found, true
}
