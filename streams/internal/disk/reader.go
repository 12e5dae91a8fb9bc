package disk

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// Pebble's Get builds a stack of iterators for each key, and ignores the Bloom filters of the last level, which has most rows.
// So all point reads share one iterator, which uses the filters, and goes on from where it is if the keys ascend.
//
// An iterator shows the database as it was, and keeps those memtables and files alive. It is closed before each write, and by
// a timer, because a global store may not be written again for days. The timer is the only reason for the lock.

// readerLifetime is how long an iterator serves point reads if nothing is written.
const readerLifetime = time.Second

// pointReader reads single rows of a database.
type pointReader struct {
	mu     sync.Mutex
	rows   *pebble.Iterator // nil until the next read
	expiry *time.Timer
	opened int64 // the iterators so far, which tests limit
}

// get returns a copy of a key's value, or nil.
func (r *pointReader) get(db *pebble.DB, key []byte) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rows == nil {
		rows, err := db.NewIter(&pebble.IterOptions{UseL6Filters: true})
		if err != nil {
			return nil, err
		}
		r.rows, r.expiry = rows, time.AfterFunc(readerLifetime, r.release)
		r.opened++
	}
	if !r.rows.SeekPrefixGE(key) { // to the default comparer, the whole key is the prefix
		return nil, r.rows.Error()
	}
	value, err := r.rows.ValueAndErr()
	return append([]byte{}, value...), err
}

// release closes the iterator, if there is one.
func (r *pointReader) release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rows == nil {
		return
	}
	r.expiry.Stop()
	_ = r.rows.Close() // it repeats the error of the last read
	r.rows = nil
}
