package storage

import (
	"fmt"
	"path"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Creating logs
//
// A new log needs three syncs: of the file with its topic id, of its directory, and of the log directory. One log after
// another, a topic with thousands of partitions would take many seconds, most of them spent waiting for the disk. So
// logs are created in groups, and each step is taken for the whole group before the next one:
//
//  1. Create each log's directory with an empty segment, and write the topic id to a temporary file.
//  2. Sync these files together, and rename them. A crash therefore never leaves a partial topic id.
//  3. Sync the logs' directories together, and then the log directory, once.
//
// No log is used before the last step is complete. A crash before that leaves any subset of the directories and of
// their files, none of which has records. Opening such a log adds what is missing.

// Opening describes a log for OpenLogs, and receives the results that OpenLog would return.
type Opening struct {
	Partition kafka.TopicPartition
	ID        kafka.TopicID
	Options   Options

	Log    *Log
	Report RecoveryReport
	Err    error
}

// openGroup is like OpenLog for up to groupSize logs. It creates the new ones together.
func (d *Directory) openGroup(group []*Opening) {
	var fresh []*recovery
	var results []*Opening
	for _, o := range group {
		if len(group) > 1 && d.isNew(o.Partition) && d.spellings.claim(o.Partition) == nil {
			fresh, results = append(fresh, d.newRecovery(o.Partition, o.ID, o.Options)), append(results, o)
		}
	}
	if err := d.create(fresh); err == nil {
		for i, r := range fresh {
			results[i].Log, results[i].Report = r.register(), r.report
		}
	} else {
		d.failToOpen(fmt.Errorf("create logs in %s: %w", d.path, err))
	}
	for _, o := range group {
		if o.Log == nil { // it exists, or the group has failed; a full disk may still have space for some of the logs
			o.Log, o.Report, o.Err = d.OpenLog(o.Partition, o.ID, o.Options)
			if o.Err == nil {
				o.Log.chargeIndexes()
			}
		}
	}
}

// isNew reports whether OpenLog would create a log that has never had records.
func (d *Directory) isNew(tp kafka.TopicPartition) bool {
	has, err := d.has(tp)
	return !has && err == nil && !d.stopping.Load() && !d.IsOpen(tp)
}

// create creates the directories of new logs, and removes all of them again on failure.
func (d *Directory) create(group []*recovery) error {
	if len(group) == 0 {
		return nil
	}
	err := d.tryCreate(group)
	if err == nil {
		return nil
	}
	for _, r := range group {
		if r.log.segments.Load() != nil {
			r.log.close()
		}
		if d.fs.RemoveAll(r.log.path) != nil {
			d.leftovers.Store(true)
		} else {
			d.spellings.free(r.log.tp)
		}
	}
	return err
}

func (d *Directory) tryCreate(group []*recovery) error {
	ids := make([]vfs.FileContent, len(group))
	for i, r := range group {
		l := r.log
		if err := r.rewriteCheckpointsIfListed(); err != nil {
			return err
		}
		if err := d.journal.LogCreated(l.tp); err != nil {
			return err
		}
		d.deletions.disown(l.path)
		if err := d.fs.MkdirAll(l.path); err != nil {
			return err
		}
		if err := r.startEmpty(0); err != nil {
			return err
		}
		ids[i] = vfs.FileContent{Name: path.Join(l.path, topicIDFile), Data: encodeTopicID(l.id)}
	}
	if err := vfs.WriteFiles(d.fs, ids); err != nil { // it also syncs the logs' directories
		return err
	}
	return d.fs.SyncDir(d.path)
}

// rewriteCheckpointsIfListed ensures that the checkpoint files do not list a deleted log with the same name. Otherwise,
// after a crash, the new log would appear to have lost the old log's records.
func (r *recovery) rewriteCheckpointsIfListed() error {
	d := r.log.dir
	if !d.checkpoints.lists(r.log.tp) || r.durable > 0 || r.start > 0 {
		// Either the log is not listed, or it had data but its directory is gone. startEmpty reports the latter.
		return nil
	}
	d.checkpoints.writing.Lock()
	defer d.checkpoints.writing.Unlock()
	return d.checkpoint()
}

func encodeTopicID(id kafka.TopicID) []byte {
	return fmt.Appendf(nil, "version: 0\ntopic_id: %s\n", id)
}

func writeTopicID(fs vfs.FS, directory string, id kafka.TopicID) error {
	return vfs.ReplaceFile(fs, path.Join(directory, topicIDFile), encodeTopicID(id), true)
}
