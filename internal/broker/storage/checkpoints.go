package storage

import (
	"errors"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Four checkpoint files in the log directory each hold one offset per partition. Recovery after a crash starts from
// them:
//
//	recovery point   everything below it is in the log's synced files; recovery reads and checks only the rest
//	log start        the first readable offset
//	high watermark   never above the recovery point
//	cleaner offset   the first offset that compaction has not processed
//
// The files list all partitions, so each checkpoint rewrites them completely. For logs that this process has not opened
// yet, the checkpoint copies the offsets that the previous process wrote.

// checkpointOffsets is the content of the four files.
type checkpointOffsets struct {
	recoveryPoints, logStarts, highWatermarks, cleanerOffsets offsets
}

type checkpointFile struct {
	name    string
	offsets *offsets
}

func (c *checkpointOffsets) files() [4]checkpointFile {
	return [4]checkpointFile{
		{recoveryPointFile, &c.recoveryPoints},
		{logStartFile, &c.logStarts},
		{highWatermarkFile, &c.highWatermarks},
		{cleanerFile, &c.cleanerOffsets},
	}
}

// checkpoints owns the checkpoint files of a directory.
type checkpoints struct {
	fs                 vfs.FS
	path               string
	recoveryPointsLost bool // the recovery point file was missing or damaged; does not change after load
	logStartsLost      bool // the same for the log start offsets
	cleanerOffsetsLost bool // and for the cleaner offsets

	flushed atomic.Int64 // the bytes that the directory had flushed when the last checkpoint began
	early   atomic.Bool  // an early checkpoint or its pause is in progress
	loop    loop.Loop    // for early checkpoints

	writing sync.Mutex // held while a checkpoint is written; guards the field below
	closed  bool       // no more checkpoints are written: another process may own the directory

	mu       sync.Mutex        // guards the fields below
	unopened checkpointOffsets // offsets from the previous process, for logs that this process has not opened
	// listed contains the partitions that the files on disk list. A new log with the name of a deleted one must not
	// inherit its offsets, so the files are rewritten before such a log is created.
	listed map[kafka.TopicPartition]bool
}

// createCheckpointFiles writes empty checkpoint files into a new directory.
func createCheckpointFiles(fs vfs.FS, dir string) error {
	var files []vfs.FileContent
	for _, file := range new(checkpointOffsets).files() {
		files = append(files, vfs.FileContent{Name: path.Join(dir, file.name), Data: encodeCheckpoint(nil)})
	}
	return vfs.WriteFiles(fs, files)
}

// load reads the files that the previous process wrote. A missing or damaged file counts as empty. Without a recovery
// point, recovery reads and checks a log from its high watermark onward, or from its start if the high watermark is
// lost too.
func (c *checkpoints) load(logger *slog.Logger) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, file := range c.unopened.files() {
		values, err := readOffsets(c.fs, path.Join(c.path, file.name))
		if errors.Is(err, errBadCheckpoint) || errors.Is(err, vfs.ErrNotExist) {
			c.recoveryPointsLost = c.recoveryPointsLost || file.name == recoveryPointFile
			c.logStartsLost = c.logStartsLost || file.name == logStartFile
			c.cleanerOffsetsLost = c.cleanerOffsetsLost || file.name == cleanerFile
			logger.Warn("checkpoint file is missing or damaged", "directory", c.path, "error", err)
			err, values = nil, offsets{}
		}
		if err != nil {
			return err
		}
		*file.offsets = values
	}
	c.setListed(&c.unopened)
	return nil
}

// setListed records which partitions the files list. The caller holds mu.
func (c *checkpoints) setListed(written *checkpointOffsets) {
	c.listed = map[kafka.TopicPartition]bool{}
	for _, file := range written.files() {
		for tp := range *file.offsets { // any order
			c.listed[tp] = true
		}
	}
}

// forgetDeleted drops the offsets of a deleted log, unless a new log has been created with the same name. DeleteLog
// renames a log's directory; the directory argument is the new name. The names argument lists all entries of the parent
// directory.
func (c *checkpoints) forgetDeleted(directory string, names []string) {
	name := directory[:max(strings.LastIndexByte(directory, '.'), 0)]
	if tp, ok := parsePartitionDirectory(name); ok && !slices.Contains(names, name+"/") {
		c.forget(tp)
	}
}

// forget drops the offsets that the previous process wrote for a partition.
func (c *checkpoints) forget(tp kafka.TopicPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, file := range c.unopened.files() {
		delete(*file.offsets, tp)
	}
}

// copyUnopened returns the offsets of the logs that this process has not opened.
func (c *checkpoints) copyUnopened() checkpointOffsets {
	c.mu.Lock()
	defer c.mu.Unlock()
	copied := c.unopened
	for _, file := range copied.files() {
		*file.offsets = maps.Clone(*file.offsets)
	}
	return copied
}

// lastOffsets contains the offsets that the previous process checkpointed for one log.
type lastOffsets struct {
	recoveryPoint, logStart, highWatermark, cleanerOffset int64
	hasRecoveryPoint                                      bool
}

