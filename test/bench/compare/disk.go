package main

// This file measures the disk alone: how fast it stores a producer's bytes with fsync, without a broker.

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/test/bench/payload"
	"github.com/gregorhq/gregor/test/bench/prewarm"
)

// diskAlone stands in the place of a system's name.
const diskAlone = "disk with fsync"

// diskWrite is the size of each write. With smaller ones, the figure would show the latency of fsync, not the bandwidth.
const diskWrite = 64 << 20

// diskTurn stores as many bytes as the busiest system did in its last turn, and appends the figures to the disk's result.
func (b *bench) diskTurn(w workload, disk *result, systems []*result) error {
	busiest := busiestTurn(systems)
	if busiest == nil {
		return nil
	}
	b.settle()
	bytes := busiest.storedMB() * 1e6
	prewarm.File(filepath.Join(b.scratch, "disk-alone.prewarm"), min(2*bytes, maxPrewarm))
	stored, took, err := storeCopies(vfs.OS(false), b.replicaDirs(), payload.Random(diskWrite), bytes, b.turnLength())
	b.settle()
	if err != nil {
		progress("  %-30s failed: %v", diskAlone, err)
		disk.Failure = err.Error()
		return fmt.Errorf("%s: %s: %w", w.name, diskAlone, err)
	}
	f := diskFigures(stored, took, busiest, w.columns[0])
	disk.Turns = append(disk.Turns, f)
	progress("  %-30s %s", diskAlone, f.brief(w.columns))
	return nil
}

// storedMB returns how much one replica stored in a turn. On a volume, mb_per_s counts the drain too.
func (f figures) storedMB() float64 { return f["mb_per_s"] * (f["seconds"] + f["drain_s"]) }

// busiestTurn returns the one among the systems' last turns that stored the most, or nil if none stored anything.
func busiestTurn(systems []*result) (busiest figures) {
	for _, s := range systems {
		if s.Failure != "" || len(s.Turns) == 0 {
			continue
		}
		last := s.Turns[len(s.Turns)-1]
		if last.storedMB() > busiest.storedMB() {
			busiest = last
		}
	}
	return busiest
}

// diskFigures returns the disk's rate in MB/s, and in the unit of a column, such as records_per_s. A system's turn tells how
// many of those make a megabyte.
func diskFigures(bytes float64, took time.Duration, turn figures, column string) figures {
	f := figures{"seconds": took.Seconds()}
	f["mb_per_s"] = bytes / 1e6 / took.Seconds()
	perMB := turn[column] / turn["mb_per_s"]
	f[column] = f["mb_per_s"] * perMB
	return f
}

// replicaDirs returns a directory for each node, on the disk that has the node's data.
func (c config) replicaDirs() []string {
	if c.onVolumes() {
		return c.volumes
	}
	dirs := make([]string, c.nodes())
	for i := range dirs {
		dirs[i] = c.scratch
	}
	return dirs
}

// storeCopies writes a file into each directory, and then removes the files. Like replicas, the copies are written at the same
// time, and a write counts once all have synced it. So copies that share a disk also share its bandwidth. storeCopies stops
// after the write that reaches bytes or limit. It returns the size of one copy.
func storeCopies(fs vfs.FS, dirs []string, block []byte, bytes float64, limit time.Duration) (stored float64, took time.Duration, err error) {
	var files []vfs.File
	for i, dir := range dirs {
		name := filepath.Join(dir, fmt.Sprint("disk-alone-", i))
		file, createErr := fs.Create(name)
		if createErr != nil {
			return 0, 0, createErr
		}
		// fs.Remove would free a large file in the background, during the next system's turn.
		defer func() { err = errors.Join(err, file.Release(), os.Remove(name)) }()
		files = append(files, file)
	}
	return appendUntil(files, block, bytes, limit)
}

// appendUntil does the writes of storeCopies.
func appendUntil(files []vfs.File, block []byte, bytes float64, limit time.Duration) (stored float64, took time.Duration, err error) {
	began := time.Now()
	for {
		var writers errgroup.Group
		for _, file := range files {
			writers.Go(func() error { return writeSynced(file, block, int64(stored)) })
		}
		if err := writers.Wait(); err != nil {
			return 0, 0, err
		}
		stored += float64(len(block))
		took = time.Since(began)
		if stored >= bytes || took >= limit {
			return stored, took, nil
		}
	}
}

// writeSynced goes through the page cache, as the brokers do. Direct writes reached only 60% of that rate on a virtual disk.
func writeSynced(file vfs.File, block []byte, offset int64) error {
	if _, err := file.WriteAt(block, offset); err != nil {
		return err
	}
	return file.Sync()
}
