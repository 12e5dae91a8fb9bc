package keys

import (
	"cmp"
	"errors"
	"path"
	"sync"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

var windows = sync.Pool{New: func() any { return new([2 * pageSize]byte) }}

// acquire returns readers without windows for some of the files. The caller holds mu, and calls release without it.
func (x *Index) acquire(all []reader, files []*file) ([]reader, error) {
	x.wasRead = true
	for _, f := range files {
		if f.handle == nil {
			fs, dir := x.Log.Place()
			handle, err := fs.Open(path.Join(dir, f.name()))
			if errors.Is(err, vfs.ErrNotExist) {
				x.truncate(f.from)
			}
			if err != nil {
				return all, err
			}
			f.handle = handle
		}
		f.handle.Retain()
		all = append(all, reader{file: f, open: f.handle, topic: x.Log.TopicID()})
	}
	return all, nil
}

func (x *Index) release(all []reader) (err error) {
	for _, r := range all {
		if r.open.Release(); r.damaged {
			x.Truncate(r.from)
			err = ErrDamaged
		}
	}
	return err
}

// Hint remembers a search for a key's last entry, so that the next one need not read the files again.
type Hint struct {
	seen  State
	entry Entry
	found bool
}

// Prepare searches for a key's last entry. After an error, the hint is empty.
func (x *Index) Prepare(key kafka.KeyHash) Hint {
	seen := x.State()
	entry, found, err := x.Last(key, seen.First, seen.Next, Hint{})
	if err != nil {
		return Hint{}
	}
	return Hint{seen, entry, found}
}

// Last returns a key's last entry at the offsets [from, to).
func (x *Index) Last(key kafka.KeyHash, from, to int64, hint Hint) (e Entry, found bool, err error) {
	if from >= to {
		return e, false, nil
	}
	x.mu.Lock()
	at, _ := x.around(key, to)
	readers := make([]reader, 0, 8)
	switch {
	case x.state.First > from || x.state.Next < to:
		err = ErrBehind
	case at > 0:
		e, found = x.table[at-1].Entry, true
	case hint.seen.cuts == x.state.cuts && hint.seen.Next >= x.filed && hint.seen.Next <= to:
		e, found = hint.entry, hint.found
	default:
		readers, err = x.acquire(readers, x.files)
	}
	x.mu.Unlock()
	window := windows.Get().(*[2 * pageSize]byte)
	defer windows.Put(window)
	for i := len(readers) - 1; i >= 0 && !found; i-- {
		if r := &readers[i]; r.from < to && r.to > from {
			r.window = window[:pageSize]
			if n := r.search(key, to); n > 0 {
				e = r.at(n - 1)
				found = e.Key == key
			}
		}
	}
	return e, found && e.Offset() >= from, cmp.Or(err, x.release(readers))
}

// List returns the first entries of a key at the offsets [from, to).
func (x *Index) List(key kafka.KeyHash, from, to int64, most int) (all []Entry, err error) {
	if from >= to {
		return nil, nil
	}
	var recent []Entry
	var readers []reader
	x.mu.Lock()
	for _, at := x.around(key, from); at > 0 && len(recent) < most && x.table[at-1].Offset() < to; at = x.table[at-1].next {
		recent = append(recent, x.table[at-1].Entry)
		x.visited++
	}
	if x.state.First > from || x.state.Next < to {
		err = ErrBehind
	} else if from < x.filed {
		readers, err = x.acquire(nil, x.files)
	}
	x.mu.Unlock()
	window := windows.Get().(*[2 * pageSize]byte)
	defer windows.Put(window)
	for i := range readers {
		if r := &readers[i]; r.from < to && r.to > from && len(all) < most {
			r.window = window[:]
			for n := r.search(key, from); n < r.count && len(all) < most && r.at(n).Key == key && r.at(n).Offset() < to; n++ {
				all = append(all, r.at(n))
			}
		}
	}
	all = append(all, recent...)
	return all[:min(len(all), most)], cmp.Or(err, x.release(readers))
}
