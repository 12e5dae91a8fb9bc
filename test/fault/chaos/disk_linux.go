package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/test/harness/volume"
)

func enterMountNamespace() error { return volume.EnterMountNamespace() }

// newDisks creates a disk for each node under dir. If kind is "device", each disk is an ext4 file system on a
// fault-injecting device. With "volume", that device behaves like a cloud's.
// If it is "tmpfs", each is an in-memory file system whose only fault is running out of space.
// If it is "dir", newDisks returns nil. "auto" uses the first of these kinds that works. If "device" does not work,
// newDisks also returns an error that explains why, even if another kind does work.
func newDisks(kind, dir string, nodes int) (disks, error) {
	switch kind {
	case "device":
		return newExt4Disks(volume.Cached, dir, nodes)
	case volumeDisks:
		return newExt4Disks(volume.Cloud, dir, nodes)
	case "tmpfs":
		return newTmpfsDisks(dir, nodes)
	case "dir":
		return nil, nil
	case "auto":
		d, err := newExt4Disks(volume.Cached, dir, nodes)
		if err == nil {
			return d, nil
		}
		d, tmpfsErr := newTmpfsDisks(dir, nodes)
		if tmpfsErr != nil {
			return nil, errors.Join(err, tmpfsErr)
		}
		return d, err
	}
	return nil, fmt.Errorf("unknown disk kind %q: use auto, device, volume, tmpfs or dir", kind)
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
func (d *tmpfsDisks) device(int) *volume.Device                { return nil }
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
	for piece := int64(1 << 28); piece >= volume.SectorSize; {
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
		err = errors.Join(err, volume.Unmount(dir))
	}
	return err
}

// ext4Disks are ext4 file systems on fault-injecting devices.
type ext4Disks struct {
	tmpfsDisks // for the methods that need no device
	all        []*volume.Volume
}

func newExt4Disks(kind volume.Kind, dir string, nodes int) (disks, error) {
	d, size := &ext4Disks{}, int64(diskSize)
	if kind == volume.Cloud {
		size = volumeSize
	}
	for node := range nodes {
		v, err := volume.New(kind, filepath.Join(dir, "disk-"+strconv.Itoa(node)), size)
		if err == nil {
			d.all, d.dirs = append(d.all, v), append(d.dirs, v.Dir)
			err = v.CheckPowerCut()
		}
		if err != nil {
			return nil, errors.Join(err, d.close())
		}
	}
	return d, nil
}

func (d *ext4Disks) device(node int) *volume.Device { return d.all[node].Device }

func (d *ext4Disks) String() string {
	if d.all[0].WritesThrough() {
		return "a 4 GiB ext4 file system per node, on an emulated cloud volume"
	}
	return "a 2 GiB ext4 file system per node, on a fault-injecting device"
}

func (d *ext4Disks) cutPower(node int, random *rand.Rand, loss float64) error {
	return d.all[node].CutPower(random, loss)
}

func (d *ext4Disks) flipBits(node int, random *rand.Rand, files []string) error {
	return d.all[node].FlipBits(random, files)
}

func (d *ext4Disks) close() (err error) {
	for _, v := range d.all {
		err = errors.Join(err, v.Close())
	}
	return err
}
