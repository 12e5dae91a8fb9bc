// Package lookups has the state of a continuous query's lookups: the records that wait for their rows, and the versions of a table for
// AS OF. It knows neither Kafka nor the streams library, and takes keys and rows as bytes.
package lookups

// A record and its row can come in either order, so a miss is parked until its key gets a row, or its time is over.
//
// A join with a blocklist parks nearly every record. With an entry for each, the changelog would get a write and a tombstone for each,
// and keep the tombstones for a day. So the records of one commit are logged together, in runs. A run takes a free slot, which bounds
// the keys of the changelog. Its header has a bit for each record that has left. To find the records of a key, an index has them again.
// That has no changelog, and is rebuilt at each start.
//
// One row can release more records than fit into a transaction. The row then waits in the log until Work has released the rest, and
// later records of its key are parked behind them.
//
//	log    'h' slot → the number of the first record, the count, the time of parking, the earliest event time, the bits
//	       'r' slot → the key and the data of each record
//	       'q' key  → the row
//	index  'i' key, the number of the run's first record → the position and the data of each record

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const headerSpace, runSpace, queueSpace, indexSpace, countSpace = 'h', 'r', 'q', 'i', 'n'

// ParkingConfig is what a Parking needs of its task.
type ParkingConfig struct {
	blocks.Limits
	Log, Index blocks.Store
	// Now returns the time of the cluster in milliseconds.
	Now func() int64
	// Release takes the data of a record that leaves, and its row. That is nil if the record's time is over.
	Release func(data, row []byte) error
}

// Parking keeps the misses of a lookup in one task. It is not safe for concurrent use.
type Parking struct {
	ParkingConfig

	runs     []*run // by their first records. The first one has records left.
	changed  map[*run]bool
	free     []uint32 // the slots below the next one that no run has
	nextSlot uint32
	queued   map[string][]byte // the rows whose records are being released

	// These have the records since the last Flush.
	open         []byte
	openByKey    map[string][]byte
	openCount    int64
	openEarliest int64

	total, waiting int64
	earliest       int64 // of the runs, or -1 if it has to be computed
}

type run struct {
	slot               uint32
	first, count, left int64
	parkedAt, earliest int64
	hasLeft            []byte // a bit for each record
}

func slotKey(space byte, slot uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{space}, slot)
}

func indexKey[T string | []byte](key T, first int64) []byte {
	return binary.BigEndian.AppendUint64(blocks.AppendText([]byte{indexSpace}, key), uint64(first))
}

func queueKey(key string) []byte { return append([]byte{queueSpace}, key...) }

// NewParking takes a log that has been restored, and an index with any content.
func NewParking(config ParkingConfig) (*Parking, error) {
	p := &Parking{ParkingConfig: config, changed: map[*run]bool{}, queued: map[string][]byte{}, openByKey: map[string][]byte{},
		openEarliest: blocks.Never, earliest: -1}
	total, _ := p.Log.Get([]byte{countSpace})
	p.total, _ = binary.Varint(total)
	for key, row := range p.Log.Range([]byte{queueSpace}, []byte{runSpace}) {
		p.queued[string(key[1:])] = row
	}
	for key, header := range p.Log.Range([]byte{headerSpace}, []byte{headerSpace + 1}) {
		in := blocks.Reader{Rest: header}
		r := &run{first: in.Number(), count: in.Number(), parkedAt: in.Number(), earliest: in.Number(), hasLeft: slices.Clone(in.Text())}
		if in.HasFailed || len(key) != len(slotKey(headerSpace, 0)) || int64(len(r.hasLeft)) != (r.count+7)/8 {
			return nil, value.ErrCorrupt
		}
		for r.slot = binary.BigEndian.Uint32(key[1:]); p.nextSlot < r.slot; p.nextSlot++ {
			p.free = append(p.free, p.nextSlot)
		}
		p.nextSlot++
		p.runs = append(p.runs, r)
	}
	slices.SortFunc(p.runs, func(a, b *run) int { return cmp.Compare(a.first, b.first) })
	return p, p.rebuildIndex()
}

