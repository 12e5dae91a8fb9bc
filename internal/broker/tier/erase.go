package tier

import (
	"cmp"
	"errors"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Erase stores a copy of an object without some records, under the Version and ID of fresh, and returns its description. If
// the object has none of them, it returns false. It blocks, and downloads the object up to three times, because a store needs the size
// and the checksum first.
func Erase(h bucket.Home, p metadata.PartitionID, old, fresh metadata.Object, e *record.Eraser) (_ metadata.Object, changed bool, _ error) {
	index, err := h.ReadAt(Name(p, old), old.Size-old.IndexSize, make([]byte, old.IndexSize))
	if err != nil {
		return old, false, err
	}
	read := func(c chunk) ([]byte, error) {
		data, err := h.ReadAt(Name(p, old), c.Position, make([]byte, c.Size))
		if err != nil {
			return nil, err
		}
		batches, erased, err := e.EraseAll(data[:c.Batches])
		changed = changed || erased
		return append(batches, data[c.Batches:]...), h.Explain(Name(p, old), err)
	}
	var before []chunk
	u := &upload{sealer: bucket.Sealer{Key: h.Key, Name: Name(p, fresh)}, object: fresh}
	u.object.Size = 0
	for c, ok := chunkAt(index, -1); ok; c, ok = chunkAt(index, c.End) {
		data, err := read(c)
		if err != nil {
			return old, false, err
		}
		size := int64(len(data) + h.Key.Overhead())
		before, u.chunks = append(before, c), append(u.chunks, chunk{c.End, u.object.Size, size, c.Batches + size - c.Size, c.MaxTime})
		u.object.Size += size
	}
	if u.object.Size += old.IndexSize; !changed {
		return old, false, nil
	}
	u.load = func() ([]byte, error) {
		data, err := read(before[u.next])
		if err == nil && int64(len(data)+h.Key.Overhead()) != u.chunks[u.next].Size {
			err = errors.New("a chunk has changed its size")
		}
		return data, err
	}
	err = h.Store.Put(h.Path(u.sealer.Name), u.object.Size, u)
	return u.object, true, cmp.Or(u.failed, h.Explain(u.sealer.Name, err))
}
