package tier

import (
	"fmt"
	"io"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const (
	// tailBytes is the most that the index of an object can take.
	tailBytes = 256 << 10
	// sizeLimit is above the size of any object, including one whose last batch is as large as a request can be.
	sizeLimit = 1 << 32
)

// Describe completes an object that ParseName has returned, from its content. It leaves Uploaded to the caller. It blocks.
func Describe(h bucket.Home, p metadata.PartitionID, o metadata.Object) (metadata.Object, error) {
	name := Name(p, o)
	tail, size, err := readTail(h.Store, h.Path(name))
	if err != nil {
		return o, h.Explain(name, err)
	}
	index, ok := findIndex(h.Key, name, tail, size)
	if !ok {
		return o, h.Explain(name, fmt.Errorf("%w: it has no index", bucket.ErrDamaged))
	}
	o.Size, o.IndexSize = size, int64(len(index)+h.Key.Overhead())
	o.End, o.MaxTime = o.Base, record.NoTimestamp
	for c, ok := chunkAt(index, o.Base); ok; c, ok = chunkAt(index, c.End) {
		o.End, o.MaxTime = c.End, max(o.MaxTime, c.MaxTime)
	}
	first, err := BatchAt(h, p, o, o.Base)
	if first == nil {
		return o, err
	}
	last, err := BatchAt(h, p, o, o.End-1)
	if last == nil {
		return o, err
	}
	o.Epoch, o.LastEpoch = first.LeaderEpoch(), last.LeaderEpoch()
	return o, nil
}

// readTail returns the last bytes of an object, and its size. A store does not tell sizes, so it searches for the end.
func readTail(s bucket.Store, path string) (tail []byte, size int64, err error) {
	read := func(position, length int64) ([]byte, error) {
		r, err := s.Get(path, position, length)
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return io.ReadAll(r)
	}
	inside, outside := int64(0), int64(sizeLimit)
	for outside-inside > tailBytes {
		middle := (inside + outside) / 2
		switch probe, err := read(middle, 1); {
		case err != nil:
			return nil, 0, err
		case len(probe) > 0:
			inside = middle
		default:
			outside = middle
		}
	}
	from := max(inside-tailBytes, 0)
	tail, err = read(from, outside-from)
	return tail, from + int64(len(tail)), err
}

// findIndex tries each size that the index can have. Its seal opens only at the right position.
func findIndex(key *bucket.Key, name string, tail []byte, size int64) ([]byte, bool) {
	for n := key.Overhead(); n <= min(len(tail), tailBytes); n += chunkEntrySize {
		if index, err := key.Open(name, size-int64(n), slices.Clone(tail[len(tail)-n:])); err == nil {
			return index, true
		}
	}
	return nil, false
}

// BatchAt returns the first batch of an object that ends after an offset, or nil. It blocks.
func BatchAt(h bucket.Home, p metadata.PartitionID, o metadata.Object, offset int64) (found record.Batch, err error) {
	index, err := h.ReadAt(Name(p, o), o.Size-o.IndexSize, make([]byte, o.IndexSize))
	if err != nil {
		return nil, err
	}
	c, ok := chunkAt(index, offset)
	if !ok {
		return nil, nil
	}
	data, err := h.ReadAt(Name(p, o), c.Position, make([]byte, c.Size))
	if err != nil {
		return nil, err
	}
	err = record.Split(data[:c.Batches], func(b record.Batch) error {
		if found == nil && b.LastOffset() >= offset {
			found = b
		}
		return nil
	})
	return found, h.Explain(Name(p, o), err)
}
