package vfs

import (
	"fmt"
	"io"
	"math"
	"path"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Memory is an in-memory file system for tests and simulations. It tracks which data and names would survive a power
// cut; Crash returns a state that a power cut could leave behind.
//
// A file's data is durable up to the last Sync. Later writes and truncations can be lost individually, and writes can
// be torn. The entries of a directory are durable up to the last SyncDir.
type Memory struct {
	mu     sync.RWMutex
	root   *node
	locked map[string]bool
	before func(Change)

	ignoresCase bool
}

// Change is a call that changes a Memory or makes data durable.
type Change struct {
	Op   string // "create", "remove", "removeall", "rename", "link", "mkdir", "write", "truncate", "sync", "syncdir"
	Name string // for "rename" and "link", the new name
}

// NewMemory returns an empty file system.
func NewMemory() *Memory {
	return &Memory{root: newDirectory(), locked: map[string]bool{}}
}

// BeforeChange sets a function that is called before each Change. No lock is held during the call, so the function may
// call Crash. BeforeChange must be called before the file system is used concurrently.
func (m *Memory) BeforeChange(f func(Change)) { m.before = f }

// IgnoreCase sets whether names that differ only in case mean the same file, as on a Mac. A file keeps the spelling with
// which it was created. Copies of the file system inherit the setting.
func (m *Memory) IgnoreCase(ignore bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ignoresCase = ignore
}

// spelling returns the name under which a directory has an entry, or would create it.
func (m *Memory) spelling(dir *node, name string) string {
	if !m.ignoresCase || dir.entries[name] != nil {
		return name
	}
	for stored := range dir.entries { // any order
		if strings.EqualFold(stored, name) {
			return stored
		}
	}
	return name
}

// node is a file or a directory.
type node struct {
	// For a file: the current data, the durable data, and the changes since the last sync.
	data    []byte
	stable  []byte
	pending []fileChange
	errors  writebackErrors

	// For a directory: the current entries, the durable entries, and the changes since the last sync. The maps are nil
	// for a file.
	entries       map[string]*node
	stableEntries map[string]*node
	pendingNames  []entryChange
}

type fileChange struct {
	offset int64
	data   []byte // nil means truncation to offset
	failed bool   // its writeback has failed, so it changes only the size on disk
}

// entryChange is a change to a directory's entries. A rename within a directory is a single change, because it is
// atomic.
type entryChange struct {
	remove string
	add    string
	node   *node
}

func newDirectory() *node {
	return &node{entries: map[string]*node{}, stableEntries: map[string]*node{}}
}

func (n *node) isDirectory() bool { return n.entries != nil }

func (n *node) write(c fileChange) {
	n.data = c.apply(n.data)
	n.pending = append(n.pending, c)
}

func (c fileChange) apply(data []byte) []byte {
	if c.data == nil {
		if int64(len(data)) >= c.offset {
			return data[:c.offset:c.offset]
		}
		return append(data, make([]byte, c.offset-int64(len(data)))...)
	}
	if c.failed {
		missing := int(c.offset) + len(c.data) - len(data)
		return append(data, make([]byte, max(missing, 0))...)
	}
	if end := int(c.offset) + len(c.data); end > cap(data) {
		data = slices.Grow(data, 2*end-len(data)) // append alone would grow a large file by only a quarter
	}
	if gap := c.offset - int64(len(data)); gap > 0 {
		data = append(data, make([]byte, gap)...)
	}
	n := copy(data[c.offset:], c.data)
	return append(data, c.data[n:]...)
}

func (n *node) changeEntries(c entryChange) {
	c.apply(n.entries)
	n.pendingNames = append(n.pendingNames, c)
}

func (c entryChange) apply(entries map[string]*node) {
	if c.remove != "" {
		delete(entries, c.remove)
	}
	if c.add != "" {
		entries[c.add] = c.node
	}
}

func (n *node) sync() {
	for _, c := range n.pending {
		n.stable = c.apply(n.stable)
	}
	n.pending = nil
	for _, c := range n.pendingNames {
		c.apply(n.stableEntries)
	}
	n.pendingNames = nil
}

func pathError(op, name string, err error) error {
	return fmt.Errorf("%s %s: %w", op, name, err)
}

// find looks up a path and returns its parent directory, its node and its last element. found is nil if the path does
// not exist. parent is nil if the path is the root or an ancestor is missing.
func (m *Memory) find(name string) (parent, found *node, last string) {
	parts := strings.FieldsFunc(path.Clean(name), func(r rune) bool { return r == '/' })
	found = m.root
	for i, part := range parts {
		if part == "." {
			continue
		}
		if found == nil || !found.isDirectory() {
			return nil, nil, part
		}
		parent, last = found, m.spelling(found, part)
		found = parent.entries[last]
		if found == nil && i < len(parts)-1 {
			return nil, nil, part
		}
	}
	return parent, found, last
}

func (m *Memory) notify(op, name string) {
	if m.before != nil {
		m.before(Change{op, name})
	}
}

func (m *Memory) Create(name string) (File, error) {
	m.notify("create", name)
	m.mu.Lock()
	defer m.mu.Unlock()
	parent, found, last := m.find(name)
	if parent == nil {
		return nil, pathError("create", name, ErrNotExist)
	}
	if found != nil {
		return nil, pathError("create", name, ErrExist)
	}
	n := &node{}
	parent.changeEntries(entryChange{add: last, node: n})
	return m.handle(name, n), nil
}

func (m *Memory) Open(name string) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, found, _ := m.find(name)
	if found == nil {
		return nil, pathError("open", name, ErrNotExist)
	}
	if found.isDirectory() {
		return nil, pathError("open", name, syscall.EISDIR)
	}
	return m.handle(name, found), nil
}