func (p *Parking) rebuildIndex() error {
	blocks.DeleteAll(p.Index, []byte{indexSpace})
	for _, r := range p.runs {
		err := p.eachWaiting(r, func(position int64, key, data []byte) error {
			p.addToIndex(key, position, data)
			r.left++
			return nil
		})
		if err != nil {
			return err
		}
		p.waiting += r.left
		p.writeIndex(r)
	}
	return nil
}

func (p *Parking) eachWaiting(r *run, visit func(position int64, key, data []byte) error) error {
	records, _ := p.Log.Get(slotKey(runSpace, r.slot))
	in := blocks.Reader{Rest: records}
	for position := range r.count {
		key, data := in.Text(), in.Text()
		if in.HasFailed {
			return value.ErrCorrupt
		}
		if r.hasLeft[position/8]&(1<<(position%8)) != 0 {
			continue
		}
		if err := visit(position, key, data); err != nil {
			return err
		}
	}
	return nil
}

func (p *Parking) addToIndex(key []byte, position int64, data []byte) {
	p.openByKey[string(key)] = blocks.AppendText(binary.AppendVarint(p.openByKey[string(key)], position), data)
}

func (p *Parking) writeIndex(r *run) {
	for key, records := range p.openByKey {
		p.Index.Put(indexKey(key, r.first), records)
	}
	clear(p.openByKey)
}

// Waiting returns the number of parked records.
func (p *Parking) Waiting() int64 { return p.waiting }

// Queue returns how many records have been parked so far, and a number up to which all of them have left.
func (p *Parking) Queue() (done, queued int64) {
	if len(p.runs) > 0 {
		return p.runs[0].first, p.total + p.openCount
	}
	return p.total, p.total + p.openCount
}

// Oldest returns when the first record that still waits was parked, or blocks.Never. It ignores the records since the last Flush.
func (p *Parking) Oldest() int64 {
	if len(p.runs) == 0 {
		return blocks.Never
	}
	return p.runs[0].parkedAt
}

// Earliest returns an event time that no parked record is before, or blocks.Never if there are none.
func (p *Parking) Earliest() int64 {
	if p.earliest < 0 {
		p.earliest = blocks.Never
		for _, r := range p.runs {
			if r.left > 0 {
				p.earliest = min(p.earliest, r.earliest)
			}
		}
	}
	return min(p.earliest, p.openEarliest)
}

// IsReleasing reports whether a key has a row, but some of its records have yet to leave. Its next ones must be parked too.
func (p *Parking) IsReleasing(key []byte) bool {
	return len(p.queued) > 0 && p.queued[string(key)] != nil
}

// Releasing returns the number of such keys.
func (p *Parking) Releasing() int64 { return int64(len(p.queued)) }

// Park copies a record with its event time. Flush must follow before the commit.
func (p *Parking) Park(key []byte, ms int64, data []byte) {
	p.open = blocks.AppendText(blocks.AppendText(p.open, key), data)
	p.addToIndex(key, p.openCount, data)
	p.openCount++
	p.waiting++
	p.openEarliest = min(p.openEarliest, ms)
	if len(p.open) >= p.BlockBytes {
		p.closeRun()
	}
}

func (p *Parking) closeRun() {
	if p.openCount == 0 {
		return
	}
	r := &run{slot: p.takeSlot(), first: p.total, count: p.openCount, left: p.openCount, parkedAt: p.Now(), earliest: p.openEarliest}
	r.hasLeft = make([]byte, (r.count+7)/8)
	p.Log.Put(slotKey(runSpace, r.slot), p.open)
	p.writeIndex(r)
	p.runs, p.changed[r] = append(p.runs, r), true
	p.total += r.count
	p.earliest = min(p.earliest, r.earliest)
	p.open, p.openCount, p.openEarliest = p.open[:0], 0, blocks.Never
}

