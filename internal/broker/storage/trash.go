package storage

// The trash keeps records that their log has given up. To rename their files would not do: a trim can end inside a segment that
// the log still uses, and that compaction may replace later. So the trash takes a hard link to each segment, and the log goes on
// as if there were no trash. No log overwrites committed batches in a file, so the link keeps them.
//
// Each entry has a directory of links. A link's name says which part of the file belongs to the entry, so there is no other file
// that could disagree with it after a crash. The data is synced before it is linked, so a crash can only lose whole pieces, and
// the names show that as a hole. The caller keeps the records again before the log drops them, which fills the hole.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

const (
	trashSuffix  = "-trash"
	linkTestFile = ".link-test"
	pieceFormat  = "%d-%d-%d-%d-%d-%d-%d" + logSuffix
)

// Span is the offsets [From, To).
type Span struct{ From, To int64 }

// piece is the part of a segment that an entry keeps.
type piece struct {
	partition  int32
	Span             // its offsets
	start, end int64 // the positions of its batches in the file
	asked      Span  // what was to be kept when the piece was linked

	dir *Directory
	// These are guarded by Trash.mu.
	cursor  batchStart // where the last read has ended
	damaged bool
}

func (p *piece) path(entry string) string {
	name := fmt.Sprintf(pieceFormat, p.partition, p.From, p.To, p.start, p.end, p.asked.From, p.asked.To)
	return path.Join(p.dir.trashPath(entry), name)
}

func (d *Directory) trashPath(entry string) string { return path.Join(d.path, entry+trashSuffix) }

// Trash holds a node's copies of the entries in the trash. Its methods may be called from any goroutine.
type Trash struct {
	changing sync.Mutex // held while links are made or discarded; it comes before Log.mu

	mu      sync.Mutex // guards the fields below, and is never held during a disk operation
	entries map[string]*trashed
}

// trashed is what a node has of an entry.
type trashed struct {
	pieces map[int32][]*piece   // sorted by offset
	bytes  map[*Directory]int64 // has each directory in which the entry has one of its own
}

// Trash returns the node's copies of the entries in the trash.
func (s *Directories) Trash() *Trash { return &s.trash }

// load finds what an earlier process has kept in a directory.
func (t *Trash) load(d *Directory) error {
	for _, entry := range d.trashEntries {
		names, err := d.fs.List(d.trashPath(entry))
		if err == nil && !d.CleanStart() { // the previous process may have ended before it synced its links
			err = d.fs.SyncDir(d.trashPath(entry))
		}
		if err != nil {
			return err
		}
		var pieces []*piece
		for _, name := range names {
			p := &piece{dir: d}
			_, err := fmt.Sscanf(name, pieceFormat, &p.partition, &p.From, &p.To, &p.start, &p.end, &p.asked.From, &p.asked.To)
			if err == nil && path.Base(p.path(entry)) == name {
				pieces = append(pieces, p)
			}
		}
		t.add(entry, d, pieces)
	}
	return nil
}

// noteTrash remembers a directory's name for load, if it is that of an entry.
func (d *Directory) noteTrash(name string) {
	if entry, ok := strings.CutSuffix(name, trashSuffix); ok {
		d.trashEntries = append(d.trashEntries, entry)
	}
}

func (t *Trash) add(entry string, d *Directory, pieces []*piece) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.entries == nil {
		t.entries = map[string]*trashed{}
	}
	e := t.entries[entry]
	if e == nil {
		e = &trashed{pieces: map[int32][]*piece{}, bytes: map[*Directory]int64{}}
		t.entries[entry] = e
	}
	var bytes int64
	for _, p := range pieces {
		list := e.pieces[p.partition]
		at, _ := slices.BinarySearchFunc(list, p, func(a, b *piece) int { return cmp.Compare(a.From, b.From) })
		e.pieces[p.partition] = slices.Insert(list, at, p)
		bytes += p.end - p.start
	}
	e.bytes[d] += bytes
	d.trashBytes.Add(bytes)
}

// Keeping asks for the offsets of a log to be kept, as far as the log has them.
type Keeping struct {
	Log *Log
	Span
}

