package s3

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/connect"
)

const (
	// maxBuffered is how much data a partition with several open files may keep in memory. At this limit, the connector
	// closes the files and uploads them.
	maxBuffered = 64 << 20
	// maxFiles limits the number of open files per partition, because each has some memory overhead.
	maxFiles = 200
)

// invalidRecord is an error that only concerns one record.
type invalidRecord struct{ err error }

func (e *invalidRecord) Error() string { return e.err.Error() }
func (e *invalidRecord) Unwrap() error { return e.err }

// partition contains the open files of one partition.
type partition struct {
	sink  *sink
	id    connect.Partition
	files map[string]*file // by folder
	clock *clock           // nil unless the folders depend on the wall clock

	// These fields describe the open files.
	records int
	first   int64     // the offset of the first record
	began   time.Time // the time of the first record
	due     time.Time // the wall-clock deadline for completing the files
	size    int       // the memory that the files use
	full    bool      // the files accept no more records, but not all of them have been uploaded yet
}

// file is an open file.
type file struct {
	object  *object
	encoder encoder // nil when the file is complete
}

// memory returns the file's approximate memory use. The result can determine when files are completed, and the
// connector must split the records into the same files when it writes them again after a crash. So the result must
// depend only on the records, and not on which parts have already been uploaded.
func (f *file) memory() int {
	return min(f.object.Size, f.object.store.partSize) + f.encoder.Buffered()
}

// complete finishes the file and uploads it. After an error, it can be called again.
func (f *file) complete(ctx context.Context) error {
	if f.encoder != nil {
		if err := f.encoder.Close(); err != nil {
			return fmt.Errorf("%s: %w", f.object.name, err)
		}
		f.encoder = nil
	}
	return f.object.complete(ctx)
}

// add writes a record. After an error, it can be called again with the same record.
func (p *partition) add(ctx context.Context, r *connect.Record) error {
	if r.Value == nil {
		if p.sink.config["behavior.on.null.values"] == "ignore" {
			p.sink.host.Skip(p.id.Topic, fmt.Errorf("the record at offset %d of partition %d has no value", *r.Offset, p.id.Number))
			return nil
		}
		return &invalidRecord{errors.New("the record has no value; behavior.on.null.values=ignore skips such records")}
	}
	t, err := p.sink.layout.time(r)
	if err != nil {
		return &invalidRecord{err}
	}
	if p.clock != nil {
		t = p.clock.timeOf(*r.Offset, t, p.sink.layout)
	}
	folder, err := p.sink.layout.folder(r, t)
	if err != nil {
		return &invalidRecord{err}
	}
	f := p.files[folder]
	if !p.full && p.records > 0 {
		late := p.sink.interval > 0 && !p.sink.layout.clock() && t.Sub(p.began) >= p.sink.interval
		p.full = late || f == nil && len(p.files) == maxFiles || f != nil && !f.encoder.Accepts(r.ValueSchema)
	}
	if p.full {
		if err := p.sink.complete(ctx); err != nil {
			return err
		}
		f = nil
	}
	before := 0
	if f == nil {
		if f, err = p.open(r, folder); err != nil {
			return &invalidRecord{err}
		}
	} else {
		if f.object.Buffer.Len() >= p.sink.store.partSize {
			if err := f.object.uploadPart(ctx); err != nil {
				return err
			}
		}
		before = f.memory()
	}
	if err := f.encoder.Write(r.ValueSchema, r.Value); err != nil {
		return &invalidRecord{err}
	}
	p.files[folder] = f
	if p.records == 0 {
		p.first, p.began, p.due = *r.Offset, t, p.sink.due(time.Now())
	}
	p.records++
	p.grow(f.memory() - before)
	p.full = p.records >= p.sink.flushSize || len(p.files) > 1 && p.size >= maxBuffered || f.object.Size >= maxParts*p.sink.store.partSize
	return nil
}

func (p *partition) grow(size int) {
	p.size += size
	p.sink.memory.Add(int64(size))
}

func (p *partition) open(r *connect.Record, folder string) (*file, error) {
	f := &file{object: &object{store: p.sink.store, name: p.sink.layout.name(r.Topic, folder, p.id, *r.Offset) + p.sink.format.extension}}
	if len(f.object.name) > maxName {
		return nil, fmt.Errorf("the file name would be %d bytes long, but the store allows at most %d", len(f.object.name), maxName)
	}
	f.object.origin = p.originOf(r)
	var err error
	f.encoder, err = p.sink.format.open(f.object, r.ValueSchema)
	return f, err
}

// clear drops the open files.
func (p *partition) clear() {
	p.grow(-p.size)
	clear(p.files)
	p.records, p.full = 0, false
}
