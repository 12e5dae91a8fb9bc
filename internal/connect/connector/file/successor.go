package file

// A file can be rotated several times while the source is stopped or slow. The files in between have the file's name with a number
// or a date after it, and are newer than the one that the source has finished.

import (
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// rotationSuffix matches what rotation adds to a name, such as .1, .2.gz or -20270131. The submatch is the compression.
var rotationSuffix = regexp.MustCompile(`^[._-]\d[\d._:T-]*?(\.gz|\.bz2|\.xz|\.zst|\.zip)?$`)

// counter matches the end of a name with logrotate's number, which is higher for older files.
var counter = regexp.MustCompile(`\.(\d{1,4})(\.gz)?$`)

func isCompressed(info fs.FileInfo) bool { return strings.HasSuffix(info.Name(), ".gz") }

// byAge puts the oldest file first. The names decide if the clock is too coarse.
func byAge(a, b fs.FileInfo) int {
	byName := strings.Compare(a.Name(), b.Name())
	if x, y := counter.FindStringSubmatch(a.Name()), counter.FindStringSubmatch(b.Name()); x != nil && y != nil {
		byName = cmp.Or(len(y[1])-len(x[1]), strings.Compare(y[1], x[1]), byName)
	}
	return cmp.Or(a.ModTime().Compare(b.ModTime()), byName)
}

// successor opens the file that follows a rotated one. It returns nil until one has content, since the writer may still have the
// old file open.
func (s *source) successor(finished fs.FileInfo) (*os.File, error) {
	named, err := os.Open(s.name) // first, so that the list below has it if it is rotated now
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	next, err := s.nextRotated(finished.ModTime(), finished)
	if next == nil && err == nil && sizeOf(named) > 0 {
		return named, nil
	}
	_ = named.Close() // it may be nil
	return next, err
}

func sizeOf(file *os.File) int64 {
	info, err := file.Stat()
	if err != nil {
		return 0
	}
	return info.Size()
}

// nextRotated opens the oldest rotated file with content that follows the marked one, or returns nil. The marked file was last
// modified at the given time. finished is nil if it is gone.
func (s *source) nextRotated(modified time.Time, finished fs.FileInfo) (*os.File, error) {
	hasPassed := false // the marked file
	for _, info := range s.rotatedSince(modified) {
		if finished != nil && os.SameFile(info, finished) {
			hasPassed = true
			continue
		}
		file, err := s.openNeighbour(info)
		if err != nil {
			return nil, err
		}
		isTie, size := info.ModTime().Equal(modified), sizeOf(file)
		isCopy := (isTie || isCompressed(info)) && size == s.mark.end && s.mark.isIn(file)
		if !isCopy && size > 0 && (hasPassed || !isTie) {
			return file, nil
		}
		hasPassed = hasPassed || isCopy
		_ = file.Close()
	}
	return nil, nil
}

// rotatedSince returns the rotated files that are not older than a time, the oldest first.
func (s *source) rotatedSince(modified time.Time) (files []fs.FileInfo) {
	for _, info := range s.neighbours() {
		suffix, isRotated := strings.CutPrefix(info.Name(), filepath.Base(s.name))
		parts := rotationSuffix.FindStringSubmatch(suffix)
		isOriginal := func(other fs.FileInfo) bool { return other.Name()+".gz" == info.Name() }
		switch {
		case !isRotated || parts == nil || info.ModTime().Before(modified):
		case slices.ContainsFunc(files, isOriginal): // it is being compressed
		case parts[1] == "" || isCompressed(info):
			files = append(files, info)
		case info.ModTime().After(modified):
			s.logger.Warn("cannot read a rotated file; compress such files with gzip", "file", info.Name())
		}
	}
	return files
}

// openNeighbour opens a file in the same directory. For a compressed one, it returns a temporary file with its content and time.
func (s *source) openNeighbour(info fs.FileInfo) (*os.File, error) {
	file, err := os.OpenFile(filepath.Join(filepath.Dir(s.name), info.Name()), os.O_RDONLY|syscall.O_NOFOLLOW, 0)
	if err != nil || !isCompressed(info) {
		return file, err
	}
	defer file.Close()
	plain, err := os.CreateTemp("", info.Name()+"-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(plain.Name())
	reader, err := gzip.NewReader(file)
	if err == nil {
		_, err = io.Copy(plain, reader)
	}
	if err = cmp.Or(err, os.Chtimes(plain.Name(), time.Time{}, info.ModTime())); err != nil {
		_ = plain.Close()
		return nil, fmt.Errorf("decompress the rotated file %s: %w; repair it or move it away, and restart the task", file.Name(), err)
	}
	return plain, nil
}