// Keep makes records survive their deletion from the logs, durably. It skips those that the entry has, and goes on with the other
// logs after an error. The caller must not hold a partition's mutex.
func (t *Trash) Keep(entry string, all []Keeping) (problem error) {
	t.changing.Lock()
	defer t.changing.Unlock()
	for len(all) > 0 {
		d := all[0].Log.dir
		var here, elsewhere []Keeping
		for _, k := range all {
			if k.Log.dir == d {
				here = append(here, k)
			} else {
				elsewhere = append(elsewhere, k)
			}
		}
		problem = cmp.Or(problem, t.keepIn(d, entry, here))
		all = elsewhere
	}
	return problem
}

func (t *Trash) keepIn(d *Directory, entry string, all []Keeping) (problem error) {
	var logs []*Log
	for _, k := range all {
		logs = append(logs, k.Log)
	}
	left, err := d.syncLogs(logs, d.groupSize())
	if err != nil {
		return err
	}
	if err := d.essential.MkdirAll(d.trashPath(entry)); err != nil {
		return err
	}
	var pieces []*piece
	for _, k := range all {
		var linked []*piece
		var err error
		if slices.Contains(left, k.Log) {
			err = k.Log.syncFiles()
		}
		if err == nil {
			linked, err = k.link(entry, t.spans(entry, k.Log.tp.Partition))
		}
		if err != nil {
			problem = cmp.Or(problem, fmt.Errorf("%s: %w", k.Log.tp, err))
		}
		pieces = append(pieces, linked...)
	}
	t.add(entry, d, pieces)
	if err := d.fs.SyncDirs([]string{d.trashPath(entry), d.path}); err != nil {
		return d.health.diskError(err)
	}
	return problem
}

// link links the segments that have wanted offsets outside the spans that are kept already.
func (k Keeping) link(entry string, kept []Span) (pieces []*piece, err error) {
	l := k.Log
	if k.From == k.To && len(kept) == 0 { // an empty file tells where an empty log ends
		p := &piece{partition: l.tp.Partition, Span: k.Span, asked: k.Span, dir: l.dir}
		file, err := l.dir.essential.Create(p.path(entry))
		if err != nil {
			return nil, err
		}
		return []*piece{p}, file.Release()
	}
	for at := k.From; ; {
		at = max(at, l.LogStart())
		for _, span := range kept {
			if span.From <= at {
				at = max(at, span.To)
			}
		}
		if at >= k.To {
			return pieces, nil
		}
		if err := l.usable(); err != nil {
			return pieces, err
		}
		list := l.list()
		s := list[findSegment(list, at)]
		p := &piece{partition: l.tp.Partition, Span: Span{at, min(k.To, l.endOf(s))}, asked: k.Span, dir: l.dir}
		if p.To <= at {
			return pieces, nil // the log has been truncated
		}
		err := p.link(entry, l, s)
		if err != nil && !slices.Contains(l.list(), s) {
			continue // compaction or retention was quicker
		}
		if err != nil {
			return pieces, err
		}
		pieces = append(pieces, p)
		at = p.To
	}
}

// link finds the piece's batches in a segment, and links its file.
func (p *piece) link(entry string, l *Log, s *segment) error {
	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer file.Release()
	size := s.size.Load()
	first, err := s.findBatch(file, p.From, size)
	if err != nil {
		return err
	}
	if p.start, p.end = first.position, size; size > 0 {
		if p.end, err = s.positionAfter(file, p.To, size); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.isRetired() {
		return errRetired
	}
	return l.dir.reserve.Use(func() error { return l.dir.fs.Link(s.path+logSuffix, p.path(entry)) })
}

// positionAfter returns where the batches end that have offsets before the given one.
func (s *segment) positionAfter(file vfs.File, offset, size int64) (int64, error) {
	next, err := s.findBatch(file, offset, size)
	if err != nil || next.base >= offset {
		return next.position, err
	}
	w := newWalker(file, next.position, size)
	defer w.close()
	b, err := w.peek()
	if err != nil {
		return 0, err
	}
	return next.position + b.Size(), nil
}

// TrashCopy is what a node has of a partition in an entry.
type TrashCopy struct {
	Partition int32
	Asked     Span   // the last offsets that were to be kept
	Spans     []Span // what is there: sorted, and apart from each other
	Bytes     int64
}

// Copies describes what the node has of an entry, by partition.
func (t *Trash) Copies(entry string) (copies []TrashCopy) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[entry]
	if e == nil {
		return nil
	}
	for _, n := range slices.Sorted(maps.Keys(e.pieces)) {
		copies = append(copies, e.copyOf(n))
	}
	return copies
}

