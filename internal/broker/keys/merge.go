package keys

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"path"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// mergeFactor is how many files of a similar size become one.
const mergeFactor = 4

// Flush moves the table's entries before an offset to a file. They must be committed and durable. Calls must not overlap.
func (x *Index) Flush(to int64) error {
	x.mu.Lock()
	seen, f := x.state, &file{from: x.filed, to: min(to, x.state.Next)}
	rows := x.table[:x.rowsBefore(f.to)]
	x.mu.Unlock()
	if len(rows) == 0 {
		return nil
	}
	entries := make([]Entry, len(rows))
	for i := range rows {
		entries[i] = rows[i].Entry // only the links change without mu
	}
	slices.SortFunc(entries, compare)
	f.epoch, f.slots = x.Log.EpochAt(f.to-1), len(entries)/slotEntries+1
	return x.create(f, "flush", slices.Values(entries), func() bool {
		if x.state.cuts != seen.cuts {
			return false
		}
		x.files, x.filed = append(slices.Clip(x.files), f), f.to
		x.setTable(x.table[len(rows):])
		return true
	})
}

// create writes a file. It keeps it if install, which runs with mu held, returns true.
func (x *Index) create(f *file, purpose string, entries iter.Seq[Entry], install func() bool) error {
	fs, dir := x.Log.Place()
	name := path.Join(dir, "keys-"+purpose+".tmp")
	out, err := fs.Create(name)
	if err == nil {
		err = cmp.Or(f.write(out, x.Log.TopicID(), entries), out.Release())
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if err == nil && !x.closed && !x.Log.Offline() && install() {
		if err = fs.Rename(name, path.Join(dir, f.name())); err == nil {
			return nil
		}
		x.truncate(f.from)
	}
	_ = fs.Remove(name) // otherwise, the next attempt does
	return err
}

// due returns the files to merge: the newest ones, as far back as the rest outweighs the first.
func (x *Index) due(start int64) (due []*file) {
	later := 0
	for i, f := range slices.Backward(x.files) {
		if n := len(x.files) - i; n >= mergeFactor && later >= 2*f.count || n >= 2*mergeFactor && later >= f.count {
			due = x.files[i:]
		}
		later += f.count
	}
	if due == nil && len(x.files) > 0 && start > (x.files[0].from+x.files[0].to)/2 {
		return x.files[:min(2, len(x.files))] // most of its records are gone
	}
	return due
}

// Merge merges files if that is due. It drops the entries before the log's start, and those that compaction has replaced
// before cleaned. Calls must not overlap.
func (x *Index) Merge(start, cleaned int64) error {
	x.mu.Lock()
	old := x.due(start)
	if len(old) == 0 || len(old) == 1 && old[0].count == 0 {
		x.mu.Unlock()
		return nil
	}
	last := old[len(old)-1]
	f := &file{from: old[0].from, to: last.to, epoch: last.epoch, slots: 1}
	if old[0] == x.files[0] {
		f.from = min(max(f.from, start), f.to-1)
	}
	if x.mu.Unlock(); len(old) == 1 && f.from == old[0].from {
		return nil
	}
	return x.rewrite(old, f, "merge", cleaned, func(e Entry) bool { return e.Offset() >= f.from })
}

// rewrite replaces some files with one, unless others have taken their place.
func (x *Index) rewrite(old []*file, f *file, purpose string, cleaned int64, keep func(Entry) bool) (err error) {
	place := func() int {
		if at := slices.Index(x.files, old[0]); at >= 0 && slices.Equal(x.files[at:min(at+len(old), len(x.files))], old) {
			return at
		}
		return -1
	}
	var readers []reader
	if x.mu.Lock(); place() >= 0 {
		readers, err = x.acquire(nil, old)
	}
	x.mu.Unlock()
	for i := range readers {
		f.slots, readers[i].window = f.slots+readers[i].count/slotEntries, make([]byte, min(readers[i].count/pageEntries+1, 64)*pageSize)
	}
	if err == nil && readers != nil {
		err = x.create(f, purpose, merged(readers, cleaned, keep), func() bool {
			at := place()
			if at < 0 || slices.ContainsFunc(readers, func(r reader) bool { return r.damaged }) {
				return false
			}
			x.files = slices.Concat(x.files[:at], []*file{f}, x.files[at+len(old):])
			x.state.First = x.files[0].from
			x.remove(old...)
			return true
		})
	}
	return cmp.Or(err, x.release(readers))
}

// Forget drops the entries of some keys, each before its offset. The caller syncs the log's directory. Calls must not overlap.
func (x *Index) Forget(before map[kafka.KeyHash]int64) error {
	keep := func(e Entry) bool { return e.Offset() >= before[e.Key] }
	x.mu.Lock()
	x.state.cuts++
	x.setTable(slices.DeleteFunc(slices.Clone(x.table), func(r row) bool { return !keep(r.Entry) }))
	x.mu.Unlock()
	for left := Sorted(before); len(left) > 0 && !x.Log.Offline(); {
		x.mu.Lock()
		files, from, to := x.files, x.state.First, min(x.filed, x.state.Next, before[left[0]])
		x.mu.Unlock()
		e, found, err := x.Last(left[0], from, to, Hint{})
		if found && err == nil {
			old := files[slices.IndexFunc(files, func(f *file) bool { return f.to > e.Offset() })]
			err = x.rewrite([]*file{old}, &file{from: old.from, to: old.to, epoch: old.epoch, slots: 1}, "forget", 0, keep)
		} else {
			left = left[1:]
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Sorted returns the keys of a map in order.
func Sorted[V any](m map[kafka.KeyHash]V) []kafka.KeyHash {
	return slices.SortedFunc(maps.Keys(m), func(a, b kafka.KeyHash) int { return bytes.Compare(a[:], b[:]) })
}

func merged(readers []reader, cleaned int64, keep func(Entry) bool) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		positions, heads := make([]int, len(readers)), make([]Entry, len(readers))
		for i := range readers {
			if readers[i].count > 0 {
				heads[i] = readers[i].at(0)
			}
		}
		var held Entry
		for holds := false; ; {
			least := -1
			for i := range readers {
				if positions[i] < readers[i].count && (least < 0 || compare(heads[i], heads[least]) < 0) {
					least = i
				}
			}
			next := heads[max(least, 0)]
			replaced := least >= 0 && next.Key == held.Key && next.Offset() < cleaned && !next.Transactional()
			if holds && !replaced && !yield(held) || least < 0 || readers[least].damaged {
				return
			}
			held, holds = next, keep(next)
			if positions[least]++; positions[least] < readers[least].count {
				heads[least] = readers[least].at(positions[least])
			}
		}
	}
}
