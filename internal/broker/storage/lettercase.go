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
//
// A few disks even list all names in lower case. After a restart, Orders-0 would look like another topic's log there, so
// a log with a capital is refused before it gets any record.

// caseProbeFile exists only while probeCase runs.
const caseProbeFile = ".Case"

var errLowersCase = errors.New("the disk turns file names into lower case, so a topic with capitals needs another volume")

// ErrCaseCollision means that a log cannot have a directory, because another topic's log has that name in another case.
var ErrCaseCollision = errors.New("the disk ignores case")

// spellings records which log owns each directory name. It is empty unless the disk ignores case.
type spellings struct {
	ignoresCase bool // does not change after load
	lowersCase  bool // likewise

	mu     sync.Mutex                                    // guards the field below
	owners map[kafka.TopicPartition]kafka.TopicPartition // the keys are in lower case
}

// IgnoreCase reports whether the disk of any directory ignores case in file names.
func (s *Directories) IgnoreCase() bool {
	return slices.ContainsFunc(s.all, func(d *Directory) bool { return d.spellings.ignoresCase })
}

// CheckTopicNames returns an error if the disk of a directory cannot hold the logs of all these topics.
func CheckTopicNames(fs vfs.FS, dir string, topics []string) error {
	s := spellings{owners: map[kafka.TopicPartition]kafka.TopicPartition{}}
	if err := s.probeCase(fs, dir); err != nil {
		return err
	}
	for _, topic := range topics {
		tp := kafka.TopicPartition{Topic: topic}
		switch err := s.claim(tp); {
		case errors.Is(err, ErrCaseCollision):
			return fmt.Errorf("%w, so topics %q and %q need a case-sensitive volume", ErrCaseCollision, s.owners[lowerCase(tp)].Topic, topic)
		case err != nil:
			return fmt.Errorf("topic %q: %w", topic, err)
		}
	}
	return nil
}

// probeCase finds out what the disk does to the name of an empty file.
func (s *spellings) probeCase(fs vfs.FS, dir string) error {
	probe := path.Join(dir, caseProbeFile)
	_ = fs.Remove(probe) // a crash may have left it
	file, err := fs.Create(probe)
	if err != nil {
		return err
	}
	lower := strings.ToLower(caseProbeFile)
	if _, err := fs.Size(path.Join(dir, lower)); err == nil {
		s.ignoresCase = true
	}
	names, err := fs.List(dir)
	s.lowersCase = slices.Contains(names, lower)
	return errors.Join(err, file.Release(), fs.Remove(probe))
}

// load finds out whether the disk ignores case, and writes only if it does. names lists the log directory.
func (s *spellings) load(fs vfs.FS, dir string, names []string) error {
	_, err := fs.Size(path.Join(dir, strings.ToUpper(metaFile)))
	if errors.Is(err, vfs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	s.ignoresCase = true
	if err := s.probeCase(fs, dir); err != nil {
		return err
	}
	s.owners = map[kafka.TopicPartition]kafka.TopicPartition{}
	for _, name := range names {
		directory, isDirectory := strings.CutSuffix(name, "/")
		if tp, ok := parsePartitionDirectory(directory); ok && isDirectory {
			s.owners[lowerCase(tp)] = tp
		}
	}
	return nil
}

// claim makes a log the owner of its name, or says why the disk cannot hold it. The owner may claim its name again.
func (s *spellings) claim(tp kafka.TopicPartition) error {
	if !s.ignoresCase {
		return nil
	}
	if s.lowersCase && tp != lowerCase(tp) {
		return errLowersCase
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
