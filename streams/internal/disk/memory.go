package disk

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// memory is what a database has of its Budget.
type memory struct {
	cache         *pebble.Cache
	shares        bool // see ShareWriteBuffer
	counted       int  // the uncommitted bytes that pool.dirty includes
	memTableBytes int64
	written       int64        // since it was opened; Pebble's memtables start small, and grow with that
	iterators     atomic.Int32 // that are open
}

// countingStep keeps the tasks from contending for pool.dirty with each row.
const countingStep = 4 << 10

// ShareWriteBuffer implements store.Database.
func (d *database) ShareWriteBuffer() { d.shares = true }

// WantsCommit implements store.Database.
func (d *database) WantsCommit() bool {
	return d.early || d.budget.exceeds(d.budget.maxDirtyBytes())
}

// addDirty adds to the count of uncommitted bytes. It writes the rows early if no commit comes in time, as when one record
// changes very many.
func (d *database) addDirty(bytes int) {
	if d.dirty += bytes; d.shares && d.dirty-d.counted >= countingStep {
		d.budget.hold(int64(d.dirty - d.counted))
		d.counted = d.dirty
	}
	mayBorrow := d.shares && !d.budget.exceeds(2*d.budget.maxDirtyBytes())
	if !mayBorrow && d.dirty > d.budget.dirtyShare() {
		check(d.write(false))
	}
}

// forgetDirty is called when the uncommitted rows are in a batch.
func (d *database) forgetDirty() {
	d.budget.hold(-int64(d.counted))
	d.dirty, d.counted = 0, 0
}

func (d *database) noteWrite(b *pebble.Batch) {
	d.written += int64(b.Len())
	d.budget.noteWrite(d, int64(b.Len()))
}

// fitMemTable opens the database again if its memtable is far from its share. Pebble has no other way to change the size.
func (d *database) fitMemTable() error {
	if d.dir == "" || d.iterators.Load() > 0 {
		return nil
	}
	share := d.budget.memTableBytes(d.budget.shareOf(d))
	isTooSmall := d.written > d.memTableBytes && share > 3*d.memTableBytes
	isTooLarge := min(d.written, d.memTableBytes) > 2*share
	if !isTooSmall && !isTooLarge {
		return nil
	}
	err := d.flushAndClose()
	d.db = nil
	if err != nil {
		return err
	}
	return d.open(share)
}
