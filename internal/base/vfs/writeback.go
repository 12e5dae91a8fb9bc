package vfs

import (
	"bytes"
	"maps"
	"path"
	"slices"
)

// This file makes a Memory fail as Linux does. After a failed writeback, the bytes stay readable until they are evicted, but no
// sync makes them durable. One Sync of each open file returns the error. A file that is opened later gets the error only if
// no caller has heard of it yet.

// writebackErrors is a file's record of failed writebacks.
type writebackErrors struct {
	count int
	last  error
	heard bool // a caller has received the last one
}

// FailWriteback loses the unsynced writes to all files whose path matches, as if the kernel had failed to write them
// in the background. It returns the number of files that had such writes.
func (m *Memory) FailWriteback(match func(name string) bool, err error) (files int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root.eachFile("/", func(name string, n *node) {
		if slices.ContainsFunc(n.pending, fileChange.isDirty) && match(name) {
			n.failWriteback(err)
			files++
		}
	})
	return files
}

// EvictAll empties the cache of all bytes that have failed to reach the disk.
func (m *Memory) EvictAll() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root.eachFile("/", func(_ string, n *node) { n.data = n.stored() })
}

// FailSync does to a file what a sync does that fails with err, and returns err. It affects only the files of a Memory.
func FailSync(file File, err error) error {
	if f, ok := file.(*memoryFile); ok {
		f.m.mu.Lock()
		defer f.m.mu.Unlock()
		f.node.failWriteback(err)
		_ = f.takeError() // that is err
	}
	return err
}

func (n *node) eachFile(name string, visit func(string, *node)) {
	if !n.isDirectory() {
		visit(name, n)
	}
	for _, child := range slices.Sorted(maps.Keys(n.entries)) {
		n.entries[child].eachFile(path.Join(name, child), visit)
	}
}

func (c fileChange) isDirty() bool { return c.data != nil && !c.failed }

func (n *node) failWriteback(err error) {
	for i := range n.pending {
		n.pending[i].failed = n.pending[i].data != nil
	}
	n.errors = writebackErrors{count: n.errors.count + 1, last: err}
}

// stored returns what the disk will hold after the next sync.
func (n *node) stored() []byte {
	if n.errors.count == 0 {
		return n.data
	}
	data := bytes.Clone(n.stable)
	for _, c := range n.pending {
		data = c.apply(data)
	}
	return data
}

// takeError returns the last error, unless the open file has returned it before. The caller holds the Memory's mutex.
func (f *memoryFile) takeError() error {
	errors := &f.node.errors
	if f.knownErrors == errors.count {
		return nil
	}
	f.knownErrors, errors.heard = errors.count, true
	return pathError("sync", f.name, errors.last)
}

func (f *memoryFile) DiscardErrors() {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	_ = f.takeError()
}

func (f *memoryFile) ReadDisk(p []byte, offset int64) (int, error) {
	f.m.mu.RLock()
	defer f.m.mu.RUnlock()
	return bytes.NewReader(f.node.stored()).ReadAt(p, offset)
}

func (f *memoryFile) Evict(offset, length int64) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if end := min(offset+length, int64(len(f.node.data))); offset < end {
		copy(f.node.data[offset:end], f.node.stored()[offset:])
	}
}
