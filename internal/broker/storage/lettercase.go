package storage

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Disks that ignore case
//
// A log's directory is named after its topic. On a disk that ignores case, as a Mac's does, orders-0 and Orders-0 are one
// directory, so creating, moving or removing one log would destroy the other. The controller refuses such a pair of
// topics, but the pair can be older than this node, or than its disk.
//
// The topic id in the directory is no guard, because a directory that is being created has none yet. Instead, a log
// directory remembers how each name is spelled on the disk. A log claims its name before it touches any file, and
// frees the name when its directory is gone. The other log of a pair cannot be opened until then.

// ErrCaseCollision means that a log cannot have a directory, because another topic's log has that name in another case.
var ErrCaseCollision = errors.New("the disk ignores case")

// spellings records which log owns each directory name. It is empty unless the disk ignores case.
type spellings struct {
	ignoresCase bool // does not change after load

	mu     sync.Mutex                                    // guards the field below
	owners map[kafka.TopicPartition]kafka.TopicPartition // the keys are in lower case
}

// IgnoreCase reports whether the disk of any directory ignores case in file names.
func (s *Directories) IgnoreCase() bool {
	return slices.ContainsFunc(s.all, func(d *Directory) bool { return d.spellings.ignoresCase })
}

// load finds out, without a write, whether the disk ignores case. names lists the log directory.
func (s *spellings) load(fs vfs.FS, dir string, names []string) error {
	_, err := fs.Size(path.Join(dir, strings.ToUpper(metaFile)))
	if errors.Is(err, vfs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	s.ignoresCase = true
	s.owners = map[kafka.TopicPartition]kafka.TopicPartition{}
	for _, name := range names {
		directory, isDirectory := strings.CutSuffix(name, "/")
		if tp, ok := parsePartitionDirectory(directory); ok && isDirectory {
			s.owners[lowerCase(tp)] = tp
		}
	}
	return nil
}

// claim makes a log the owner of its name, or returns ErrCaseCollision. The owner may claim its name again.
func (s *spellings) claim(tp kafka.TopicPartition) error {
	if !s.ignoresCase {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if owner, ok := s.owners[lowerCase(tp)]; ok && owner != tp {
		return fmt.Errorf("%w, and topic %q has the directory %s", ErrCaseCollision, owner.Topic, owner)
	}
	s.owners[lowerCase(tp)] = tp
	return nil
}

// collides reports whether a log's path leads to the directory of another topic.
func (s *spellings) collides(tp kafka.TopicPartition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	owner, ok := s.owners[lowerCase(tp)]
	return ok && owner != tp
}

// free gives up the name that a log owns.
func (s *spellings) free(tp kafka.TopicPartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.owners, lowerCase(tp))
}

func lowerCase(tp kafka.TopicPartition) kafka.TopicPartition {
	tp.Topic = strings.ToLower(tp.Topic)
	return tp
}
