package keyindex

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// databasePrefix begins the name of a database's directory. The rest is random: if a user deletes the state directory with its
	// lock, a task that is ending must not write to the files of its successor.
	databasePrefix = "keys-"
	// mergedLayers is the number of overlapping batches at which they are compacted. Each costs every lookup a search.
	mergedLayers = 6
	// maxLayers is the number at which writes wait for that.
	maxLayers = 2 * mergedLayers
)

// run holds the lock, the memory and the database for as long as the index lives.
func (x *Index) run(locked chan<- struct{}) error {
	lock, err := x.lock()
	if err != nil {
		return err
	}
	defer lock.Close()
	close(locked)
	dir, err := x.findDatabase()
	if err != nil {
		return err
	}
	cache := x.memory.join()
	defer x.memory.leave()
	defer x.count(0)
	x.fail(host.Guard(func() error { return x.use(dir, cache) }))
	if cause := context.Cause(x.life); cause != errClosed {
		x.host.Logger.Warn("deleting an index of keys", "reason", cause)
		if err := os.RemoveAll(dir); err != nil {
			x.host.Logger.Warn("cannot delete the index of keys; delete it yourself", "directory", dir, "error", err)
		}
	}
	return nil
}

func (x *Index) use(dir string, cache *pebble.Cache) (err error) {
	defer cache.Reserve(databaseBytes)()
	x.dir, x.options = dir, x.newOptions(cache)
	if x.db, err = pebble.Open(dir, x.options); err != nil {
		return err
	}
	x.serve()
	if context.Cause(x.life) == errClosed {
		err = x.flush()
	}
	err = errors.Join(err, x.db.Close())
	x.db, x.options = nil, nil
	return err
}

func (x *Index) lock() (io.Closer, error) {
	for x.life.Err() == nil {
		if err := os.MkdirAll(x.host.StateDir, 0o700); err != nil {
			return nil, err
		}
		lock, err := x.disk.system.Lock(filepath.Join(x.host.StateDir, host.StateLock))
		if !errors.Is(err, vfs.ErrLocked) {
			return lock, err
		}
		time.Sleep(pollInterval)
	}
	return nil, errClosed
}

// findDatabase returns the database's directory, which may not exist yet.
func (x *Index) findDatabase() (string, error) {
	entries, err := os.ReadDir(x.host.StateDir)
	name := databasePrefix + rand.Text()
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), databasePrefix) {
			name = entry.Name()
		}
	}
	return filepath.Join(x.host.StateDir, name), err
}

// newOptions suits sorted batches of hashes. Those do not compress. A batch reads each block at most once, and nearly all blocks of the
// small levels, so neither filters nor a large cache would help.
func (x *Index) newOptions(cache *pebble.Cache) *pebble.Options {
	o := &pebble.Options{
		FS: &guardedFS{FS: x.disk.files, fail: x.fail}, Logger: fatalErrors(x.fail), Cache: cache,
		FormatMajorVersion: pebble.FormatTableFormatV6, // the first in which a checksum covers the footer too
		DisableWAL:         true, MemTableSize: memTableBytes, MaxOpenFiles: 100, MaxManifestFileSize: 1 << 20, LBaseMaxBytes: 16 << 20,
		L0CompactionThreshold: 2 * mergedLayers, // Pebble counts each layer twice
		L0StopWritesThreshold: math.MaxInt32,    // see awaitCompaction
		EventListener: &pebble.EventListener{
			BackgroundError: x.failUnlessCancelled,
			DataCorruption:  func(info pebble.DataCorruptionInfo) { x.fail(info.Details) },
		},
	}
	o.Experimental.FileCacheShards = 1
	o.Experimental.ReadSamplingMultiplier = -1 // or else lookups would cause compactions
	for i := range o.Levels {
		o.Levels[i].BlockSize = 16 << 10
		o.Levels[i].Compression = func() *sstable.CompressionProfile { return sstable.NoCompression }
	}
	o.EnsureDefaults()
	return o
}

func (x *Index) failUnlessCancelled(err error) {
	if !errors.Is(err, pebble.ErrCancelledCompaction) {
		x.fail(err)
	}
}

// awaitCompaction holds back a write. Pebble's own wait would never end if compactions fail.
func (x *Index) awaitCompaction() {
	for x.db.Metrics().Levels[0].Sublevels >= maxLayers && x.life.Err() == nil {
		time.Sleep(pollInterval)
	}
}

// fatalErrors is a logger that ends the index instead of the process.
type fatalErrors func(error)

func (fatalErrors) Infof(string, ...any)                   {}
func (fatalErrors) Errorf(string, ...any)                  {}
func (fail fatalErrors) Fatalf(format string, args ...any) { fail(fmt.Errorf(format, args...)) }
