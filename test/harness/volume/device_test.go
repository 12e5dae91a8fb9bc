package volume

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
)

// memoryStore keeps the contents of a device in memory.
type memoryStore []byte

func (s memoryStore) ReadAt(b []byte, at int64) (int, error) {
	if n := copy(b, s[at:]); n < len(b) {
		return n, io.EOF
	}
	return len(b), nil
}

func (s memoryStore) WriteAt(b []byte, at int64) (int, error) { return copy(s[at:], b), nil }

// sectors returns n sectors that are filled with c.
func sectors(c byte, n int) []byte { return bytes.Repeat([]byte{c}, n*SectorSize) }

func newMemoryDevice(size int) *Device { return NewDevice(Cached, memoryStore(sectors(0, size))) }

func TestPowerCutLosesUnflushedWrites(t *testing.T) {
	d := newMemoryDevice(8)
	err := errors.Join(
		d.write(sectors('a', 2), 0), d.flush(),
		d.write(sectors('b', 1), 0), d.write(sectors('c', 1), 0), d.write(sectors('d', 1), 4*SectorSize))
	d.PowerOff()
	err = errors.Join(err, d.write(sectors('e', 8), 0), d.flush(), d.powerOn(rand.New(rand.NewPCG(1, 1)), 1))
	if err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 8*SectorSize)
	if err := d.read(got, 0); err != nil || !bytes.Equal(got, append(sectors('a', 2), sectors(0, 6)...)) {
		t.Fatalf("%v; sectors 0, 1 and 4 start with %q, %q and %q", err, got[0], got[SectorSize], got[4*SectorSize])
	}
	if err := errors.Join(d.write(sectors('f', 1), 0), d.read(got[:1], 0)); err != nil || got[0] != 'f' {
		t.Fatalf("write after the power cut: read %q, %v", got[0], err)
	}
}

func TestPowerCutTearsWrite(t *testing.T) {
	const size = 64
	d := newMemoryDevice(size)
	if err := d.write(sectors('a', size), 0); err != nil {
		t.Fatal(err)
	}
	d.PowerOff()
	if err := d.powerOn(rand.New(rand.NewPCG(1, 1)), 0.5); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, size*SectorSize)
	if err := d.read(got, 0); err != nil {
		t.Fatal(err)
	}
	kept := 0
	for n := range size {
		sector := got[n*SectorSize:][:SectorSize]
		switch {
		case bytes.Equal(sector, sectors('a', 1)):
			kept++
		case !bytes.Equal(sector, sectors(0, 1)):
			t.Fatalf("sector %d was partially written", n)
		}
	}
	if kept == 0 || kept == size {
		t.Fatalf("%d of %d sectors were kept, want some but not all", kept, size)
	}
}

func TestDeviceFailsOnlyFaultyOperations(t *testing.T) {
	d := newMemoryDevice(2)
	sector := make([]byte, SectorSize)
	d.Set(Faults{FailWrites: true})
	if d.write(sector, 0) == nil || d.flush() != nil || d.read(sector, 0) != nil {
		t.Error("FailWrites must fail writes only")
	}
	d.Set(Faults{FailFlushes: true})
	if d.write(sectors('a', 1), 0) != nil || d.flush() == nil {
		t.Error("FailFlushes must fail flushes only")
	}
	d.Set(Faults{FailReads: true})
	if d.read(sector, 0) == nil {
		t.Error("FailReads must fail reads")
	}
	d.PowerOff()
	if err := errors.Join(d.powerOn(rand.New(rand.NewPCG(1, 1)), 1), d.read(sector, 0)); err != nil || sector[0] != 0 {
		t.Errorf("a write survived a failed flush and a power cut: %q, %v", sector[0], err)
	}
	if err := errors.Join(d.flipBit(5, 3), d.read(sector, 0)); err != nil || sector[5] != 8 || sector[4] != 0 {
		t.Errorf("flipBit(5, 3): got %v, %v", sector[:8], err)
	}
}