func (m *Memory) Remove(name string) error {
	m.notify("remove", name)
	m.mu.Lock()
	defer m.mu.Unlock()
	parent, found, last := m.find(name)
	if parent == nil || found == nil {
		return pathError("remove", name, ErrNotExist)
	}
	if found.isDirectory() && len(found.entries) > 0 {
		return pathError("remove", name, syscall.ENOTEMPTY)
	}
	parent.changeEntries(entryChange{remove: last})
	return nil
}

func (m *Memory) RemoveAll(name string) error {
	m.notify("removeall", name)
	m.mu.Lock()
	defer m.mu.Unlock()
	parent, found, last := m.find(name)
	if parent == nil || found == nil {
		return nil
	}
	parent.changeEntries(entryChange{remove: last})
	return nil
}

func (m *Memory) Rename(from, to string) error {
	m.notify("rename", to)
	m.mu.Lock()
	defer m.mu.Unlock()
	fromParent, found, fromLast := m.find(from)
	toParent, _, toLast := m.find(to)
	if fromParent == nil || found == nil || toParent == nil {
		return pathError("rename", from, ErrNotExist)
	}
	if fromParent == toParent {
		fromParent.changeEntries(entryChange{remove: fromLast, add: toLast, node: found})
		return nil
	}
	toParent.changeEntries(entryChange{add: toLast, node: found})
	fromParent.changeEntries(entryChange{remove: fromLast})
	return nil
}

func (m *Memory) Link(from, to string) error {
	m.notify("link", to)
	m.mu.Lock()
	defer m.mu.Unlock()
	_, found, _ := m.find(from)
	parent, taken, last := m.find(to)
	if found == nil || parent == nil {
		return pathError("link", from, ErrNotExist)
	}
	if taken != nil {
		return pathError("link", to, ErrExist)
	}
	parent.changeEntries(entryChange{add: last, node: found})
	return nil
}

func (m *Memory) MkdirAll(name string) error {
	m.notify("mkdir", name)
	m.mu.Lock()
	defer m.mu.Unlock()
	at := m.root
	for _, part := range strings.FieldsFunc(path.Clean(name), func(r rune) bool { return r == '/' }) {
		if part == "." {
			continue
		}
		next := at.entries[m.spelling(at, part)]
		if next == nil {
			next = newDirectory()
			at.changeEntries(entryChange{add: part, node: next})
		}
		if !next.isDirectory() {
			return pathError("mkdir", name, syscall.ENOTDIR)
		}
		at = next
	}
	return nil
}

func (m *Memory) List(dir string) ([]string, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	_, found, _ := m.find(dir)
	if found == nil || !found.isDirectory() {
		return nil, pathError("list", dir, ErrNotExist)
	}
	names := make([]string, 0, len(found.entries))
	for name, n := range found.entries { // any order
		if n.isDirectory() {
			name += "/"
		}
		names = append(names, name)
	}
	sort.Strings(names)
	return names, nil
}

