package file

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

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
}

func (m mark) String() string { return fmt.Sprintf("%d:%d:%d", m.inode, m.end, m.sum) }

func parseMark(value any) (m mark) {
	text, _ := value.(string)
	if _, err := fmt.Sscanf(text, "%d:%d:%d", &m.inode, &m.end, &m.sum); err != nil || m.end < 0 {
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
	return mark{inodeOf(info), end, crc32.ChecksumIEEE(covered[:n])}, nil
}

func inodeOf(info fs.FileInfo) uint64 { return uint64(info.Sys().(*syscall.Stat_t).Ino) }

// isIn reports whether a file has the content that was marked.
func (m mark) isIn(file *os.File) bool {
	now, err := markOf(file, m.end)
	return err == nil && now.sum == m.sum
}

// open opens the file to which the position belongs, wherever in its directory that is now. If it is gone, open starts
// over with the file that has the name. It leaves s.file nil if there is none.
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
		if now == s.mark {
			return nil
		}
		fits = now.sum == s.mark.sum // it may be the same file on another machine, or a new one that begins alike
	}
	if old := s.findOld(fits); old != nil {
		_ = s.Close()
		s.file = old
		s.logger.Info("the file was rotated; finishing the old one first", "file", old.Name())
	} else if named != nil && !fits {
		s.logger.Warn("the file was replaced and the old one is gone, with any lines that had not been read; reading the new one from its start", "file", s.name)
		s.position, s.mark, s.skipping = 0, mark{}, false
	}
	return nil
}

// findOld returns the marked file from among the file's neighbours. Unless exact is set, a copy whose name begins like
// the file's will do.
func (s *source) findOld(exact bool) *os.File {
	for _, copies := range []bool{false, !exact} {
		for _, info := range s.neighbours() {
			if inodeOf(info) != s.mark.inode && !(copies && s.isRotated(info)) {
				continue
			}
			file, err := os.OpenFile(filepath.Join(filepath.Dir(s.name), info.Name()), os.O_RDONLY|syscall.O_NOFOLLOW, 0)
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

// neighbours returns the other regular files in the file's directory. Links could lead to files that connectors may not
// read.
func (s *source) neighbours() (files []fs.FileInfo) {
	entries, _ := os.ReadDir(filepath.Dir(s.name))
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() && e.Name() != filepath.Base(s.name) {
			files = append(files, info)
		}
	}
	return files
}

// isRotated reports whether a neighbour has a name such as rotation gives to old files.
func (s *source) isRotated(info fs.FileInfo) bool {
	return strings.HasPrefix(info.Name(), filepath.Base(s.name))
}

// warnOfOthers logs the files that came between the one that the source has finished and the current one.
func (s *source) warnOfOthers(finished fs.FileInfo) {
	for _, info := range s.neighbours() {
		if s.isRotated(info) && info.ModTime().After(finished.ModTime()) {
			s.logger.Warn("the file seems to have been rotated more than once; not reading a file in between", "file", info.Name())
		}
	}
}
