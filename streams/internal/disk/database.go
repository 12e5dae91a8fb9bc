package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// database keeps all stores of a task in one Pebble database.
//
// The changelog topics are the source of truth, so the database has no write-ahead log, and a commit does not wait for
// the disk. The database only has to know which part of the changelogs its rows reflect. Each Commit therefore writes
// the rows of all stores and the changelog offsets in a single batch: after a crash, the database reflects some earlier
// commit, and the remaining changes are replayed from the changelogs.
//
// Rows that have not been committed yet are kept in memory, and so are those of the last commit, to speed up reads. If
// there are too many uncommitted rows, they are written early, ahead of the commit. After a crash, some rows can then
// be newer than the offsets. Without transactions, this does no harm: the changelog is replayed from the offsets, and
// each record replaces a whole row. With transactions, the newer rows may belong to an aborted transaction, whose
// records the task skips when it reads the changelog. The Uncommitted method therefore reports whether the database
// contains rows that were written early. If it does, an app that uses transactions discards the database when the task
// restarts.
type database struct {
	db      *pebble.DB // nil if opening it again has failed
	dir     string
	budget  *Budget
	tables  map[string]*table
	numbers map[string]*number
	offsets map[string]int64
	names   map[string]uint16 // id of each store, which prefixes its rows
	dirty   int               // size of the rows that are not in the database yet
	empty   bool              // the database has no rows
	early   bool              // the database contains uncommitted rows
	flushed time.Time         // when Commit last started a memtable flush
	steps   int64             // the seeks and steps of forward scans, which tests limit

	memory
	restoring *pebble.Batch // receives rows directly while changelogs are restored
	reader    pointReader

	measured diskUsage

	// See size.go.
	nextSequence   uint64
	firstUnflushed atomic.Uint64
}

// diskUsage is the last result of Size.
type diskUsage struct {
	bytes   int64
	isStale atomic.Bool // a file has come or gone since
}

// number is an integer that is persisted with a store's rows, such as the highest timestamp that the store has seen.
type number struct{ value, saved int64 }

const (
	flushInterval     = time.Hour
	restoreBatchBytes = 1 << 20 // batch size during a restore
	blockSize         = 16 << 10
	bloomBits         = 10
	// With scattered keys, each compaction of a few memtables rewrites all of the first level below them. So that must be small if they are.
	baseMemTables, maxBaseBytes = 16, 256 << 20
)

// Every key in the database has a two-byte prefix: a store id, or 0 for the metadata below.
const (
	metaName   = "\x00\x00s" // + store name -> store id
	metaNumber = "\x00\x00n" // + name -> an integer that a store keeps with its rows; see type number
	metaOffset = "\x00\x00o" // + changelog topic -> offset of its first record that the rows do not reflect
	metaFormat = "\x00\x00f" // -> version of this format
	metaEarly  = "\x00\x00e" // -> 1 if the database contains uncommitted rows, otherwise 0
)

const diskFormat = 1

// openDatabase opens or creates the database in a directory. If dir is empty, the database is in memory. openDatabase
// returns store.ErrFormat if an existing database has a different format.
func (b *Budget) openDatabase(dir string, databases int) (*database, error) {
	d := &database{dir: dir, budget: b, tables: map[string]*table{}, numbers: map[string]*number{},
		offsets: map[string]int64{}, names: map[string]uint16{}, flushed: time.Now()}
	d.cache = b.join(b)
	if err := d.open(b.memTableBytes(b.firstShare(databases))); err != nil {
		b.leave(d)
		return nil, err
	}
	if err := d.load(); err != nil {
		b.leave(d)
		return nil, errors.Join(err, d.db.Close())
	}
	return d, nil
}

func (d *database) open(memTableBytes int64) (err error) {
	options := &pebble.Options{
		Cache: d.cache, DisableWAL: true, MemTableSize: uint64(memTableBytes), MemTableStopWritesThreshold: 3,
		Logger: silentLogger{}, L0CompactionThreshold: 8, L0StopWritesThreshold: 64, LBaseMaxBytes: min(baseMemTables*memTableBytes, maxBaseBytes),
		EventListener: d.listener(), FS: closedDirs{d.budget.fs},
	}
	// Pebble's defaults give each database timers, and a goroutine for each core. With one compaction at a time, the end of that starts the next.
	options.Experimental.CompactionScheduler = pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()
	options.Experimental.FileCacheShards = 1
	for i := range options.Levels {
		options.Levels[i].BlockSize = blockSize
		options.Levels[i].FilterPolicy = bloom.FilterPolicy(bloomBits)
	}
	if d.dir == "" {
		options.FS, options.MemTableSize = vfs.NewMem(), 1<<20
	}
	if d.db, err = pebble.Open(d.dir, options); err != nil {
		return fmt.Errorf("open state directory %q: %w", d.dir, err)
	}
	d.memTableBytes, d.written = memTableBytes, 0
	return nil
}

