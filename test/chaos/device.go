package main

import (
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"time"
)

// sectorSize is the unit that a device writes atomically.
const sectorSize = 4096

var errIO = errors.New("input/output error")

// device is a block device with a volatile write cache. In a power cut, each sector that was written but not flushed is
// either kept or lost, independently of the other sectors. A power cut can therefore tear a large write, or keep a
// later write and lose an earlier one.
type device struct {
	store interface {
		io.ReaderAt
		io.WriterAt
	}

	mu sync.Mutex
	// unflushed contains the old contents of each sector that was written since the last flush.
	unflushed map[int64]*[sectorSize]byte
	off       bool // the power is cut, so writes have no effect
	deviceFaults
}

// deviceFaults are a device's active faults. They stay in effect until they are replaced.
type deviceFaults struct {
	failReads, failWrites, failFlushes bool
	flushDelay                         time.Duration
	flushesWait                        <-chan struct{} // until it is closed, unless it is nil
}

func newDevice(store interface {
	io.ReaderAt
	io.WriterAt
}) *device {
	return &device{store: store, unflushed: map[int64]*[sectorSize]byte{}}
}

func (d *device) set(f deviceFaults) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.deviceFaults = f
}

func (d *device) isSlow() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.flushDelay > 0
}

func (d *device) read(p []byte, at int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failReads {
		return errIO
	}
	n, err := d.store.ReadAt(p, at)
	if err == io.EOF {
		clear(p[n:])
		return nil
	}
	return err
}

func (d *device) write(p []byte, at int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.off:
		return nil
	case d.failWrites:
		return errIO
	}
	for n := at / sectorSize; n*sectorSize < at+int64(len(p)); n++ {
		if d.unflushed[n] != nil {
			continue
		}
		old := new([sectorSize]byte)
		if _, err := d.store.ReadAt(old[:], n*sectorSize); err != nil && err != io.EOF {
			return err
		}
		d.unflushed[n] = old
	}
	_, err := d.store.WriteAt(p, at)
	return err
}

// flush makes all previous writes durable.
func (d *device) flush() error {
	d.mu.Lock()
	delay, resumed := d.flushDelay, d.flushesWait
	d.mu.Unlock()
	if resumed != nil {
		<-resumed
	}
	if delay > 0 {
		time.Sleep(delay)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.off:
		return nil
	case d.failFlushes:
		return errIO
	}
	clear(d.unflushed)
	return nil
}

// powerOff cuts the power. The process that uses the device must already have been killed.
func (d *device) powerOff() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.off = true
}

// powerOn restores the power and removes all faults. Each sector that was not flushed is lost with the given
// probability.
func (d *device) powerOn(random *rand.Rand, loss float64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range sortedKeys(d.unflushed) {
		if random.Float64() >= loss {
			continue
		}
		if _, err := d.store.WriteAt(d.unflushed[n][:], n*sectorSize); err != nil {
			return err
		}
	}
	clear(d.unflushed)
	d.off, d.deviceFaults = false, deviceFaults{}
	return nil
}

// flipBit flips one bit in the byte at the given offset.
func (d *device) flipBit(at int64, bit uint) error {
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