func (e *trashed) copyOf(partition int32) TrashCopy {
	c := TrashCopy{Partition: partition}
	for _, p := range e.pieces[partition] {
		c.Asked = Span{max(c.Asked.From, p.asked.From), max(c.Asked.To, p.asked.To)}
		if !p.readable() {
			continue
		}
		c.Bytes += p.end - p.start
		if last := len(c.Spans) - 1; last >= 0 && p.From <= c.Spans[last].To {
			c.Spans[last].To = max(c.Spans[last].To, p.To)
		} else {
			c.Spans = append(c.Spans, p.Span)
		}
	}
	return c
}

func (p *piece) readable() bool { return !p.damaged && p.dir.Failed() == nil }

func (t *Trash) spans(entry string, partition int32) []Span {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[entry]; e != nil {
		return e.copyOf(partition).Spans
	}
	return nil
}

// InUse reports whether the node has anything of any entry.
func (t *Trash) InUse() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.entries) > 0
}

// Entries returns the entries that have a directory in a working log directory, sorted.
func (t *Trash) Entries() (ids []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, e := range t.entries { // any order
		for d := range e.bytes { // any order
			if d.Failed() == nil {
				ids = append(ids, id)
				break
			}
		}
	}
	slices.Sort(ids)
	return ids
}

// Bytes returns how much an entry takes in a log directory, and whether it has anything there.
func (t *Trash) Bytes(entry string, d *Directory) (bytes int64, has bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[entry]; e != nil {
		bytes, has = e.bytes[d]
	}
	return bytes, has
}

// Discard gives up what a log directory has of an entry. RemoveDeleted removes the files.
func (t *Trash) Discard(entry string, d *Directory) error {
	t.changing.Lock()
	defer t.changing.Unlock()
	bytes, has := t.Bytes(entry, d)
	if !has {
		return nil
	}
	if d.deletions.isClosed() {
		return errClosed
	}
	to := path.Join(d.path, fmt.Sprintf("%x%s", newUUID(d.runtime.Rand()), deletedSuffix))
	if err := d.essential.Rename(d.trashPath(entry), to); err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return d.health.diskError(err)
	}
	d.deletions.add(deletion{name: to, directory: true, unlisted: true}) // first, so that an erasure sees the files in one place
	d.trashBytes.Add(-bytes)
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[entry]
	for n, pieces := range e.pieces { // any order
		e.pieces[n] = slices.DeleteFunc(pieces, func(p *piece) bool { return p.dir == d })
		if len(e.pieces[n]) == 0 {
			delete(e.pieces, n)
		}
	}
	if delete(e.bytes, d); len(e.bytes) == 0 {
		delete(t.entries, entry)
	}
	return nil
}

// CheckLinks returns an error if the trash cannot make a hard link in a log directory. Some network volumes have none.
func (t *Trash) CheckLinks(d *Directory) error {
	t.changing.Lock()
	defer t.changing.Unlock()
	name := path.Join(d.path, linkTestFile)
	err := d.fs.Link(path.Join(d.path, metaFile), name)
	if errors.Is(err, vfs.ErrExist) && d.fs.Remove(name) == nil { // a crash has left it
		err = d.fs.Link(path.Join(d.path, metaFile), name)
	}
	if err != nil {
		return err
	}
	return d.fs.Remove(name)
}

// TrashBytes returns the size of the records that the directory keeps for the trash.
func (d *Directory) TrashBytes() int64 { return d.trashBytes.Load() }

// Room is like Usage, but counts the trash as free, because it gives way.
func (d *Directory) Room() (total, free int64, err error) {
	total, free, err = d.Usage()
	return total, free + min(d.TrashBytes(), max(total-free, 0)), err
}