func (d *database) listener() *pebble.EventListener {
	d.measured.isStale.Store(true)
	return &pebble.EventListener{
		BackgroundError: d.backgroundError,
		FlushEnd: func(info pebble.FlushInfo) {
			d.noteFlush(info)
			d.measured.isStale.Store(true)
		},
		CompactionEnd: func(pebble.CompactionInfo) { d.measured.isStale.Store(true) },
		TableDeleted:  func(pebble.TableDeleteInfo) { d.measured.isStale.Store(true) },
	}
}

// silentLogger discards Pebble's log messages, except fatal errors, which panic.
type silentLogger struct{}

func (silentLogger) Infof(string, ...any)  {}
func (silentLogger) Errorf(string, ...any) {}
func (silentLogger) Fatalf(format string, args ...any) {
	panic(fmt.Sprintf("pebble: "+format, args...))
}

// load reads the metadata.
func (d *database) load() (err error) {
	it, err := d.db.NewIter(&pebble.IterOptions{UpperBound: []byte{0, 1}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	d.empty = !it.First()
	if !d.empty {
		format, closer, err := d.db.Get([]byte(metaFormat))
		if err != nil {
			return errors.Join(store.ErrFormat, err)
		}
		known := parseNumber(format) == diskFormat
		if err := closer.Close(); err != nil {
			return err
		}
		if !known {
			return store.ErrFormat
		}
	}
	for ; it.Valid(); it.Next() {
		key, value := string(it.Key()), parseNumber(it.Value())
		switch name := key[len(metaName):]; key[:len(metaName)] {
		case metaName:
			d.names[name] = uint16(value)
		case metaNumber:
			d.numbers[name] = &number{value, value}
		case metaOffset:
			d.offsets[name] = value
		case metaEarly:
			d.early = value != 0
		}
	}
	return nil
}

func parseNumber(b []byte) int64 {
	if len(b) != 8 {
		return 0
	}
	return int64(binary.BigEndian.Uint64(b))
}

func numberBytes(n int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) }

// Offset implements store.Database.
func (d *database) Offset(changelog string) (offset int64, ok bool) {
	offset, ok = d.offsets[changelog]
	return offset, ok
}

// number returns a pointer to a number that is committed with the rows. If the number does not exist yet, it starts at
// the given initial value.
func (d *database) number(name string, initial int64) *int64 {
	n, ok := d.numbers[name]
	if !ok {
		n = &number{value: initial, saved: initial}
		d.numbers[name] = n
	}
	return &n.value
}

// Number implements store.Database.
func (d *database) Number(store, what string, initial int64) *int64 {
	return d.number(store+"/"+what, initial)
}

// SetFormat implements store.Database.
func (d *database) SetFormat(name string, format int64) error {
	n := d.number(name+"/form", 0)
	if d.empty {
		*n = format
	}
	if *n != format {
		return fmt.Errorf("%w: store %s", store.ErrFormat, name)
	}
	return nil
}

// table returns the rows of a store.
func (d *database) table(name string) *table {
	s, ok := d.tables[name]
	if !ok {
		id, known := d.names[name]
		if !known {
			id = uint16(len(d.names) + 1)
			d.names[name] = id
		}
		s = &table{disk: d, prefix: binary.BigEndian.AppendUint16(nil, id)}
		d.tables[name] = s
	}
	return s
}

// KeyValue implements store.Database.
func (d *database) KeyValue(name string) store.KeyValue { return d.table(name) }

// BeginRestore implements store.Database.
func (d *database) BeginRestore() error {
	// The metadata must contain the id of each store before the store's rows are written. Otherwise, a crash could leave
	// rows that belong to no store.
	if err := d.write(false); err != nil {
		return err
	}
	d.restoring = d.db.NewBatch(pebble.WithMaxRetainedSizeBytes(2 * restoreBatchBytes))
	return nil
}

// Commit implements store.Database.
func (d *database) Commit(offsets map[string]int64) error {
	if d.isSaved(offsets) {
		for _, s := range d.tables {
			s.keepRecent()
		}
		return d.maintain(false)
	}
	maps.Copy(d.offsets, offsets)
	if d.restoring != nil {
		if err := d.commitRestored(0); err != nil {
			return err
		}
		if err := d.restoring.Close(); err != nil {
			return err
		}
		d.restoring = nil
	}
	wasEarly := d.early // until the next flush, a crash would find that mark
	if err := d.write(true); err != nil {
		return err
	}
	return d.maintain(wasEarly)
}

// isSaved reports whether the database has all that a commit would write.
func (d *database) isSaved(offsets map[string]int64) bool {
	if d.empty || d.early || d.dirty > 0 || d.restoring != nil {
		return false
	}
	for changelog, offset := range offsets {
		if saved, isKnown := d.offsets[changelog]; !isKnown || saved != offset {
			return false
		}
	}
	for _, n := range d.numbers {
		if n.value != n.saved {
			return false
		}
	}
	for _, s := range d.tables {
		if len(s.deletedRanges) > 0 {
			return false
		}
	}
	return true
}

// maintain follows each commit.
func (d *database) maintain(needsFlush bool) error {
	if err := d.fitMemTable(); err != nil || !needsFlush && time.Since(d.flushed) < flushInterval {
		return err
	}
	// At a low write rate, it can take days for the memtable to fill up and be flushed. Without this periodic flush,
	// the task could have to restore several days of changes after a crash.
	d.flushed = time.Now()
	_, err := d.db.AsyncFlush()
	return err
}

// write writes uncommitted rows to the database, along with the changelog offsets if commit is true. The rows stay
// cached in memory until the next call.
func (d *database) write(commit bool) error {
	b := d.db.NewBatch()
	for _, s := range d.tables {
		if err := s.writeTo(b); err != nil {
			return err
		}
	}
	if early := !commit && (d.early || !b.Empty()); early != d.early {
		d.early = early
		if err := b.Set([]byte(metaEarly), numberBytes(map[bool]int64{true: 1}[early]), nil); err != nil {
			return err
		}
	}
	if err := d.writeMeta(b, commit); err != nil {
		return err
	}
	d.empty = d.empty && b.Empty()
	d.forgetDirty()
	if err := d.apply(b); err != nil {
		return err
	}
	return b.Close()
}

// apply writes a batch. Nothing else changes the database.
func (d *database) apply(b *pebble.Batch) error {
	d.reader.release()
	d.noteWrite(b)
	changes := b.Count()
	if err := b.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("write state: %w", err)
	}
	d.noteApplied(b, changes)
	return nil
}

