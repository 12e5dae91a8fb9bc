package storage

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/base/vfs/device"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// With several log directories, the simple approach is to look for a log in each directory, and to create the log if it
// is not found. But a directory can be missing, because its disk is not mounted, or empty, because its disk was
// replaced. The node would then create an empty log for a replica that the cluster believes to be complete.
//
// Instead, the node records where its logs are. For each log that is outside the first directory, the first directory
// holds a placement file (placements.go). The node cannot run without its first directory, and the controller notices
// if that directory is replaced. A log is not used before its placement is durable. After an interrupted move, the
// placement alone determines which copy of the log is the valid one.

var (
	// ErrDirectoryOffline means that a log is in a directory that has failed or is missing.
	ErrDirectoryOffline = errors.New("its log directory is offline")
	// ErrLogLost means that a log is no longer where it was placed.
	ErrLogLost = errors.New("its log is gone")
)

// Directories is the set of a node's log directories. It decides which of them holds each log.
type Directories struct {
	all        []*Directory // those that could be opened, in the configured order; they may have failed since
	unopened   []Unopened
	placements *placements
	trash      Trash

	cordoned atomic.Pointer[[]string] // see Cordon

	creating sync.Mutex // held while directories are chosen for new logs, until logCount includes those logs
}

// Unopened is a log directory that could not be opened.
type Unopened struct {
	Path string
	Err  error
}

// OpenDirectories opens log directories. If any directory other than the first is missing or broken, that directory
// stays offline until the process restarts.
func OpenDirectories(rt loop.Runtime, fs vfs.FS, paths []string, config DirectoryConfig) (*Directories, error) {
	first, err := OpenDirectory(rt, fs, paths[0], config)
	if err != nil {
		return nil, err
	}
	s := &Directories{all: []*Directory{first}}
	s.placements, err = loadPlacements(first)
	config.Reserve = nil // it is the first directory's
	for _, dir := range paths[1:] {
		if err == nil {
			err = s.add(dir, config)
		}
	}
	for _, d := range s.all {
		if err == nil {
			err = s.trash.load(d)
		}
	}
	if err != nil {
		_ = s.Close()
		return nil, err
	}
	for _, d := range s.all {
		d.device = device.Of(fs, path.Join(d.path, metaFile))
		d.flusher.maxLogs = max(d.flusher.maxLogs/len(s.all), 1)
	}
	return s, nil
}

// add opens another directory. It returns an error only for mistakes in the configuration.
func (s *Directories) add(dir string, config DirectoryConfig) error {
	first := s.First()
	var d *Directory
	_, err := first.fs.List(dir)
	if missing := errors.Is(err, vfs.ErrNotExist); missing && s.placements.usePath(dir) {
		err = fmt.Errorf("%s is missing: mount its disk; if the disk was replaced, create the directory", dir)
	} else if missing {
		err = vfs.MkdirAllSync(first.fs, dir)
	}
	if err == nil {
		d, err = OpenDirectory(first.runtime, first.fs, dir, config)
	}
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return fmt.Errorf("log directory %s is listed twice, or another node uses it", dir)
	case err != nil:
		first.logger.Error("log directory offline; check the disk and restart the node", "directory", dir, "error", err)
		s.unopened = append(s.unopened, Unopened{dir, err})
		return nil
	}
	twin := s.byID(d.Meta().DirectoryID)
	if s.all = append(s.all, d); twin != nil {
		return fmt.Errorf("log directory %s is a copy of %s: remove one of them from log.dirs", dir, twin.path)
	}
	return nil
}

// First returns the directory that identifies the node.
func (s *Directories) First() *Directory { return s.all[0] }

// All returns the directories that were opened. The caller must not change the slice.
func (s *Directories) All() []*Directory { return s.all }

// Unopened returns the directories that were offline from the start.
func (s *Directories) Unopened() []Unopened { return s.unopened }

// Online returns the directories that have not failed.
func (s *Directories) Online() []*Directory {
	return slices.DeleteFunc(slices.Clone(s.all), func(d *Directory) bool { return d.Failed() != nil })
}

// Cordon sets the paths of the directories that get no new logs (KIP-1066). Their existing logs are not affected.
func (s *Directories) Cordon(paths []string) { s.cordoned.Store(&paths) }

// Cordoned reports whether a directory is cordoned.
func (s *Directories) Cordoned(d *Directory) bool {
	paths := s.cordoned.Load()
	return paths != nil && slices.Contains(*paths, d.path)
}

// Find returns the directory with the given path. It returns kafka.LogDirNotFound if the path is not a log directory,
// and kafka.KafkaStorageError if the directory is offline.
func (s *Directories) Find(dir string) (*Directory, error) {
	dir = path.Clean(dir)
	i := slices.IndexFunc(s.all, func(d *Directory) bool { return d.path == dir })
	switch {
	case i >= 0 && s.all[i].Failed() == nil:
		return s.all[i], nil
	case i >= 0 || s.isUnopened(dir):
		return nil, kafka.KafkaStorageError
	}
	return nil, kafka.LogDirNotFound
}