func (m *Memory) Size(name string) (int64, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	_, found, _ := m.find(name)
	if found == nil {
		return 0, pathError("size", name, ErrNotExist)
	}
	return int64(len(found.data)), nil
}

// ModTime returns the zero time for any file, because a Memory has no clock.
func (m *Memory) ModTime(name string) (time.Time, error) {
	_, err := m.Size(name)
	return time.Time{}, err
}

// SetModTime only checks that the file exists.
func (m *Memory) SetModTime(name string, _ time.Time) error {
	_, err := m.Size(name)
	return err
}

func (m *Memory) SyncDir(dir string) error {
	m.notify("syncdir", dir)
	m.mu.Lock()
	defer m.mu.Unlock()
	_, found, _ := m.find(dir)
	if found == nil || !found.isDirectory() {
		return pathError("syncdir", dir, ErrNotExist)
	}
	found.sync()
	return nil
}

func (m *Memory) SyncDirs(dirs []string) error {
	for _, dir := range dirs {
		if err := m.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

func (m *Memory) SyncFiles(files []File) error {
	for _, f := range files {
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return nil
}

func (m *Memory) Lock(name string) (io.Closer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name = path.Clean(name)
	if m.locked[name] {
		return nil, pathError("lock", name, ErrLocked)
	}
	parent, found, last := m.find(name)
	if parent == nil {
		return nil, pathError("lock", name, ErrNotExist)
	}
	if found == nil {
		parent.changeEntries(entryChange{add: last, node: &node{}})
	}
	m.locked[name] = true
	return &memoryLock{m, name}, nil
}

type memoryLock struct {
	m    *Memory
	name string
}

func (l *memoryLock) Close() error {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	delete(l.m.locked, l.name)
	return nil
}

// Usage reports a small, empty disk. A log directory sizes its journal according to the disk's capacity, so this keeps
// the journal small in tests. Memory never runs out of space. Use Faulty to simulate a full disk.
func (m *Memory) Usage(string) (total, free int64, err error) { return 128 << 20, 128 << 20, nil }

func (m *Memory) handle(name string, n *node) *memoryFile {
	f := &memoryFile{m: m, node: n, name: name}
	if n.errors.heard {
		f.knownErrors = n.errors.count
	}
	f.refs.Store(1)
	return f
}

type memoryFile struct {
	m    *Memory
	node *node
	name string
	refs atomic.Int32

	knownErrors int // how many of the node's errors Sync will not report; guarded by m.mu
}

func (f *memoryFile) Name() string { return f.name }

func (f *memoryFile) ReadAt(p []byte, off int64) (int, error) {
	f.m.mu.RLock()
	defer f.m.mu.RUnlock()
	if off < 0 || off >= int64(len(f.node.data)) {
		return 0, io.EOF
	}
	n := copy(p, f.node.data[off:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *memoryFile) WriteAt(p []byte, off int64) (int, error) {
	f.m.notify("write", f.name)
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if off < 0 || off > math.MaxInt32 {
		return 0, pathError("write", f.name, syscall.EFBIG)
	}
	if len(p) > 0 {
		f.node.write(fileChange{offset: off, data: append([]byte(nil), p...)})
	}
	return len(p), nil
}

// WritevAt writes each buffer separately, so that a power cut can tear the write between them.
func (f *memoryFile) WritevAt(buffers [][]byte, offset int64) (int64, error) {
	var written int64
	for _, b := range buffers {
		n, err := f.WriteAt(b, offset+written)
		written += int64(n)
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

func (f *memoryFile) Size() (int64, error) {
	f.m.mu.RLock()
	defer f.m.mu.RUnlock()
	return int64(len(f.node.data)), nil
}

func (f *memoryFile) Truncate(size int64) error {
	f.m.notify("truncate", f.name)
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if size != int64(len(f.node.data)) {
		f.node.write(fileChange{offset: size})
	}
	return nil
}

func (f *memoryFile) Sync() error {
	f.m.notify("sync", f.name)
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	f.node.sync()
	return f.takeError()
}

func (f *memoryFile) Preallocate(int64, int64) error { return nil }
func (f *memoryFile) StartWriteback(int64, int64)    {}
func (f *memoryFile) Retain() bool                   { return retain(&f.refs) }
func (f *memoryFile) Release() error                 { f.refs.Add(-1); return nil }
func (f *memoryFile) Descriptor() (uintptr, bool)    { return 0, false }
