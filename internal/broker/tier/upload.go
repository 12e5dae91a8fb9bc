package tier

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// MaxObjectBytes limits an object, so that it needs only one request, and a failed upload wastes little.
const MaxObjectBytes = 256 << 20

// ErrLog marks the errors of an upload for which the bucket is not to blame.
var ErrLog = errors.New("cannot read the log")

// Upload stores a log's batches from o.Base to o.End, which must be stable, and returns the complete description of the
// object. That may end earlier. Upload blocks, and holds one chunk in memory at a time.
func Upload(h bucket.Home, log *storage.Log, o metadata.Object) (metadata.Object, error) {
	u := &upload{sealer: bucket.Sealer{Key: h.Key}, log: log, object: o}
	u.failed = u.plan(MaxObjectBytes)
	return u.send(h)
}

// Rebuild uploads the offsets of a lost object again. If the result has the same sizes, it takes the lost object's name, and
// otherwise the Version and the ID of fresh. It blocks.
func Rebuild(h bucket.Home, log *storage.Log, lost, fresh metadata.Object) (metadata.Object, error) {
	u := &upload{sealer: bucket.Sealer{Key: h.Key}, log: log, object: fresh}
	u.failed = u.plan(sizeLimit)
	if o := &u.object; o.Base == lost.Base && o.Size == lost.Size && o.IndexSize == lost.IndexSize {
		o.Version, o.ID = lost.Version, lost.ID
	}
	return u.send(h)
}

func (u *upload) send(h bucket.Home) (_ metadata.Object, err error) {
	name := Name(metadata.PartitionID{Topic: u.log.TopicID(), Partition: u.log.Partition().Partition}, u.object)
	u.sealer.Name, u.load = name, u.readChunk
	if u.failed == nil {
		err = h.Store.Put(h.Path(name), u.object.Size, u)
	}
	if u.failed != nil {
		return u.object, fmt.Errorf("%w: %w", ErrLog, u.failed)
	}
	return u.object, h.Explain(name, err)
}

// upload is the body of an object.
type upload struct {
	sealer  bucket.Sealer
	log     *storage.Log
	object  metadata.Object
	chunks  []chunk
	aborted [][]storage.AbortedTransaction // for each chunk

	load         func() ([]byte, error) // returns the next chunk
	next         int                    // the number of the next part; the index follows the chunks
	buffer, rest []byte
	failed       error
}

// plan finds the chunks without reading their batches, because a store needs the size first.
func (u *upload) plan(maxBytes int64) error {
	o, overhead := &u.object, int64(u.sealer.Key.Overhead())
	at := o.Base
	for at < o.End && o.Size < maxBytes {
		r, aborted, err := u.log.ReadCommitted(at, chunkBytes, o.End, true)
		if err != nil {
			return err
		}
		if r.Release(); r.File == nil { // the topic was once compacted
			at = o.End
			break
		}
		size := int64(r.Size+len(aborted)*abortedEntrySize) + overhead
		u.chunks = append(u.chunks, chunk{r.NextOffset, o.Size, size, int64(r.Size), record.NoTimestamp})
		u.aborted, o.Size, at = append(u.aborted, aborted), o.Size+size, r.NextOffset
	}
	o.End, o.IndexSize, o.MaxTime = min(o.End, at), int64(len(u.chunks)*chunkEntrySize)+overhead, record.NoTimestamp
	o.Size, o.Epoch, o.LastEpoch = o.Size+o.IndexSize, u.log.EpochAt(o.Base), u.log.EpochAt(o.End-1)
	return nil
}

func (u *upload) Read(p []byte) (int, error) {
	switch {
	case len(u.rest) > 0 || u.failed != nil:
	case u.next < len(u.chunks):
		if u.buffer, u.failed = u.load(); u.failed == nil {
			u.buffer, u.failed = u.sealer.Seal(u.chunks[u.next].Position, u.buffer)
			u.rest, u.next = u.buffer, u.next+1
		}
	case u.next == len(u.chunks):
		index, _ := binary.Append(nil, binary.BigEndian, u.chunks) // its fields have fixed sizes
		u.rest, u.failed = u.sealer.Seal(u.object.Size-u.object.IndexSize, index)
		u.next++
	default:
		return 0, io.EOF
	}
	n := copy(p, u.rest)
	u.rest = u.rest[n:]
	return n, u.failed
}

// Seek goes to the start, whatever its arguments are.
func (u *upload) Seek(int64, int) (int64, error) {
	u.next, u.rest = 0, nil
	return 0, u.failed
}

func (u *upload) readChunk() ([]byte, error) {
	c, from := &u.chunks[u.next], u.object.Base
	if u.next > 0 {
		from = u.chunks[u.next-1].End
	}
	data, _, err := u.log.AppendChecked(slices.Grow(u.buffer[:0], int(c.Size)), from, chunkBytes, c.End)
	if err != nil || int64(len(data)) != c.Batches {
		return nil, cmp.Or(err, bucket.ErrChanged)
	}
	_ = record.Split(data, func(b record.Batch) error { // AppendChecked has split them before
		largest := b.MaxTimestamp()
		if largest < 0 {
			largest = u.log.Timestamps().LargestTime(b, record.NoTimestamp)
		}
		c.MaxTime = max(c.MaxTime, largest)
		return nil
	})
	u.object.MaxTime = max(u.object.MaxTime, c.MaxTime)
	return binary.Append(data, binary.BigEndian, u.aborted[u.next])
}