func (s *Directories) isUnopened(dir string) bool {
	return slices.ContainsFunc(s.unopened, func(u Unopened) bool { return u.Path == dir })
}

func (s *Directories) byID(id kafka.TopicID) *Directory {
	if i := slices.IndexFunc(s.all, func(d *Directory) bool { return d.Meta().DirectoryID == id }); i >= 0 {
		return s.all[i]
	}
	return nil
}

// OpenLog opens a log in the directory that holds it, or creates it in the directory with the fewest logs. If the log
// was created earlier but cannot be reached now, the error is ErrDirectoryOffline or ErrLogLost.
func (s *Directories) OpenLog(tp kafka.TopicPartition, id kafka.TopicID, o Options) (*Log, RecoveryReport, error) {
	one := &Opening{Partition: tp, ID: id, Options: o}
	s.openGroup([]*Opening{one})
	return one.Log, one.Report, one.Err
}

// OpenLogs is like OpenLog for each of many different partitions, but creates new logs much faster; see create.go.
func (s *Directories) OpenLogs(all []*Opening) {
	for group := range slices.Chunk(all, s.First().groupSize()) {
		s.openGroup(group)
	}
}

func (s *Directories) openGroup(group []*Opening) {
	var unplaced []*Opening
	located := map[*Directory][]*Opening{}
	for _, o := range group {
		switch d, err := s.locate(o.Partition, o.ID); {
		case err != nil:
			o.Err = err
		case d == nil:
			unplaced = append(unplaced, o)
		default:
			located[d] = append(located[d], o)
		}
	}
	for _, d := range s.all {
		d.openGroup(located[d])
		for _, o := range located[d] {
			if o.Err != nil && d.Failed() != nil {
				o.Err = fmt.Errorf("%w: %w", ErrDirectoryOffline, o.Err)
			}
		}
	}
	if len(unplaced) > 0 {
		s.createLogs(unplaced)
	}
}

// Holds reports whether a directory has a log for a partition. It returns true if it cannot tell.
func (s *Directories) Holds(tp kafka.TopicPartition) bool {
	return slices.ContainsFunc(s.all, func(d *Directory) bool {
		_, err := d.fs.Size(path.Join(d.path, tp.String(), topicIDFile))
		return !errors.Is(err, vfs.ErrNotExist) && !d.spellings.collides(tp)
	})
}

// locate returns the directory that holds a log, or nil if the log is new.
func (s *Directories) locate(tp kafka.TopicPartition, id kafka.TopicID) (*Directory, error) {
	name := logName{id, tp.Partition}
	if at, ok := s.placements.get(name); ok {
		return s.follow(at, tp, name)
	}
	if len(s.all) == 1 {
		return s.First(), nil
	}
	for _, d := range s.all {
		has, err := d.has(tp)
		switch {
		case err != nil && (d == s.First() || d.Failed() == nil):
			return nil, err
		case has && d == s.First():
			return d, nil
		case has: // the process exited while it was creating the log, or the first directory was replaced
			return d, s.adopt(d, tp, name)
		}
	}
	return nil, nil
}

// adopt writes the placement for a log that a directory already has, unless the log belongs to an earlier topic with
// the same name.
func (s *Directories) adopt(d *Directory, tp kafka.TopicPartition, name logName) error {
	if id, err := readTopicID(d.fs, path.Join(d.path, tp.String())); err == nil && id != name.topic {
		return fmt.Errorf("%s in %s has topic id %s: %w", tp, d.path, id, ErrTopicIDMismatch)
	}
	return s.placements.set(name, d)
}

// follow returns the directory that a placement names, or an error if that directory is offline or no longer has the
// log.
func (s *Directories) follow(at placement, tp kafka.TopicPartition, name logName) (*Directory, error) {
	d := s.byID(at.directory)
	if d == nil && s.isUnopened(at.path) {
		return nil, fmt.Errorf("%w: %s", ErrDirectoryOffline, at.path)
	}
	if d != nil {
		has, err := d.has(tp)
		if d.Failed() != nil {
			return nil, fmt.Errorf("%w: %s", ErrDirectoryOffline, d.path)
		}
		if has && at.path != d.path {
			// The directory has been mounted elsewhere. Save the new path: after a restart, the node needs it to notice
			// if the directory is missing.
			_ = s.placements.set(name, d) // after an error, the placement still names d
		}
		if has || err != nil {
			return d, err
		}
	}
	return nil, fmt.Errorf("%w from %s", ErrLogLost, at.path)
}

