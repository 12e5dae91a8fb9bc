package tier

import (
	"cmp"
	"iter"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Erasure is what an eraser does to an object.
type Erasure struct {
	Old     Stored
	Changes bool // the object has records to erase

	eraser *record.Eraser
	before []Chunk // without their content
	after  []chunk
	size   int64 // of the new chunks
}

// PlanErasures reads some objects, and returns an Erasure for each of them up to the first error. It blocks.
func PlanErasures(h bucket.Home, objects []Stored, eraser *record.Eraser) (all []Erasure, _ error) {
	e := Erasure{eraser: eraser}
	for c := range (BulkReader{Home: h}).Read(objects...) {
		data, erased, err := e.apply(h, c)
		if err != nil {
			return all, err
		}
		e.Old, e.Changes = c.Object, e.Changes || erased
		size := int64(len(data) + h.Key.Overhead())
		e.before = append(e.before, Chunk{Object: c.Object, entry: c.entry})
		e.after = append(e.after, chunk{c.entry.End, e.size, size, int64(len(data) - len(c.aborted)), c.entry.MaxTime})
		e.size += size
		if c.Last {
			all = append(all, e)
			e = Erasure{eraser: eraser}
		}
	}
	return all, nil
}

// apply returns the new content of a chunk.
func (e Erasure) apply(h bucket.Home, c Chunk) (data []byte, erased bool, err error) {
	if c.Err != nil {
		return nil, false, c.Err
	}
	batches, erased, err := e.eraser.EraseAll(c.Batches)
	return append(batches, c.aborted...), erased, h.Explain(c.Object.Name(), err)
}

// Store stores the changed copy under the Version and ID of fresh, and returns its description. It blocks, and may download the
// object twice, because a store needs the checksum first.
func (e Erasure) Store(h bucket.Home, fresh metadata.Object) (metadata.Object, error) {
	name := Name(e.Old.Partition, fresh)
	fresh.Size = e.size + e.Old.IndexSize
	u := &upload{sealer: bucket.Sealer{Key: h.Key, Name: name}, object: fresh, chunks: e.after}
	var next func() (Chunk, bool)
	stop := func() {}
	defer func() { stop() }()
	u.load = func() ([]byte, error) {
		if u.next == 0 { // the body starts, or starts again
			stop()
			next, stop = iter.Pull(BulkReader{Home: h}.fill(slices.Values(e.before)))
		}
		c, _ := next() // there is one for each new chunk
		data, _, err := e.apply(h, c)
		if err == nil && int64(len(data)+h.Key.Overhead()) != e.after[u.next].Size {
			err = h.Explain(e.Old.Name(), bucket.ErrChanged)
		}
		return data, err
	}
	err := h.Store.Put(h.Path(name), fresh.Size, u)
	return fresh, cmp.Or(u.failed, h.Explain(name, err))
}
