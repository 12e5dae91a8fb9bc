package file

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// markField is the field of a position that contains a mark. Kafka Connect's positions have none.
const markField = host.PrivateField + "mark"

// markLength is how many bytes a mark covers.
const markLength = 1024

// mark recognizes a file after it has been renamed or copied. The zero mark fits every file.
type mark struct {
	inode uint64
	end   int64  // a position in the file
	sum   uint32 // of the bytes before end

	modified int64 // the file's time in Unix nanoseconds; 0 in the marks of earlier releases
}

func (m mark) String() string { return fmt.Sprintf("%d:%d:%d:%d", m.inode, m.end, m.sum, m.modified) }

func parseMark(value any) (m mark) {
	text, _ := value.(string)
	if fields, _ := fmt.Sscanf(text, "%d:%d:%d:%d", &m.inode, &m.end, &m.sum, &m.modified); fields < 3 || m.end < 0 {
		return mark{}
	}
	return m
}

func markOf(file *os.File, end int64) (mark, error) {
	info, err := file.Stat()
	if err != nil {
		return mark{}, err
	}
	covered := make([]byte, min(end, markLength))
	n, _ := file.ReadAt(covered, end-int64(len(covered))) // a file that is too short gets another sum
	return mark{inodeOf(info), end, crc32.ChecksumIEEE(covered[:n]), info.ModTime().UnixNano()}, nil
}

func inodeOf(info fs.FileInfo) uint64 { return uint64(info.Sys().(*syscall.Stat_t).Ino) }

// isIn reports whether a file has the content that was marked.
func (m mark) isIn(file *os.File) bool {
	now, err := markOf(file, m.end)
	return err == nil && now.sum == m.sum
}

// open opens the file to which the position belongs, wherever in its directory that is now. If it is gone, open starts
// over with the next file. It leaves s.file nil if there is none.
func (s *source) open() (err error) {
	named, err := os.Open(s.name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if s.file = named; s.mark.end == 0 {
		return nil
	}
	fits := false
	if named != nil {
		now, _ := markOf(named, s.mark.end)
		if now.inode == s.mark.inode && now.sum == s.mark.sum {
			return nil
		}
		fits = now.sum == s.mark.sum // it may be the same file on another machine, or a new one that begins alike
	}
	if old := s.findOld(fits); old != nil {
		_ = s.Close()
		s.file = old
		s.logger.Info("the file was rotated; finishing the old one first", "file", old.Name())
		return nil
	}
	if named == nil || fits {
		return nil
	}
	s.logger.Warn("the file was replaced and the old one is gone, with any lines that had not been read", "file", s.name)
	var next *os.File
	if s.mark.modified != 0 {
		next, err = s.nextRotated(time.Unix(0, s.mark.modified), nil)
	}
	if err == nil {
		s.file = nil
		s.begin(cmp.Or(next, named))
	}
	if next != nil {
		return named.Close()
	}
	return err
}

// findOld returns the marked file from among the file's neighbours. Unless exact is set, a copy whose name begins like
// the file's will do.
func (s *source) findOld(exact bool) *os.File {
	for _, copies := range []bool{false, !exact} {
		for _, info := range s.neighbours() {
			if inodeOf(info) != s.mark.inode && !(copies && s.isRotated(info)) {
				continue
			}
			if isCompressed(info) && info.ModTime().Unix() < time.Unix(0, s.mark.modified).Unix() { // not worth decompressing
				continue
			}
			file, err := s.openNeighbour(info)
			if err != nil {
				continue
			} else if s.mark.isIn(file) {
				return file
			}
			file.Close()
		}
	}
	return nil
}

// neighbours returns the other regular files in the file's directory, the oldest first. Links could lead to files that
// connectors may not read.
func (s *source) neighbours() (files []fs.FileInfo) {
	entries, _ := os.ReadDir(filepath.Dir(s.name))
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() && e.Name() != filepath.Base(s.name) {
			files = append(files, info)
		}
	}
	slices.SortFunc(files, byAge)
	return files
}

// isRotated reports whether a neighbour has a name such as rotation gives to old files.
func (s *source) isRotated(info fs.FileInfo) bool {
	return strings.HasPrefix(info.Name(), filepath.Base(s.name))
}