func (c *checkpoints) last(tp kafka.TopicPartition) lastOffsets {
	c.mu.Lock()
	defer c.mu.Unlock()
	recoveryPoint, ok := c.unopened.recoveryPoints[tp]
	return lastOffsets{
		recoveryPoint: recoveryPoint, hasRecoveryPoint: ok, logStart: c.unopened.logStarts[tp],
		highWatermark: c.unopened.highWatermarks[tp], cleanerOffset: c.unopened.cleanerOffsets[tp],
	}
}

// expect sets the offsets of a log that was copied into the directory, as if the previous process had written them.
func (c *checkpoints) expect(tp kafka.TopicPartition, o lastOffsets) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unopened.recoveryPoints[tp], c.unopened.logStarts[tp] = o.recoveryPoint, o.logStart
	c.unopened.highWatermarks[tp], c.unopened.cleanerOffsets[tp] = o.highWatermark, o.cleanerOffset
}

// lists reports whether the files on disk list a partition.
func (c *checkpoints) lists(tp kafka.TopicPartition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.listed[tp]
}

// write replaces the files. The caller holds c.writing.
func (c *checkpoints) write(written *checkpointOffsets) error {
	for _, file := range written.files() {
		if err := writeOffsets(c.fs, path.Join(c.path, file.name), *file.offsets); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setListed(written)
	return nil
}

// close waits for the checkpoint in progress, and prevents further ones.
func (c *checkpoints) close() {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.closed = true
}

// After a crash, recovery reads the records above the recovery points from the disk, even if they are in the page cache. So a
// directory that has flushed checkpointBytes writes a checkpoint early, but at most once in each earlyCheckpointPause.
const (
	checkpointBytes      = 128 << 20
	earlyCheckpointPause = time.Second
)

// checkpointIfBusy starts an early checkpoint in the background, if one is due.
func (d *Directory) checkpointIfBusy() {
	c, flushed := &d.checkpoints, d.flushedBytes()
	if flushed-c.flushed.Load() < checkpointBytes || !c.early.CompareAndSwap(false, true) {
		return
	}
	c.flushed.Store(flushed)
	c.loop.Do(func() {
		_ = d.Checkpoint() // it reports its errors to d.health
		c.loop.After(earlyCheckpointPause, func() {
			c.early.Store(false)
			d.checkpointIfBusy()
		})
	})
}

func (d *Directory) flushedBytes() (bytes int64) {
	for _, path := range FlushPaths {
		bytes += d.Flushed(path)
	}
	return bytes
}

// Checkpoint writes the leader epochs of each log, then the recovery points, log start offsets, high watermarks and
// cleaner offsets of all logs. After a crash, recovery reads only what was appended since the last checkpoint.
func (d *Directory) Checkpoint() error {
	d.checkpoints.writing.Lock()
	defer d.checkpoints.writing.Unlock()
	if d.checkpoints.closed {
		return nil // Close has written the final checkpoint
	}
	return d.checkpoint()
}

// checkpoint is like Checkpoint, but the caller holds checkpoints.writing, and it returns errClosed once the directory
// is closed.
func (d *Directory) checkpoint() error {
	return d.checkpointAt(func(l *Log) int64 { return l.synced.Load() })
}

// checkpointAt is like checkpoint, with the given recovery points. None may lie above its log's synced offset.
func (d *Directory) checkpointAt(recoveryPoint func(*Log) int64) error {
	switch {
	case d.checkpoints.closed:
		return errClosed
	case d.Failed() != nil:
		return kafka.KafkaStorageError
	}
	d.checkpoints.flushed.Store(d.flushedBytes())
	deleted := d.deletions.directories()
	// The offsets of the unopened logs are copied before the open logs are listed. A log that is opened between the two
	// steps then appears in both sets, and its offsets stay in the files.
	written := d.checkpoints.copyUnopened()
	logs := d.Logs()
	synced := make([]int64, len(logs))
	for i, l := range logs {
		// The recovery point is read before the epochs are written, so the epoch file contains every epoch that starts
		// below it.
		synced[i] = recoveryPoint(l)
	}
	if err := d.writeEpochs(logs); err != nil {
		return d.health.diskError(err)
	}
	for i, l := range logs {
		written.recoveryPoints[l.tp] = synced[i]
		written.logStarts[l.tp] = l.logStart.Load()
		// A follower can learn a high watermark that its own disk has not reached. If the checkpoint contained that
		// offset, the log would seem to have lost data after a crash.
		written.highWatermarks[l.tp] = min(l.highWatermark.Load(), synced[i])
		if to := l.rewriter.cleanedTo.Load(); to > 0 {
			written.cleanerOffsets[l.tp] = to
		} else {
			delete(written.cleanerOffsets, l.tp)
		}
		// If writing fails halfway, the file holds either the old recovery point or the new one.
		l.checkpointed.Store(max(l.checkpointed.Load(), synced[i]))
	}
	if err := d.checkpoints.write(&written); err != nil {
		return d.health.diskError(err)
	}
	d.deletions.setUnlisted(deleted)
	for i, l := range logs {
		l.recoverable.Store(synced[i])
		l.checkpointed.Store(synced[i])
	}
	return nil
}
