package keyindex

import (
	"context"
	"encoding/binary"
	"errors"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// entryBytes is about what an entry takes in a memtable.
	entryBytes = 100
	fewEntries = memTableBytes / entryBytes
)

// writer calls set and remove for keys in ascending order.
type writer func(set func(key, value []byte) error, remove func(key []byte) error) error

// Put stores entries. One without a file removes its key.
func (t *Table) Put(ctx context.Context, sorted []Entry) error {
	return t.put(ctx, entryBytes*len(sorted), func(set func(key, value []byte) error, remove func(key []byte) error) error {
		return t.write(sorted, set, remove)
	})
}

// put writes what does not fit a memtable as a file, which takes no memory.
func (t *Table) put(ctx context.Context, size int, write writer) error {
	x := t.index
	return x.do(ctx, func() error {
		x.awaitCompaction()
		if err := x.checkSpace(); err != nil {
			return err
		}
		if size > fewEntries*entryBytes {
			return t.putFile(write)
		}
		x.isDirty = true
		set := func(key, value []byte) error { return x.db.Set(key, value, pebble.NoSync) }
		remove := func(key []byte) error { return x.db.Delete(key, pebble.NoSync) }
		return write(set, remove)
	})
}

func (t *Table) putFile(write writer) error {
	x := t.index
	if err := x.flush(); err != nil { // the file must not overtake earlier writes
		return err
	}
	name := filepath.Join(x.dir, "batch")
	file, err := x.options.FS.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	w := sstable.NewWriter(objstorageprovider.NewFileWritable(file), x.options.MakeWriterOptions(0, x.db.TableFormat()))
	if err := errors.Join(write(w.Set, w.Delete), w.Close(), context.Cause(x.life)); err != nil {
		return err
	}
	return x.db.Ingest(context.Background(), []string{name})
}

func (t *Table) write(sorted []Entry, set func(key, value []byte) error, remove func(key []byte) error) (err error) {
	var key, value []byte
	for i := 0; i < len(sorted) && err == nil; i++ {
		e := &sorted[i]
		if isRepeated := i+1 < len(sorted) && sorted[i+1].Key == e.Key; isRepeated {
			continue
		}
		key = t.key(key, &e.Key)
		if e.File == 0 {
			err = remove(key)
			continue
		}
		value = binary.LittleEndian.AppendUint64(value[:0], e.File)
		value = binary.AppendUvarint(value, uint64(e.Row))
		value = binary.AppendVarint(value, int64(e.Partition))
		err = set(key, value)
	}
	return err
}
