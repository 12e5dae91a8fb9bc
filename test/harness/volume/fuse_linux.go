package volume

import (
	"encoding/json"
	"fmt"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// deviceFS is a FUSE file system with two files. The kernel reads and writes a device through one, and the other
// reports the device's usage.
type deviceFS struct {
	fuse.RawFileSystem
	device *Device
	size   int64
}

const (
	deviceFileName = "disk"
	deviceInode    = 2 // 1 is the directory
	usageInode     = 3
	statBlockSize  = 512
)

var inodes = map[string]uint64{deviceFileName: deviceInode, usageFileName: usageInode}

// serveDevice mounts a deviceFS on a directory. The device then appears as the file "disk" in that directory.
func serveDevice(d *Device, size int64, dir string) (*fuse.Server, error) {
	options := &fuse.MountOptions{DirectMountStrict: true, FsName: "gregor-volume", Name: "volume", MaxWrite: 1 << 20,
		DisableXAttrs: true, MaxBackground: 64, DisableSplice: true} // the largest read does not fit into a pipe
	if d.WritesThrough() {
		allowBlockedThreads()
		options.ExtraCapabilities = fuse.CAP_ASYNC_DIO // without it, the loop device sends one request at a time
	}
	server, err := fuse.NewServer(&deviceFS{fuse.NewDefaultRawFileSystem(), d, size}, dir, options)
	if err != nil {
		return nil, fmt.Errorf("mount a FUSE file system: %w", err)
	}
	go server.Serve()
	if err := server.WaitMount(); err != nil {
		return nil, fmt.Errorf("wait for the FUSE file system: %w", err)
	}
	return server, nil
}

func (fs *deviceFS) attributes(node uint64, out *fuse.Attr) {
	out.Ino, out.Nlink, out.Mode = node, 1, fuse.S_IFDIR|0o700
	switch node {
	case usageInode:
		out.Mode = fuse.S_IFREG | 0o400
	case deviceInode:
		out.Mode, out.Size, out.Blocks = fuse.S_IFREG|0o600, uint64(fs.size), uint64(fs.size/statBlockSize)
	}
}

func (fs *deviceFS) String() string { return "device" }

func (fs *deviceFS) Lookup(_ <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	node, exists := inodes[name]
	if in.NodeId != fuse.FUSE_ROOT_ID || !exists {
		return fuse.ENOENT
	}
	out.NodeId = node
	fs.attributes(node, &out.Attr)
	return fuse.OK
}

func (fs *deviceFS) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	fs.attributes(in.NodeId, &out.Attr)
	return fuse.OK
}

// SetAttr accepts all changes, such as new timestamps, and ignores them.
func (fs *deviceFS) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	fs.attributes(in.NodeId, &out.Attr)
	return fuse.OK
}

func (fs *deviceFS) Open(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_DIRECT_IO
	return fuse.OK
}

func (fs *deviceFS) Read(_ <-chan struct{}, in *fuse.ReadIn, into []byte) (fuse.ReadResult, fuse.Status) {
	if in.NodeId == usageInode {
		return fs.readUsage(in)
	}
	into = into[:in.Size]
	if err := fs.device.read(into, int64(in.Offset)); err != nil {
		return nil, fuse.EIO
	}
	return fuse.ReadResultData(into), fuse.OK
}

// readUsage returns everything in the first read, because the text may have another length by the next one.
func (fs *deviceFS) readUsage(in *fuse.ReadIn) (fuse.ReadResult, fuse.Status) {
	if in.Offset > 0 {
		return fuse.ReadResultData(nil), fuse.OK
	}
	text, err := json.Marshal(fs.device.usage())
	if err != nil || len(text) > int(in.Size) {
		return nil, fuse.EINVAL
	}
	return fuse.ReadResultData(text), fuse.OK
}

func (fs *deviceFS) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if in.NodeId != deviceInode {
		return 0, fuse.EPERM
	}
	switch err := fs.device.write(data, int64(in.Offset)); {
	case err == errFull:
		return 0, fuse.Status(syscall.ENOSPC)
	case err != nil:
		return 0, fuse.EIO
	}
	return uint32(len(data)), fuse.OK
}

// Fsync flushes the device. A loop device calls it whenever its file system issues a flush.
func (fs *deviceFS) Fsync(<-chan struct{}, *fuse.FsyncIn) fuse.Status {
	if err := fs.device.flush(); err != nil {
		return fuse.EIO
	}
	return fuse.OK
}

// Flush is called when a file is closed. It does not flush the device.
func (fs *deviceFS) Flush(<-chan struct{}, *fuse.FlushIn) fuse.Status { return fuse.OK }

func (fs *deviceFS) StatFs(_ <-chan struct{}, _ *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	*out = fuse.StatfsOut{Blocks: uint64(fs.size / SectorSize), Bsize: SectorSize, NameLen: 255}
	return fuse.OK
}
