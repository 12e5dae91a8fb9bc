package volume

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// kernel sends requests to a deviceFS as the kernel does.
type kernel struct {
	t  *testing.T
	fs *deviceFS
}

func newKernel(t *testing.T, size int) kernel {
	return kernel{t, &deviceFS{fuse.NewDefaultRawFileSystem(), newMemoryDevice(size), int64(size * SectorSize)}}
}

func (k kernel) write(data []byte, at uint64) fuse.Status {
	in := &fuse.WriteIn{InHeader: fuse.InHeader{NodeId: deviceInode}, Offset: at, Size: uint32(len(data))}
	n, status := k.fs.Write(nil, in, data)
	if status.Ok() && int(n) != len(data) {
		k.t.Errorf("wrote %d of %d bytes without an error", n, len(data))
	}
	return status
}

func (k kernel) read(size, buffer int, at uint64) ([]byte, fuse.Status) {
	in := &fuse.ReadIn{InHeader: fuse.InHeader{NodeId: deviceInode}, Offset: at, Size: uint32(size)}
	result, status := k.fs.Read(nil, in, make([]byte, buffer))
	if !status.Ok() {
		return nil, status
	}
	return result.Bytes(make([]byte, buffer))
}

func (k kernel) sync() fuse.Status { return k.fs.Fsync(nil, &fuse.FsyncIn{}) }

func TestDeviceFSHasTheDeviceFile(t *testing.T) {
	k := newKernel(t, 8)
	var entry fuse.EntryOut
	if status := k.fs.Lookup(nil, &fuse.InHeader{NodeId: fuse.FUSE_ROOT_ID}, deviceFileName, &entry); !status.Ok() {
		t.Fatal(status)
	}
	if entry.NodeId != deviceInode || entry.Attr.Size != 8*SectorSize || entry.Attr.Blocks != 8*SectorSize/statBlockSize || entry.Attr.Mode&fuse.S_IFREG == 0 {
		t.Errorf("got file %+v", entry)
	}
	for name, parent := range map[string]uint64{"another": fuse.FUSE_ROOT_ID, deviceFileName: deviceInode} {
		if status := k.fs.Lookup(nil, &fuse.InHeader{NodeId: parent}, name, &entry); status != fuse.ENOENT {
			t.Errorf("lookup of %s in inode %d: got %v, want ENOENT", name, parent, status)
		}
	}
	var dir fuse.AttrOut
	if status := k.fs.GetAttr(nil, &fuse.GetAttrIn{InHeader: fuse.InHeader{NodeId: fuse.FUSE_ROOT_ID}}, &dir); !status.Ok() || dir.Mode&fuse.S_IFDIR == 0 {
		t.Errorf("got directory %+v, %v", dir.Attr, status)
	}
	// Without direct I/O, the kernel would cache the file, and the cache would survive a power cut.
	var open fuse.OpenOut
	if status := k.fs.Open(nil, &fuse.OpenIn{}, &open); !status.Ok() || open.OpenFlags&fuse.FOPEN_DIRECT_IO == 0 {
		t.Errorf("open: got flags %#x, %v", open.OpenFlags, status)
	}
}

func TestDeviceFSReadsWrittenData(t *testing.T) {
	k := newKernel(t, 4)
	if status := k.write(sectors('a', 2), SectorSize); !status.Ok() {
		t.Fatal(status)
	}
	// The kernel's buffer may be larger than the requested size.
	got, status := k.read(3*SectorSize, 16*SectorSize, 0)
	if want := append(sectors(0, 1), sectors('a', 2)...); !status.Ok() || !bytes.Equal(got, want) {
		t.Errorf("got %d bytes, %v", len(got), status)
	}
}

func TestOnlyFsyncFlushesDevice(t *testing.T) {
	k := newKernel(t, 2)
	statuses := []fuse.Status{k.write(sectors('a', 1), 0), k.sync(), k.write(sectors('b', 1), 0), k.fs.Flush(nil, &fuse.FlushIn{})}
	for _, status := range statuses {
		if !status.Ok() {
			t.Fatal(statuses)
		}
	}
	k.fs.device.PowerOff()
	if err := k.fs.device.powerOn(rand.New(rand.NewPCG(1, 1)), 1); err != nil {
		t.Fatal(err)
	}
	if got, status := k.read(SectorSize, SectorSize, 0); !status.Ok() || !bytes.Equal(got, sectors('a', 1)) {
		t.Errorf("got %q, %v", got[:1], status)
	}
}

func TestDeviceFaultsBecomeEIO(t *testing.T) {
	k := newKernel(t, 2)
	try := map[string]func() fuse.Status{
		"read":  func() fuse.Status { _, status := k.read(SectorSize, SectorSize, 0); return status },
		"write": func() fuse.Status { return k.write(sectors('a', 1), 0) },
		"flush": k.sync,
	}
	for failing, faults := range map[string]Faults{"read": {FailReads: true}, "write": {FailWrites: true}, "flush": {FailFlushes: true}} {
		k.fs.device.Set(faults)
		for what, do := range try {
			if status := do(); (status == fuse.EIO) != (what == failing) || status != fuse.EIO && !status.Ok() {
				t.Errorf("a device that fails to %s: %s returned %v", failing, what, status)
			}
		}
	}
	k.fs.device.Set(Faults{})
	for what, do := range try {
		if status := do(); !status.Ok() {
			t.Errorf("a device without faults: %s returned %v", what, status)
		}
	}
}