func (p *Parking) takeSlot() (slot uint32) {
	if last := len(p.free) - 1; last >= 0 {
		slot, p.free = p.free[last], p.free[:last]
		return slot
	}
	p.nextSlot++
	return p.nextSlot - 1
}

// Flush logs all changes.
func (p *Parking) Flush() {
	p.closeRun()
	if len(p.changed) == 0 {
		return
	}
	for r := range p.changed {
		if r.left == 0 {
			p.Log.Delete(slotKey(headerSpace, r.slot))
			p.Log.Delete(slotKey(runSpace, r.slot))
			p.free = append(p.free, r.slot)
			continue
		}
		var header []byte
		for _, n := range []int64{r.first, r.count, r.parkedAt, r.earliest} {
			header = binary.AppendVarint(header, n)
		}
		p.Log.Put(slotKey(headerSpace, r.slot), blocks.AppendText(header, r.hasLeft))
	}
	p.Log.Put([]byte{countSpace}, binary.AppendVarint(nil, p.total))
	clear(p.changed)
}

// SetRow releases the records of a key that has got a row. The row is nil for a deletion.
func (p *Parking) SetRow(key, row []byte) error {
	if row == nil {
		p.unqueue(string(key))
		return nil
	}
	if p.openByKey[string(key)] != nil {
		p.closeRun()
	}
	isDone, err := p.releaseSome(string(key), row)
	if isDone || err != nil {
		return err
	}
	p.queued[string(key)] = slices.Clone(row)
	p.Log.Put(queueKey(string(key)), row)
	return nil
}

func (p *Parking) unqueue(key string) {
	if p.queued[key] != nil {
		delete(p.queued, key)
		p.Log.Delete(queueKey(key))
	}
}

// releaseSome releases about a batch of a key's records. None of them may be in the open run.
func (p *Parking) releaseSome(key string, row []byte) (isDone bool, err error) {
	var names [][]byte
	released, isDone := 0, true
	for name, records := range p.Index.Range(indexKey(key, 0), indexKey(key, blocks.Never)) {
		if released >= p.Entries {
			isDone = false
			break
		}
		first := int64(binary.BigEndian.Uint64(name[len(name)-8:]))
		i, isKnown := slices.BinarySearchFunc(p.runs, first, func(r *run, first int64) int { return cmp.Compare(r.first, first) })
		if !isKnown {
			return false, value.ErrCorrupt
		}
		for r, in := p.runs[i], (blocks.Reader{Rest: records}); len(in.Rest) > 0; released++ {
			if err := p.release(r, in.Number(), in.Text(), row); err != nil {
				return false, err
			}
		}
		names = append(names, bytes.Clone(name))
	}
	for _, name := range names {
		p.Index.Delete(name)
	}
	if isDone {
		p.unqueue(key)
	}
	return isDone, nil
}

func (p *Parking) release(r *run, position int64, data, row []byte) error {
	r.hasLeft[position/8] |= 1 << (position % 8)
	r.left--
	p.waiting--
	p.changed[r] = true
	if r.left == 0 && r.earliest == p.earliest {
		p.earliest = -1
	}
	for len(p.runs) > 0 && p.runs[0].left == 0 {
		p.runs = p.runs[1:]
	}
	return p.Release(data, row)
}

// Work continues the large releases, and then ends the wait of the records that were parked up to a time, until it is told to stop.
func (p *Parking) Work(parkedUpTo int64, isOver func() bool) error {
	for len(p.queued) > 0 {
		p.closeRun()
		for _, key := range slices.Collect(maps.Keys(p.queued)) {
			if _, err := p.releaseSome(key, p.queued[key]); err != nil || isOver() {
				return err
			}
		}
	}
	for p.Oldest() <= parkedUpTo {
		r := p.runs[0]
		err := p.eachWaiting(r, func(position int64, key, data []byte) error {
			p.Index.Delete(indexKey(key, r.first))
			return p.release(r, position, data, nil)
		})
		if err != nil || isOver() {
			return err
		}
	}
	return nil
}
