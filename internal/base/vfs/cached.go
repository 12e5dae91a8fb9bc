package vfs

// ReadCached fills p from a file if that needs no wait for a disk, and reports whether it has. It returns false if in
// doubt, and after an error. The caller then uses ReadAt where it may wait.
func ReadCached(file File, p []byte, offset int64) bool {
	f, ok := unwatched(file).(cachedReader)
	return ok && f.readCached(p, offset)
}

type cachedReader interface {
	readCached(p []byte, offset int64) bool
}

func (b *Buffer) readCached(p []byte, offset int64) bool {
	n, _ := b.ReadAt(p, offset)
	return n == len(p)
}

func (f *memoryFile) readCached(p []byte, offset int64) bool {
	n, _ := f.ReadAt(p, offset)
	return n == len(p)
}

func (t *Tail) readCached(p []byte, offset int64) bool {
	if offset+int64(len(p)) <= t.from.Load() {
		return ReadCached(t.File, p, offset)
	}
	if !t.mu.TryLock() { // its holder may be writing to the disk
		return false
	}
	written, n := t.readHeld(p, offset)
	t.mu.Unlock()
	return n == len(p) && (written == 0 || ReadCached(t.File, p[:written], offset))
}