// has reports whether a partition's log exists in the directory, or should exist there according to the checkpoints. It
// is meant for logs that are not open.
func (d *Directory) has(tp kafka.TopicPartition) (bool, error) {
	if d.Failed() != nil {
		return false, kafka.KafkaStorageError
	}
	_, err := d.fs.List(path.Join(d.path, tp.String()))
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return false, d.health.diskError(err)
	}
	exists := err == nil && !d.spellings.collides(tp)
	last := d.checkpoints.last(tp)
	return exists || last.recoveryPoint > 0 || last.highWatermark > 0, nil
}

// createLogs creates logs that have no directory yet, and records their placements.
func (s *Directories) createLogs(group []*Opening) {
	s.creating.Lock()
	defer s.creating.Unlock()
	chosen := s.distribute(group)
	for _, d := range s.all {
		d.openGroup(chosen[d])
		created := slices.DeleteFunc(chosen[d], func(o *Opening) bool { return o.Err != nil })
		if d == s.First() || len(created) == 0 {
			continue
		}
		names := make([]logName, len(created))
		for i, o := range created {
			names[i] = o.Log.name()
		}
		if err := s.placements.setAll(names, d); err != nil {
			for _, o := range created {
				if s.First().Failed() == nil { // otherwise, the placement may be on disk, so keep the log
					_ = d.DeleteLog(o.Log) // if this fails, the node adopts the log after a restart
				}
				o.Log, o.Err = nil, err
			}
		}
	}
}

// distribute assigns each new log to the directory with the fewest logs, preferring those that have room. It uses a
// cordoned directory only if no other is online: the controller has assigned the replica, so the log has to exist.
func (s *Directories) distribute(group []*Opening) map[*Directory][]*Opening {
	candidates := s.Online()
	if open := slices.DeleteFunc(slices.Clone(candidates), s.Cordoned); len(open) > 0 {
		candidates = open
	}
	if roomy := slices.DeleteFunc(slices.Clone(candidates), (*Directory).LowOnSpace); len(roomy) > 0 {
		candidates = roomy
	}
	candidates = withMostRoom(candidates)
	if len(candidates) == 0 { // opening the logs reports the failure
		candidates = s.all[:1]
	}
	chosen := map[*Directory][]*Opening{}
	for _, o := range group {
		best := slices.MinFunc(candidates, func(a, b *Directory) int {
			return a.logCount() + len(chosen[a]) - b.logCount() - len(chosen[b])
		})
		chosen[best] = append(chosen[best], o)
	}
	return chosen
}

// logCount returns roughly how many logs the directory has, including those that are not open yet.
func (d *Directory) logCount() int {
	open := d.openLogs()
	d.checkpoints.mu.Lock()
	defer d.checkpoints.mu.Unlock()
	return open + len(d.checkpoints.unopened.recoveryPoints)
}

// DeleteLog deletes a log and its placement. If the log's directory has failed, the files stay there, and the node
// treats them as a stray log after a restart.
func (s *Directories) DeleteLog(l *Log) error {
	if err := l.dir.DeleteLog(l); err != nil && l.dir.Failed() == nil {
		return err
	}
	return s.Forget(l.id, l.tp.Partition)
}

// Forget removes the placement of a log that is not open. The next OpenLog may then create an empty log.
func (s *Directories) Forget(id kafka.TopicID, partition int32) error {
	return s.placements.set(logName{id, partition}, s.First())
}

// ForgetOthers removes the placements of all logs for which wanted returns false.
func (s *Directories) ForgetOthers(wanted func(id kafka.TopicID, partition int32) bool) error {
	for _, name := range s.placements.names() {
		if !wanted(name.topic, name.partition) {
			if err := s.Forget(name.topic, name.partition); err != nil {
				return err
			}
		}
	}
	return nil
}

// Probe takes directories offline if they have been removed or unmounted. This check is needed because writes to files
// that are already open keep succeeding in such a directory.
func (s *Directories) Probe() {
	for _, d := range s.Online() {
		if _, err := d.fs.Size(path.Join(d.path, metaFile)); err != nil && !d.stopping.Load() {
			_ = d.health.diskError(err)
		}
	}
}

// StopRecovery calls StopRecovery on each directory.
func (s *Directories) StopRecovery() {
	for _, d := range s.all {
		d.StopRecovery()
	}
}

// Close closes all directories. It ignores errors from directories that had already failed, except for the first
// directory.
func (s *Directories) Close() (err error) {
	for _, d := range slices.Backward(s.all) {
		failed := d.Failed() != nil && d != s.First()
		if closing := d.Close(); !failed {
			err = errors.Join(err, closing)
		}
	}
	return err
}

// OpenFiles returns the number of open logs, and how many files they can keep open beside the node's connections.
func (s *Directories) OpenFiles() (logs, files int64) {
	for _, d := range s.all {
		logs += int64(d.openLogs())
	}
	return logs, vfs.FilesForLogs(s.First().fs)
}
