// Package volume emulates disks for tests and benchmarks: a file system on a block device that this process
// serves. The device can fail and lose power, and can keep the pace of a cloud's network volume.
//
// A Volume is ext4, XFS or btrfs on a loop device, whose backing file is in a FUSE file system. Every read, write and flush
// therefore ends in a method of Device. Mounting one needs Linux and root.
package volume

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// SectorSize is the unit that a device writes atomically.
const SectorSize = 4096

var (
	errIO   = errors.New("input/output error")
	errFull = errors.New("no space left on device")
)

// Kind says how a device behaves.
type Kind int

const (
	// Cached is a device with a volatile write cache, and as fast as its store. A power cut affects the writes since
	// the last flush.
	Cached Kind = iota
	// Cloud is a cloud's general-purpose volume, whose pace is described in pace.go. It has no write cache, so a power
	// cut affects only the writes in flight.
	Cloud
)

// Store holds the contents of a device. It must be safe for concurrent use.
type Store interface {
	io.ReaderAt
	io.WriterAt
}

// Device is a block device. In a power cut, each sector that is not yet durable is either kept or lost. A power cut can
// therefore tear a large write, or keep a later write and lose an earlier one.
type Device struct {
	store Store
	pace  *pace // nil for a device with a cache

	mu     sync.Mutex
	off    bool // the power is cut, so writes have no effect
	faults Faults
	// unflushed contains the old contents of each sector that was written to the cache since the last flush.
	unflushed map[int64]*[SectorSize]byte
	// A device without a cache changes its store only when a write completes, so it has no old contents to save.
	inFlight    []*request
	interrupted []request // the writes that were in flight when the power was cut
}

// request is a write to a device without a cache.
type request struct {
	data []byte
	at   int64
}

// Faults are a device's active faults. They stay in effect until they are replaced. On a device without a cache, each
// write is also a flush.
type Faults struct {
	FailReads, FailWrites, FailFlushes bool
	FlushDelay                         time.Duration
	FlushesWait                        <-chan struct{} // until it is closed, unless it is nil
	Overtaking                         float64         // the share of flushes that do not wait for FlushesWait
	// Writes that contain FailWritesOf fail, unless it is empty. That can hit the data of files and spare ext4's own journal,
	// without which the file system would stop working.
	FailWritesOf string
	Full         bool // failing writes report a lack of space, as on a thin volume whose pool is used up
}

// writeError returns the error for a write, or nil.
func (f Faults) writeError(p []byte) error {
	matches := f.FailWritesOf != "" && bytes.Contains(p, []byte(f.FailWritesOf))
	switch {
	case !f.FailWrites && !matches:
		return nil
	case f.Full:
		return errFull
	}
	return errIO
}

// delayFlush returns when the faults let a flush complete.
func (f Faults) delayFlush() {
	if f.FlushesWait != nil && rand.Float64() >= f.Overtaking {
		<-f.FlushesWait
	}
	time.Sleep(f.FlushDelay)
}

// NewDevice returns a device without faults.
func NewDevice(kind Kind, store Store) *Device {
	d := &Device{store: store, unflushed: map[int64]*[SectorSize]byte{}}
	if kind == Cloud {
		d.pace = &pace{}
	}
	return d
}

// WritesThrough reports whether a write is durable when it completes.
func (d *Device) WritesThrough() bool { return d.pace != nil }

// Set replaces the device's faults.
func (d *Device) Set(f Faults) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = f
}

func (d *Device) activeFaults() Faults {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.faults
}

// IsSlow reports whether a fault delays the flushes.
func (d *Device) IsSlow() bool { return d.activeFaults().FlushDelay > 0 }

func (d *Device) read(p []byte, at int64) error {
	if d.activeFaults().FailReads {
		return errIO
	}
	if d.pace != nil {
		defer sleepUntil(d.pace.admit(time.Now(), reading, len(p)))
	}
	n, err := d.store.ReadAt(p, at)
	if err == io.EOF {
		clear(p[n:])
		return nil
	}
	return err
}