// writeMeta writes the metadata. An offset may only be written together with all the changes that precede it.
func (d *database) writeMeta(b *pebble.Batch, offsets bool) (err error) {
	set := func(prefix, name string, value int64) {
		err = errors.Join(err, b.Set([]byte(prefix+name), numberBytes(value), nil))
	}
	set(metaFormat, "", diskFormat)
	for name, id := range d.names {
		set(metaName, name, int64(id))
	}
	for name, n := range d.numbers {
		if n.value != n.saved || d.empty {
			set(metaNumber, name, n.value)
			n.saved = n.value
		}
	}
	for changelog, offset := range d.offsets {
		if offsets {
			set(metaOffset, changelog, offset)
		}
	}
	return err
}

// Uncommitted implements store.Database.
func (d *database) Uncommitted() bool { return d.early }

// Size implements store.Database.
func (d *database) Size() int64 {
	if d.db == nil {
		return 0
	}
	if d.measured.isStale.Swap(false) {
		d.measured.bytes = int64(d.db.Metrics().DiskSpaceUsage())
	}
	return d.measured.bytes
}

// commitRestored writes the batch of restored rows if it is larger than limit bytes.
func (d *database) commitRestored(limit int) error {
	if d.restoring.Len() <= limit {
		return nil
	}
	d.empty = false
	if err := d.apply(d.restoring); err != nil {
		return err
	}
	d.restoring.Reset() // keeps the memory for the next batch
	return nil
}

// Close implements store.Database.
func (d *database) Close() error {
	defer d.budget.leave(d)
	if d.db == nil {
		return nil
	}
	if d.restoring != nil {
		if err := d.restoring.Close(); err != nil {
			return err
		}
	}
	return d.flushAndClose()
}

// flushAndClose closes Pebble. Without a write-ahead log, committed rows are on disk only after a flush.
func (d *database) flushAndClose() error {
	d.reader.release()
	return errors.Join(d.db.Flush(), d.db.Close())
}

// check panics if err is not nil. Package streams recovers from the panic; see [store.Database].
func check(err error) {
	if err != nil {
		panic(err)
	}
}
