package volume

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Volume is a file system on a Device.
type Volume struct {
	*Device
	Dir string // where the file system is mounted

	system FileSystem
	file   *os.File
	server *fuse.Server
	loop   string // the loop device's name, or "" while the file system is not mounted
}

// New creates an ext4 volume of size bytes, and mounts it on dir. A Cached volume keeps its contents in the sparse file
// dir+".img". A Cloud volume keeps them in memory, so that the machine's own disk has no part in its pace.
func New(kind Kind, dir string, size int64) (*Volume, error) { return Ext4.New(kind, dir, size) }

// New is like the function New, with this file system.
func (system FileSystem) New(kind Kind, dir string, size int64) (*Volume, error) {
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.MkdirAll(deviceDir(dir), 0o700)); err != nil {
		return nil, err
	}
	file, err := createStore(kind, dir+".img")
	if err != nil {
		return nil, fmt.Errorf("create a volume's store: %w", err)
	}
	v := &Volume{Device: NewDevice(kind, file), Dir: dir, system: system, file: file}
	if err := system.format(file, size); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	if v.server, err = serveDevice(v.Device, size, deviceDir(dir)); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	if err := v.mount(); err != nil {
		return nil, errors.Join(err, v.Close())
	}
	return v, nil
}

func createStore(kind Kind, path string) (*os.File, error) {
	if kind == Cached {
		return os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	}
	fd, err := unix.MemfdCreate(filepath.Base(path), unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), nil
}

// mount mounts the file system through a free loop device. The kernel frees the device when the file system is
// unmounted.
func (v *Volume) mount() error {
	file, err := unix.Open(filepath.Join(deviceDir(v.Dir), deviceFileName), unix.O_RDWR|unix.O_CLOEXEC|unix.O_DIRECT, 0)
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
		err = v.mountLoop(file, "loop"+strconv.Itoa(number))
		if !errors.Is(err, unix.EBUSY) {
			return err
		}
		// Another program has taken the loop device.
	}
	return errors.New("find a free loop device: lost the race to other programs 20 times")
}

func (v *Volume) mountLoop(file int, name string) error {
	path := "/dev/" + name
	loop, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	defer unix.Close(loop)
	config := &unix.LoopConfig{Fd: uint32(file), Size: SectorSize}
	config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO
	if err := unix.IoctlLoopConfigure(loop, config); err != nil {
		return fmt.Errorf("configure %s: %w", path, err)
	}
	if status, err := unix.IoctlLoopGetStatus64(loop); err != nil || status.Flags&unix.LO_FLAGS_DIRECT_IO == 0 {
		return fmt.Errorf("%s does not support direct I/O, so its cache would survive a power cut (%v)", path, err)
	}
	settings := loopDefaults
	if v.WritesThrough() {
		settings = loopInCloud
	}
	if err := configureLoop(name, settings); err != nil {
		return errors.Join(err, configureLoop(name, loopDefaults))
	}
	if err := unix.Mount(path, v.Dir, string(v.system), unix.MS_NOATIME, mountOptions[v.system]); err != nil {
		return errors.Join(fmt.Errorf("mount %s: %w", path, err), configureLoop(name, loopDefaults))
	}
	v.loop = name
	return nil
}

// setting is a file in a block device's directory in /sys, and its value.
type setting struct{ file, value string }

// A loop device keeps these settings for its next user. A volume therefore restores the defaults when it is done, and
// does not rely on finding them.
var (
	loopDefaults = []setting{{"queue/write_cache", "write back"}, {"bdi/max_ratio", "100"}, {"bdi/strict_limit", "0"}}
	loopInCloud  = []setting{{"queue/write_cache", "write through"}, {"bdi/max_bytes", strconv.Itoa(dirtyLimit)}, {"bdi/strict_limit", "1"}}
)

// configureLoop writes only the settings that differ, so the defaults also work where /sys is read-only.
func configureLoop(name string, settings []setting) error {
	for _, s := range settings {
		path := filepath.Join("/sys/block", name, s.file)
		value, err := os.ReadFile(path)
		isDefault := errors.Is(err, os.ErrNotExist) && slices.Contains(loopDefaults, s) // an old kernel lacks the setting
		if isDefault || strings.TrimSpace(string(value)) == s.value {
			continue
		}
		if err := os.WriteFile(path, []byte(s.value), 0); err != nil {
			return fmt.Errorf("set a loop device to %q: %w", s.value, err)
		}
	}
	return nil
}

// AllowDirty changes how many bytes the page cache may hold back from a Cloud volume, until it is next unmounted.
func (v *Volume) AllowDirty(bytes int64) error {
	if err := configureLoop(v.loop, []setting{{"bdi/max_bytes", strconv.FormatInt(bytes, 10)}}); err != nil {
		return fmt.Errorf("%w; the kernel allows at most vm.dirty_ratio of the available memory", err)
	}
	return nil
}

// unmount restores the loop device's settings first, because afterward another program may have the device.
func (v *Volume) unmount() error {
	if v.loop == "" {
		return nil
	}
	if err := errors.Join(configureLoop(v.loop, loopDefaults), Unmount(v.Dir)); err != nil {
		return err
	}
	v.loop = ""
	return nil
}

// CutPower cuts the power, unless PowerOff has done so, and restores it. Each sector that was not durable is lost with
// probability loss. No process may have a file open.
func (v *Volume) CutPower(random *rand.Rand, loss float64) error {
	v.PowerOff() // so that writes made during the unmount do not reach the disk
	if err := v.unmount(); err != nil {
		return err
	}
	if err := v.powerOn(random, loss); err != nil {
		return fmt.Errorf("restore power to a disk: %w", err)
	}
	return v.mount()
}

// Remount empties the page cache by unmounting the file system cleanly and mounting it again. No process may have a file open.
func (v *Volume) Remount() error {
	if err := v.unmount(); err != nil {
		return err
	}
	return v.mount()
}

// FlipBits flips a bit in each of the files, bypassing the file system. It unmounts the volume first, so that the files
// are dropped from the page cache. No process may have a file open.
func (v *Volume) FlipBits(random *rand.Rand, files []string) error {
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
	if err := v.unmount(); err != nil {
		return err
	}
	for _, offset := range offsets {
		if err := v.flipBit(offset, uint(random.IntN(8))); err != nil {
			return err
		}
	}
	return v.mount()
}

// Close unmounts the volume, and frees its device.
func (v *Volume) Close() error { return errors.Join(v.unmount(), v.server.Unmount(), v.file.Close()) }

// CheckPowerCut checks that a power cut keeps synced data and loses unsynced data. If the kernel had another cache between the
// file system and the device, simulated power cuts would be meaningless.
func (v *Volume) CheckPowerCut() error {
	synced, unsynced := filepath.Join(v.Dir, "synced"), filepath.Join(v.Dir, "unsynced")
	text := []byte("test")
	f, err := os.Create(synced)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close(), os.WriteFile(unsynced, text, 0o600), v.CutPower(rand.New(rand.NewPCG(1, 1)), 1)); err != nil {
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
