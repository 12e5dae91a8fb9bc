package tier

import (
	"iter"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// Stored is an object with its partition.
type Stored struct {
	Partition metadata.PartitionID
	metadata.Object
}

// Name returns the name of the object.
func (s Stored) Name() string { return Name(s.Partition, s.Object) }

// Chunk is a step of a BulkReader. Each object gives at least one, which is empty if the object has nothing to read.
type Chunk struct {
	Object  Stored
	Batches []byte // the caller may keep and change them
	Last    bool   // of its object
	Err     error  // if it is set, so is Last

	entry   chunk // zero if it is empty
	aborted []byte
}

// End returns the offset after the chunk. Batches from there on are no longer part of the partition.
func (c Chunk) End() int64 {
	if c.Last {
		return c.Object.End
	}
	return min(c.entry.End, c.Object.End)
}

// BulkReader reads whole objects for the jobs that need no cache. It reads ahead, also across objects, within the home's budget.
type BulkReader struct {
	Home bucket.Home
	// Retry wraps each download. It may be nil.
	Retry func(download func() error) error
	// From leaves out the chunks before that offset. MaxBytes, unless it is 0, ends the reading at the chunk that reaches it.
	From, MaxBytes int64
}

// Read returns the chunks of some objects, in order. After an error, it goes on with the next object. It blocks.
func (r BulkReader) Read(objects ...Stored) iter.Seq[Chunk] {
	return func(yield func(Chunk) bool) {
		skipping := false
		for c := range r.fill(r.locate(objects)) {
			if skipping {
				skipping = !c.Last
				continue
			}
			if c.Err != nil && !c.Last {
				skipping, c.Last = true, true
			}
			if !yield(c) {
				return
			}
		}
	}
}

// locate returns the chunks without their content.
func (r BulkReader) locate(objects []Stored) iter.Seq[Chunk] {
	indexes := func(yield func(bucket.Download[[]Chunk]) bool) {
		for _, o := range objects {
			if !yield(bucket.Download[[]Chunk]{Bytes: o.IndexSize, Run: func() []Chunk { return r.readIndex(o) }}) {
				return
			}
		}
	}
	return func(yield func(Chunk) bool) {
		var bytes int64
		for chunks := range bucket.ReadAhead(r.Home.Budget, indexes) {
			for _, c := range chunks {
				bytes += c.entry.Batches
				if !yield(c) || r.MaxBytes > 0 && bytes >= r.MaxBytes {
					return
				}
			}
		}
	}
}

func (r BulkReader) readIndex(o Stored) (chunks []Chunk) {
	index, err := r.download(o, o.Size-o.IndexSize, o.IndexSize)
	if err != nil {
		return []Chunk{{Object: o, Last: true, Err: err}}
	}
	for c, ok := chunkAt(index, r.From); ok; c, ok = chunkAt(index, c.End) {
		chunks = append(chunks, Chunk{Object: o, entry: c})
	}
	if len(chunks) == 0 {
		return []Chunk{{Object: o, Last: true}}
	}
	chunks[len(chunks)-1].Last = true
	return chunks
}

// fill adds the content to some chunks.
func (r BulkReader) fill(chunks iter.Seq[Chunk]) iter.Seq[Chunk] {
	return bucket.ReadAhead(r.Home.Budget, func(yield func(bucket.Download[Chunk]) bool) {
		for c := range chunks {
			if !yield(bucket.Download[Chunk]{Bytes: c.entry.Size, Run: func() Chunk { return r.readChunk(c) }}) {
				return
			}
		}
	})
}

func (r BulkReader) readChunk(c Chunk) Chunk {
	if c.entry.Size == 0 {
		return c
	}
	data, err := r.download(c.Object, c.entry.Position, c.entry.Size)
	if c.Err = err; err == nil {
		c.Batches, c.aborted = data[:c.entry.Batches], data[c.entry.Batches:]
	}
	return c
}

func (r BulkReader) download(o Stored, position, size int64) (data []byte, err error) {
	attempt := func() (err error) {
		data, err = r.Home.ReadAt(o.Name(), position, make([]byte, size))
		return err
	}
	if r.Retry == nil {
		err = attempt()
	} else {
		err = r.Retry(attempt)
	}
	return data, err
}
