package main

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"time"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// inNamespaceVariable is set in the environment of a process that enterMountNamespace has started.
const inNamespaceVariable = "GREGOR_CHAOS_MOUNTS"

// enterMountNamespace restarts the program in a new mount namespace, unless it is already in one. The kernel
// removes all mounts in the namespace when its last process exits, even after a crash.
func enterMountNamespace() error {
	if os.Getenv(inNamespaceVariable) != "" {
		return unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("create a mount namespace: %w", err)
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	return unix.Exec(program, os.Args, append(os.Environ(), inNamespaceVariable+"=1"))
}

// newDisks creates a disk for each node under dir. If kind is "device", each disk is an ext4 file system on a
// fault-injecting device. If it is "tmpfs", each is an in-memory file system whose only fault is running out of space.
// If it is "dir", newDisks returns nil. "auto" uses the first of these kinds that works. If "device" does not work,
// newDisks also returns an error that explains why, even if another kind does work.
func newDisks(kind, dir string, nodes int) (disks, error) {
	switch kind {
	case "device":
		return newExt4Disks(dir, nodes)
	case "tmpfs":
		return newTmpfsDisks(dir, nodes)
	case "dir":
		return nil, nil
	case "auto":
		d, err := newExt4Disks(dir, nodes)
		if err == nil {
			return d, nil
		}
		d, tmpfsErr := newTmpfsDisks(dir, nodes)
		if tmpfsErr != nil {
			return nil, errors.Join(err, tmpfsErr)
		}
		return d, err
	}
	return nil, fmt.Errorf("unknown disk kind %q: use auto, device, tmpfs or dir", kind)
}

// tmpfsDisks are in-memory disks with no underlying device.
type tmpfsDisks struct{ dirs []string }

func newTmpfsDisks(dir string, nodes int) (disks, error) {
	d := &tmpfsDisks{}
	for node := range nodes {
		at := filepath.Join(dir, "disk-"+strconv.Itoa(node))
		err := os.MkdirAll(at, 0o700)
		if err == nil {
			err = unix.Mount("gregor-chaos", at, "tmpfs", 0, "size="+strconv.Itoa(diskSize))
		}
		if err != nil {
			_ = d.close()
			return nil, fmt.Errorf("mount a tmpfs: %w", err)
		}
		d.dirs = append(d.dirs, at)
	}
	return d, nil
}

func (d *tmpfsDisks) dir(node int) string                      { return d.dirs[node] }
func (d *tmpfsDisks) device(int) *device                       { return nil }
func (d *tmpfsDisks) cutPower(int, *rand.Rand, float64) error  { return errors.ErrUnsupported }
func (d *tmpfsDisks) flipBits(int, *rand.Rand, []string) error { return errors.ErrUnsupported }
func (d *tmpfsDisks) String() string                           { return "a 2 GiB tmpfs per node" }
func (d *tmpfsDisks) filler(node int) string                   { return filepath.Join(d.dirs[node], "filler") }

// free removes the file that fill created. The removal must be durable: otherwise a later power cut could bring the
// file back, and the disk would stay full for the rest of the run.
func (d *tmpfsDisks) free(node int) error {
	if err := os.Remove(d.filler(node)); err != nil {
		return err
	}
	return vfs.OS(false).SyncDir(d.dirs[node])
}

// fill allocates a file, in smaller and smaller pieces, until no space is left.
func (d *tmpfsDisks) fill(node int) error {
	f, err := os.OpenFile(d.filler(node), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	at := int64(0)
	for piece := int64(1 << 28); piece >= sectorSize; {
		switch err := unix.Fallocate(int(f.Fd()), 0, at, piece); {
		case err == nil:
			at += piece
		case errors.Is(err, unix.ENOSPC):
			piece /= 2
		case !errors.Is(err, unix.EINTR):
			return fmt.Errorf("fill a disk: %w", err)
		}
	}
	return nil
}

func (d *tmpfsDisks) close() (err error) {
	for _, dir := range d.dirs {
		err = errors.Join(err, unmount(dir))
	}
	return err
}

// unmount unmounts a directory. It retries for a while, because the kernel takes a moment to close the files of a
// killed process.
func unmount(dir string) error {
	var err error
	for range 50 {
		if err = unix.Unmount(dir, 0); !errors.Is(err, unix.EBUSY) {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	if err != nil {
		return fmt.Errorf("unmount %s: %w", dir, err)
	}
	return nil
}

// ext4Disks are ext4 file systems on fault-injecting devices. Each file system is on a loop device whose backing file
// lives in a FUSE file system served by this process. Every read, write and flush by ext4 therefore ends up calling a
// method on the device type.
type ext4Disks struct {
	tmpfsDisks // for the methods that need no device
	all        []*ext4Disk
}

type ext4Disk struct {
	*device
	fuseDir string
	store   *os.File
	server  *fuse.Server
}

func newExt4Disks(dir string, nodes int) (disks, error) {
	d := &ext4Disks{}
	for node := range nodes {
		err := d.add(dir, node)
		if err == nil {
			err = d.test(node, rand.New(rand.NewPCG(1, 1)))
		}
		if err != nil {
			return nil, errors.Join(err, d.close())
		}
	}
	return d, nil
}

func (d *ext4Disks) add(dir string, node int) error {
	name := strconv.Itoa(node)
	disk := &ext4Disk{fuseDir: filepath.Join(dir, "device-"+name)}
	at := filepath.Join(dir, "disk-"+name)
	err := errors.Join(os.MkdirAll(disk.fuseDir, 0o700), os.MkdirAll(at, 0o700))
	if err != nil {
		return err
	}
	if disk.store, err = createStore(disk.fuseDir+".img", diskSize); err != nil {
		return err
	}
	options := "nodiscard,lazy_itable_init=0,lazy_journal_init=0"
	if err = runTool("mkfs.ext4", "-q", "-F", "-b", strconv.Itoa(sectorSize), "-m", "0", "-E", options, disk.store.Name()); err != nil {
		return errors.Join(err, disk.store.Close())
	}
	disk.device = newDevice(disk.store)
	if disk.server, err = serveDevice(disk.device, diskSize, disk.fuseDir); err != nil {
		return errors.Join(err, disk.store.Close())
	}
	d.all, d.dirs = append(d.all, disk), append(d.dirs, at)
	if err := disk.mount(at); err != nil {
		d.dirs = d.dirs[:len(d.dirs)-1]
		return err
	}
	return nil
}

// mount mounts the file system through a free loop device. The kernel frees the device when the file system is
// unmounted.
func (d *ext4Disk) mount(at string) error {
	file, err := unix.Open(filepath.Join(d.fuseDir, deviceFileName), unix.O_RDWR|unix.O_CLOEXEC|unix.O_DIRECT, 0)
	if err != nil {
		return fmt.Errorf("open the device's backing file: %w", err)
	}
	defer unix.Close(file)
	control, err := unix.Open("/dev/loop-control", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open /dev/loop-control: %w", err)
	}
	defer unix.Close(control)
	for range 20 {
		number, err := unix.IoctlRetInt(control, unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return fmt.Errorf("find a free loop device: %w", err)
		}
		err = mountLoop(file, "/dev/loop"+strconv.Itoa(number), at)
		if !errors.Is(err, unix.EBUSY) {
			return err
		}
		// Another program has taken the loop device.
	}
	return errors.New("find a free loop device: lost the race to other programs 20 times")
}

func mountLoop(file int, path, at string) error {
	loop, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	defer unix.Close(loop)
	config := &unix.LoopConfig{Fd: uint32(file), Size: sectorSize}
	config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO
	if err := unix.IoctlLoopConfigure(loop, config); err != nil {
		return fmt.Errorf("configure %s: %w", path, err)
	}
	if status, err := unix.IoctlLoopGetStatus64(loop); err != nil || status.Flags&unix.LO_FLAGS_DIRECT_IO == 0 {
		return fmt.Errorf("%s does not support direct I/O, so its cache would survive a power cut (%v)", path, err)
	}
	if err := unix.Mount(path, at, "ext4", unix.MS_NOATIME, "errors=continue"); err != nil {
		return fmt.Errorf("mount %s: %w", path, err)
	}
	return nil
}

func (d *ext4Disks) device(node int) *device { return d.all[node].device }

func (d *ext4Disks) String() string {
	return "a 2 GiB ext4 file system per node, on a fault-injecting device"
}

func (d *ext4Disks) cutPower(node int, random *rand.Rand, loss float64) error {
	disk := d.all[node]
	disk.powerOff() // so that writes made during the unmount do not reach the disk
	if err := unmount(d.dirs[node]); err != nil {
		return err
	}
	if err := disk.powerOn(random, loss); err != nil {
		return fmt.Errorf("restore power to a disk: %w", err)
	}
	return disk.mount(d.dirs[node])
}

// flipBits unmounts the disk first, so that the files are dropped from the page cache.
func (d *ext4Disks) flipBits(node int, random *rand.Rand, files []string) error {
	disk := d.all[node]
	var offsets []int64
	for _, path := range files {
		offset, err := randomDeviceOffset(path, random)
		if err != nil {
			return err
		}
		if offset >= 0 {
			offsets = append(offsets, offset)
		}
	}
	if err := unmount(d.dirs[node]); err != nil {
		return err
	}
	for _, offset := range offsets {
		if err := disk.flipBit(offset, uint(random.IntN(8))); err != nil {
			return err
		}
	}
	return disk.mount(d.dirs[node])
}

func (d *ext4Disks) close() error {
	err := d.tmpfsDisks.close()
	for _, disk := range d.all {
		err = errors.Join(err, disk.server.Unmount(), disk.store.Close())
	}
	return err
}

// test checks that a power cut keeps synced data and loses unsynced data. If the kernel had another cache between the
// file system and the device, simulated power cuts would be meaningless.
func (d *ext4Disks) test(node int, random *rand.Rand) error {
	synced, unsynced := filepath.Join(d.dir(node), "synced"), filepath.Join(d.dir(node), "unsynced")
	text := []byte("test")
	f, err := os.Create(synced)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close(), os.WriteFile(unsynced, text, 0o600), d.cutPower(node, random, 1)); err != nil {
		return err
	}
	got, err := os.ReadFile(synced)
	if err != nil {
		return fmt.Errorf("the disk lost synced data in a power cut: %w", err)
	}
	if !bytes.Equal(got, text) {
		return fmt.Errorf("the disk lost synced data in a power cut: the file contains %q instead of %q", got, text)
	}
	if _, err := os.Stat(unsynced); err == nil {
		return errors.New("the disk kept unsynced data in a power cut")
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return os.Remove(synced)
}

const (
	fiemapRequest = 0xC020660B // FS_IOC_FIEMAP
	fiemapSync    = 1
)

// fiemap is struct fiemap from linux/fiemap.h, with one extent.
type fiemap struct {
	start, length                   uint64
	flags, mapped, count, reserved  uint32
	logical, physical, extentLength uint64
	_                               [2]uint64
	extentFlags                     uint32
	_                               [3]uint32
}

// randomDeviceOffset picks a random byte of a file and returns its offset on the device. It returns -1 for an empty
// file or a hole.
func randomDeviceOffset(path string, random *rand.Rand) (int64, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	if info.Size() == 0 {
		return -1, nil
	}
	offset := random.Int64N(info.Size())
	m := fiemap{start: uint64(offset), length: 1, flags: fiemapSync, count: 1}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), fiemapRequest, uintptr(unsafe.Pointer(&m))); errno != 0 {
		return 0, fmt.Errorf("find the extents of %s: %w", path, errno)
	}
	if m.mapped == 0 {
		return -1, nil
	}
	return int64(m.physical) + offset - int64(m.logical), nil
}
