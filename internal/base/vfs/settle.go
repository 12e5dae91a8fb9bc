package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"syscall"
)

// What a process inherits from its predecessor
//
// A killed process leaves writes that were never synced. The simple approach is to read and sync the file, and then call
// its contents durable. On Linux, that fails after a write error. The kernel marks the pages that it could not write as
// clean, and keeps them. Reads find the bytes and the next sync succeeds, but the bytes vanish with the cache. The new
// process cannot count on hearing of the error, because the old one may have heard of it just before it died.
//
// Dropping the cache is no answer. A socket can hold pages there after sendfile, and ext4 may refuse to read the failed blocks
// until it is mounted again. Writing everything again needs free space where the file system copies on write.
//
// So the new process settles these bytes: it reads the disk past the cache, writes again what differs or is unreadable, and
// checks the result. Where it cannot read past the cache, it writes them all.

// settleChunk is the size of the largest pages in the cache. Evict spares a page that is only partly in its range.
const settleChunk = 2 << 20

var chunks = sync.Pool{New: func() any { return new([settleChunk]byte) }}

var errDiffers = errors.New("the disk holds other bytes than were written")

// Settle prepares a file so that the next Sync makes p durable, which the caller has read at the given position. It reports
// whether the disk lacked any of these bytes. The caller must be the only user of the open file.
func Settle(file File, p []byte, at int64) (repaired bool, err error) {
	for len(p) > 0 && err == nil {
		part := p[:min(int64(len(p)), restOfChunk(at))]
		switch mismatch := checkDisk(file, part, at); {
		case errors.Is(mismatch, errors.ErrUnsupported):
			_, err = file.WriteAt(part, at)
		case mismatch != nil:
			repaired, err = true, repair(file, part, at)
		}
		p, at = p[len(part):], at+int64(len(part))
	}
	return repaired, err
}

// SettleRange is like Settle for what the file now has between two positions.
func SettleRange(file File, from, to int64) (repaired bool, err error) {
	buffer := chunks.Get().(*[settleChunk]byte)
	defer chunks.Put(buffer)
	for at := from; at < to; at += restOfChunk(at) {
		cached := buffer[:min(to-at, restOfChunk(at))]
		if n, err := file.ReadAt(cached, at); n < len(cached) {
			return repaired, err
		}
		lacked, err := Settle(file, cached, at)
		if err != nil {
			return repaired, err
		}
		repaired = repaired || lacked
	}
	return repaired, nil
}

func restOfChunk(at int64) int64 { return settleChunk - at%settleChunk }

// repair writes bytes within one chunk, and checks the result. A page can remember a wrong state of its blocks from the failed
// write, so a second attempt goes through new pages.
func repair(file File, p []byte, at int64) error {
	write := func() error {
		if _, err := file.WriteAt(p, at); err != nil {
			return err
		}
		return checkDisk(file, p, at)
	}
	err := write()
	if errors.Is(err, errDiffers) {
		file.Evict(at-at%settleChunk, settleChunk)
		err = write()
	}
	if err != nil {
		return fmt.Errorf("repeat a failed write to %s: %w", file.Name(), err)
	}
	return nil
}

// checkDisk returns nil if the disk holds p at the given position.
func checkDisk(file File, p []byte, at int64) error {
	stored := chunks.Get().(*[settleChunk]byte)
	defer chunks.Put(stored)
	if n, err := file.ReadDisk(stored[:len(p)], at); n < len(p) {
		return err
	}
	if !bytes.Equal(stored[:len(p)], p) {
		return errDiffers
	}
	return nil
}

// WithRemountAdvice adds the remedy to an error of recovery that an earlier failed write can cause.
func WithRemountAdvice(err error) error {
	if !errors.Is(err, syscall.EIO) && !errors.Is(err, errDiffers) {
		return err
	}
	return fmt.Errorf("%w; if the disk works again, unmount and mount its file system, or restart the machine", err)
}

// Uncached returns a view of a file whose ReadAt reads the disk. Both share their references. The caller must be the only user
// of the open file.
func Uncached(file File) File { return uncachedFile{file} }

type uncachedFile struct{ File }

func (f uncachedFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.ReadDisk(p, offset)
	if !errors.Is(err, errors.ErrUnsupported) {
		return n, err
	}
	f.Evict(offset-offset%DirectBlock, int64(len(p))+2*DirectBlock)
	return f.File.ReadAt(p, offset)
}
