package storage

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A stray is a log that the metadata does not know, although nothing shows that its topic was deleted. That happens
// after metadata has been lost or restored from a backup. The directory renames a stray, so that its name is free, and
// keeps it until an operator decides. A file inside it holds the offsets that the checkpoint files have for other logs.
//
// A partition with the stray's topic id and number can claim the stray as its log. The topic may have another name by
// then.

const (
	straySuffix = "-stray"
	strayFile   = "stray.metadata"
)

// Stray describes a stray.
type Stray struct {
	StoredPartition
	Start, End  int64
	LeaderEpoch int32 // the latest one; -1 if there is none
	LastEpoch   int32 // that of the last record; -1 if there is none
	Size        int64
	Path        string

	offsets lastOffsets
}

// HighWatermark returns the offset below which the stray's records were known to be committed.
func (s *Stray) HighWatermark() int64 { return s.offsets.highWatermark }

// Strays returns the directory's strays. The caller must not change the slice.
func (d *Directory) Strays() []Stray {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.strays
}

func (d *Directory) changeStrays(change func([]Stray) []Stray) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.strays = change(slices.Clone(d.strays))
}

// PrepareStray closes a log and describes it as a stray with the given topic id. No other goroutine may write to the
// log. The caller must then pass the result to SetAside.
func (d *Directory) PrepareStray(l *Log, id kafka.TopicID) (Stray, error) {
	err := l.syncDamaged()
	s := Stray{StoredPartition: StoredPartition{l.tp, id}, Start: l.LogStart(), End: l.End(), LeaderEpoch: l.LatestEpoch(),
		LastEpoch: l.EpochAt(l.End() - 1), Size: l.Size(), offsets: lastOffsets{recoveryPoint: l.synced.Load(), logStart: l.LogStart(),
			highWatermark: min(l.HighWatermark(), l.synced.Load()), cleanerOffset: l.rewriter.cleanedTo.Load()}}
	if err == nil {
		files := []vfs.FileContent{{Name: path.Join(l.path, strayFile), Data: s.encode()}}
		if !l.Damaged() {
			files = append(files, vfs.FileContent{Name: path.Join(l.path, leaderEpochFile), Data: l.epochs.encode()})
		}
		l.epochs.file.Lock()
		err = vfs.WriteFiles(d.essential, files)
		l.epochs.file.Unlock()
	}
	d.checkpoints.writing.Lock()
	defer d.checkpoints.writing.Unlock()
	if d.release(l); err != nil {
		d.checkpoints.expect(l.tp, s.offsets) // the next process tries again
		return s, fmt.Errorf("set %s aside: %w", l.tp, err)
	}
	return s, nil
}

// SetAside renames the directories of strays.
func (d *Directory) SetAside(strays []Stray) error {
	if len(strays) == 0 {
		return nil
	}
	// A new log with the same name must not inherit a stray's offsets.
	if err := d.Checkpoint(); err != nil {
		return err
	}
	var err error
	for i := range strays {
		s := &strays[i]
		s.Path, _ = d.uniqueName(s.TopicPartition, straySuffix)
		if err = d.essential.Rename(path.Join(d.path, s.TopicPartition.String()), s.Path); err != nil {
			strays = strays[:i]
			break
		}
		d.spellings.free(s.TopicPartition)
	}
	d.changeStrays(func(all []Stray) []Stray { return append(all, strays...) })
	if err = errors.Join(err, d.fs.SyncDir(d.path)); err != nil {
		return d.health.diskError(err)
	}
	return nil
}

// SetStrayID gives a stray another topic id.
func (d *Directory) SetStrayID(s Stray, id kafka.TopicID) error {
	s.TopicID = id
	if err := vfs.WriteFile(d.essential, path.Join(s.Path, strayFile), s.encode()); err != nil {
		return d.health.diskError(err)
	}
	d.changeStrays(func(all []Stray) []Stray {
		return append(slices.DeleteFunc(all, func(other Stray) bool { return other.Path == s.Path }), s)
	})
	return nil
}

// DiscardStrays deletes the strays that match, and returns how many there were.
func (d *Directory) DiscardStrays(match func(Stray) bool) (n int, err error) {
	for _, s := range d.Strays() {
		if !match(s) {
			continue
		}
		// The name must not look like that of a deleted partition, whose checkpointed offsets the next process drops.
		to := path.Join(d.path, fmt.Sprintf("%x%s", newUUID(d.runtime.Rand()), deletedSuffix))
		if err := d.takeStray(s, to); err != nil {
			return n, err
		}
		d.deletions.add(deletion{name: to, directory: true, unlisted: true})
		n++
	}
	return n, nil
}