func (d *Device) write(p []byte, at int64) error {
	if d.WritesThrough() {
		return d.writeThrough(&request{p, at})
	}
	return d.writeToCache(p, at)
}

// writeThrough holds no lock while it waits or copies, so that requests overlap.
func (d *Device) writeThrough(r *request) error {
	faults, powered := d.begin(r)
	if !powered {
		return nil
	}
	sleepUntil(d.pace.admit(time.Now(), writing, len(r.data)))
	faults.delayFlush()
	switch interrupted := d.end(r); {
	case interrupted:
		return nil
	case faults.FailFlushes:
		return errIO
	}
	if err := faults.writeError(r.data); err != nil {
		return err
	}
	_, err := d.store.WriteAt(r.data, r.at)
	return err
}

func (d *Device) begin(r *request) (faults Faults, powered bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.off {
		d.inFlight = append(d.inFlight, r)
	}
	return d.faults, !d.off
}

func (d *Device) end(r *request) (interrupted bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	i := slices.Index(d.inFlight, r)
	if i >= 0 {
		d.inFlight = slices.Delete(d.inFlight, i, i+1)
	}
	return i < 0
}

func (d *Device) writeToCache(p []byte, at int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.off {
		return nil
	}
	if err := d.faults.writeError(p); err != nil {
		return err
	}
	for n := at / SectorSize; n*SectorSize < at+int64(len(p)); n++ {
		if d.unflushed[n] != nil {
			continue
		}
		old := new([SectorSize]byte)
		if _, err := d.store.ReadAt(old[:], n*SectorSize); err != nil && err != io.EOF {
			return err
		}
		d.unflushed[n] = old
	}
	_, err := d.store.WriteAt(p, at)
	return err
}

// flush makes all previous writes durable.
func (d *Device) flush() error {
	d.activeFaults().delayFlush()
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.off:
		return nil
	case d.faults.FailFlushes:
		return errIO
	}
	clear(d.unflushed)
	return nil
}

// PowerOff cuts the power, and returns the number of writes that were in flight. From then on, writes succeed without
// effect, so the process that uses the device must already have been sent SIGKILL.
func (d *Device) PowerOff() (interrupted int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.inFlight {
		d.interrupted = append(d.interrupted, request{bytes.Clone(r.data), r.at})
	}
	interrupted = len(d.inFlight)
	d.off, d.inFlight = true, nil
	return interrupted
}

// powerOn restores the power and removes all faults. Each sector that was not durable is lost with the given
// probability.
func (d *Device) powerOn(random *rand.Rand, loss float64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range slices.Sorted(maps.Keys(d.unflushed)) {
		if random.Float64() >= loss {
			continue
		}
		if _, err := d.store.WriteAt(d.unflushed[n][:], n*SectorSize); err != nil {
			return err
		}
	}
	for _, r := range d.interrupted {
		if err := d.writePart(r, random, loss); err != nil {
			return err
		}
	}
	clear(d.unflushed)
	d.off, d.faults, d.interrupted = false, Faults{}, nil
	return nil
}

// writePart stores what a power cut has left of a write. Half of the writes are kept or lost as a whole, because
// a large write would otherwise hardly ever survive an earlier one that is lost.
func (d *Device) writePart(r request, random *rand.Rand, loss float64) error {
	unit := SectorSize
	if random.IntN(2) == 0 {
		unit = max(unit, len(r.data))
	}
	at := r.at
	for part := range slices.Chunk(r.data, unit) {
		if random.Float64() >= loss {
			if _, err := d.store.WriteAt(part, at); err != nil {
				return err
			}
		}
		at += int64(len(part))
	}
	return nil
}

// flipBit flips one bit in the byte at the given offset.
func (d *Device) flipBit(at int64, bit uint) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	var b [1]byte
	if _, err := d.store.ReadAt(b[:], at); err != nil {
		return err
	}
	b[0] ^= 1 << (bit % 8)
	_, err := d.store.WriteAt(b[:], at)
	return err
}
