package storage

import (
	"errors"
	"path"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file has the writes that only test a disk: whether it answers, and whether it has room again.

const (
	probeFile      = ".probe"
	quotaProbeFile = ".quota-probe"
	// quotaProbeBytes is the room that a disk or its quota must have before the directory stops counting as full.
	quotaProbeBytes = 1 << 20
)

var errStuck = errors.New("the disk hangs")

// prober keeps the test writes from changing a directory that has been closed.
type prober struct {
	mu     sync.Mutex // held while a file is written, but not while it is synced
	closed bool
	own    []string // the files that this process has created
}

func (p *prober) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
}

// write writes to the start of a file, which it creates if necessary. The caller releases the file.
func (p *prober) write(fs vfs.FS, name string, data []byte) (vfs.File, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errClosed
	}
	file, err := p.open(fs, name)
	if err != nil {
		return nil, err
	}
	if _, err := file.WriteAt(data, 0); err != nil {
		return nil, errors.Join(err, file.Release())
	}
	return file, nil
}

// open opens or creates a file. It replaces one from an earlier process, whose next sync could report an error of that time.
func (p *prober) open(fs vfs.FS, name string) (vfs.File, error) {
	file, err := fs.Open(name)
	switch {
	case errors.Is(err, vfs.ErrNotExist):
	case err != nil, slices.Contains(p.own, name):
		return file, err
	default:
		if err := errors.Join(file.Release(), fs.Remove(name)); err != nil {
			return nil, err
		}
	}
	if !slices.Contains(p.own, name) {
		p.own = append(p.own, name)
	}
	return fs.Create(name)
}

// SetStuck records whether a call in the directory is overdue. While it is, any lock of its logs may be held for ever.
func (d *Directory) SetStuck(stuck bool) { d.health.stuck.Store(stuck) }

// Stuck returns what SetStuck has recorded.
func (d *Directory) Stuck() bool { return d.health.stuck.Load() }

// Touch writes and syncs a byte, so that a disk without other work has a call that can hang. A failed sync takes the
// directory offline, as any other does. Other errors are left to the writes that matter.
func (d *Directory) Touch() {
	if d.Failed() != nil {
		return
	}
	file, err := d.prober.write(d.fs, path.Join(d.path, probeFile), []byte{'\n'})
	if err != nil {
		return
	}
	defer file.Release()
	if err := syncDraft(file); err != nil && !vfs.IsNoSpace(err) {
		d.health.fail(err)
	}
}

// checkRoom finds out whether a full directory has room again. It may never get an append that would show that, because the
// controller keeps leaders and new replicas away from it. Only a write can tell, as the free space ignores quotas.
func (d *Directory) checkRoom() {
	if !d.Full() && !d.health.overQuota.Load() {
		return
	}
	if total, free, err := d.fs.Usage(d.path); err == nil && kafka.DiskFull(total, free) {
		return // the test would take the last space from the writes that need it
	}
	data := make([]byte, quotaProbeBytes)
	for i := range data {
		data[i] = byte(d.runtime.Rand().Uint32()) // zeros would take no space where the file system compresses
	}
	name := path.Join(d.path, quotaProbeFile)
	file, err := d.prober.write(d.fs, name, data)
	if err == nil {
		err = file.Release()
	}
	_ = d.fs.Remove(name) // after an error, the next check overwrites it
	if err == nil && !d.reserve.Short() {
		d.health.overQuota.Store(false)
		d.health.full.Store(false)
	}
}