func (d *Directory) takeStray(s Stray, to string) error {
	if err := d.essential.Rename(s.Path, to); err != nil {
		return d.health.diskError(err)
	}
	d.changeStrays(func(all []Stray) []Stray {
		return slices.DeleteFunc(all, func(other Stray) bool { return other.Path == s.Path })
	})
	if err := d.fs.SyncDir(d.path); err != nil {
		return d.health.diskError(err)
	}
	return nil
}

// ClaimStray makes the longest stray with a partition's topic id and number the partition's log, unless the partition
// has a log. It ignores strays with a leader epoch above maxEpoch.
func (s *Directories) ClaimStray(tp kafka.TopicPartition, id kafka.TopicID, maxEpoch int32) error {
	var best Stray
	var in *Directory
	for _, d := range s.all {
		for _, stray := range d.Strays() {
			if stray.TopicID == id && stray.Partition == tp.Partition && stray.LeaderEpoch <= maxEpoch &&
				d.Failed() == nil && (in == nil || stray.End > best.End) {
				best, in = stray, d
			}
		}
	}
	if _, placed := s.placements.get(logName{id, tp.Partition}); in == nil || placed {
		return nil
	}
	for _, d := range s.Online() {
		if has, err := d.has(tp); has || err != nil {
			return err
		}
	}
	if err := in.spellings.claim(tp); err != nil {
		return err
	}
	err := in.adoptStray(best, tp)
	isStillStray := slices.ContainsFunc(in.Strays(), func(other Stray) bool { return other.Path == best.Path })
	if isStillStray {
		in.spellings.free(tp)
	}
	return err
}

// adoptStray gives a stray the directory name of a partition.
func (d *Directory) adoptStray(s Stray, tp kafka.TopicPartition) error {
	var err error
	if d.checkpoints.lists(tp) { // as a deleted log
		err = d.Checkpoint()
	}
	if err == nil {
		err = errors.Join(d.journal.LogCreated(tp), writeTopicID(d.essential, s.Path, s.TopicID), d.fs.SyncDir(s.Path))
	}
	if err != nil {
		return d.health.diskError(err)
	}
	d.logger.Info("adopted log", "partition", tp.String(), "from", s.Path, "end", s.End)
	return d.takeStray(s, path.Join(d.path, tp.String()))
}

// loadStray reads the description of a stray that an earlier process has set aside.
func (d *Directory) loadStray(name string) {
	s, err := readStray(d.fs, path.Join(d.path, name))
	if err != nil {
		d.logger.Error("cannot read a log that was set aside; to adopt it, stop the node and rename it to TOPIC-PARTITION",
			"directory", path.Join(d.path, name), "error", err)
		return
	}
	d.strays = append(d.strays, s)
}

// offsetsOf returns the offsets that the previous process left for a log. Those of a former stray are in its own
// directory until the first checkpoint that lists the log.
func (d *Directory) offsetsOf(tp kafka.TopicPartition) lastOffsets {
	last := d.checkpoints.last(tp)
	if last.hasRecoveryPoint {
		return last
	}
	if s, err := readStray(d.fs, path.Join(d.path, tp.String())); err == nil {
		s.offsets.hasRecoveryPoint = true
		return s.offsets
	}
	return last
}

// StoredEpoch returns the latest leader epoch in the epoch file of a log that is not open, or -1.
func (d *Directory) StoredEpoch(tp kafka.TopicPartition) (int32, error) {
	epochs, err := readEpochs(d.fs, path.Join(d.path, tp.String()))
	if len(epochs) == 0 {
		return noEpoch, err
	}
	return epochs[len(epochs)-1].epoch, nil
}

const strayFormat = "%s %d %s %d %d %d %d %d %d %d %d"

func (s *Stray) encode() []byte {
	return encodeCheckpoint([]string{fmt.Sprintf(strayFormat, s.Topic, s.Partition, s.TopicID, s.Start, s.End, s.LeaderEpoch,
		s.LastEpoch, s.Size, s.offsets.recoveryPoint, s.offsets.highWatermark, s.offsets.cleanerOffset)})
}

func readStray(fs vfs.FS, directory string) (Stray, error) {
	s := Stray{Path: directory}
	data, err := vfs.ReadFile(fs, path.Join(directory, strayFile), 4096)
	if err != nil {
		return s, err
	}
	lines, err := decodeCheckpoint(data)
	if err != nil || len(lines) != 1 {
		return s, errBadCheckpoint
	}
	var id string
	if _, err := fmt.Sscanf(lines[0], strayFormat, &s.Topic, &s.Partition, &id, &s.Start, &s.End, &s.LeaderEpoch,
		&s.LastEpoch, &s.Size, &s.offsets.recoveryPoint, &s.offsets.highWatermark, &s.offsets.cleanerOffset); err != nil {
		return s, err
	}
	s.offsets.logStart = s.Start
	s.TopicID, err = kafka.ParseTopicID(id)
	return s, err
}
