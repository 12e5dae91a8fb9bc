package vfs

import (
	"crypto/rand"
	"errors"
)

// reserveFile is a file of a Reserve. btrfs frees an extent only as a whole, so no extent may span two pieces.
type reserveFile struct {
	fs     FS
	name   string
	target int64 // its full size; 0 until adopt
	fills  bool  // the file system allocates only what is written
}

// adopt sets the target, and empties a file for which an earlier process has wrongly trusted Preallocate.
func (f *reserveFile) adopt(target int64) error {
	f.target = target
	file, err := f.fs.Open(f.name)
	if errors.Is(err, ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Release()
	if isSparse(file) {
		return file.Truncate(0)
	}
	return nil
}

// hasMoreThan reports whether the file is larger than a share of its target.
func (f *reserveFile) hasMoreThan(share float64) bool {
	size, err := f.fs.Size(f.name)
	return err == nil && size > int64(share*float64(f.target))
}

// release frees the last piece.
func (f *reserveFile) release() error {
	file, err := f.fs.Open(f.name)
	if err != nil {
		return err
	}
	defer file.Release()
	size, err := file.Size()
	if err != nil {
		return err
	}
	err = file.Truncate(max(size-1, 0) / reservePiece * reservePiece)
	if errors.Is(err, ErrQuota) { // once a quota is used up, btrfs allows nothing but the removal of a whole file
		return f.fs.Remove(f.name)
	}
	if err != nil {
		return err
	}
	return file.Sync() // file systems reuse freed blocks only after the new size is durable
}

// refill grows the file by at most room bytes. It returns ErrNoSpace if the file is then still short of its target.
func (f *reserveFile) refill(room int64) error {
	size, err := f.fs.Size(f.name)
	switch {
	case err != nil && !errors.Is(err, ErrNotExist):
		return err
	case size >= f.target:
		return nil
	case room <= 0:
		return ErrNoSpace
	}
	file, err := f.fs.Open(f.name)
	if errors.Is(err, ErrNotExist) {
		file, err = f.fs.Create(f.name)
	}
	if err != nil {
		return err
	}
	defer file.Release()
	for limit := size + room; size < f.target; {
		if size >= limit {
			return ErrNoSpace
		}
		endOfPiece := size - size%reservePiece + reservePiece
		if size, err = f.grow(file, size, min(endOfPiece, limit, f.target)-size); err != nil {
			return err
		}
	}
	return nil
}

// grow allocates more bytes at the end of the file, and returns the new size.
func (f *reserveFile) grow(file File, size, more int64) (int64, error) {
	if !f.fills {
		switch done, err := allocate(file, size, more); {
		case err != nil:
			return size, err
		case done:
			return size + more, nil
		}
		f.fills, f.target = true, min(f.target, maxFilledReserve)
	}
	filling := make([]byte, max(min(more, f.target-size), 0))
	_, _ = rand.Read(filling) // it never fails; zeros would take no space where the file system compresses
	n, err := file.WriteAt(filling, size)
	return size + int64(n), err
}

// allocate extends a file without writing to it. If the file system cannot allocate space in that way, it leaves the size
// as it is, and returns false. ZFS accepts the request, but only checks that the space is free.
func allocate(file File, size, more int64) (done bool, _ error) {
	if err := preallocateAnywhere(file, size, more); IsNoSpace(err) {
		return false, err
	} else if err != nil {
		return false, nil
	}
	if err := file.Truncate(size + more); err != nil {
		return false, err
	}
	if isSparse(file) {
		return false, file.Truncate(size)
	}
	return true, nil
}

// preallocateAnywhere is like file.Preallocate, but also takes space on a file system that copies on write.
func preallocateAnywhere(file File, offset, length int64) error {
	if f, ok := file.(*watchedFile); ok {
		defer f.disk.quick.begin().end()
	}
	if f, ok := unwatched(file).(*osFile); ok {
		return preallocate(f, offset, length)
	}
	return file.Preallocate(offset, length)
}
