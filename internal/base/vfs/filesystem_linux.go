package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"
)

// types has the types by the number that statfs reports.
var types = map[uint32]Type{
	unix.EXT4_SUPER_MAGIC:      Ext4, // also ext2 and ext3
	unix.XFS_SUPER_MAGIC:       XFS,
	unix.BTRFS_SUPER_MAGIC:     Btrfs,
	unix.BCACHEFS_SUPER_MAGIC:  "bcachefs",
	unix.F2FS_SUPER_MAGIC:      "F2FS",
	0x2fc12fc1:                 "ZFS",
	unix.TMPFS_MAGIC:           Tmpfs,
	unix.RAMFS_MAGIC:           Ramfs,
	unix.OVERLAYFS_SUPER_MAGIC: Overlay,
	unix.FUSE_SUPER_MAGIC:      FUSE,
	unix.NFS_SUPER_MAGIC:       NFS,
	unix.SMB_SUPER_MAGIC:       SMB,
	unix.SMB2_SUPER_MAGIC:      SMB,
	unix.CIFS_SUPER_MAGIC:      SMB,
	unix.CEPH_SUPER_MAGIC:      Ceph,
	0x0bd00bd0:                 Lustre,
	unix.AFS_SUPER_MAGIC:       AFS,
	unix.AFS_FS_MAGIC:          AFS,
	unix.V9FS_MAGIC:            Plan9,
}

func typeOf(name string) (Type, error) {
	var s unix.Statfs_t
	if err := retryOnInterrupt(func() error { return unix.Statfs(name, &s) }); err != nil {
		return "", &os.PathError{Op: "statfs", Path: name, Err: err}
	}
	return types[uint32(s.Type)], nil
}

// writesInPlace is Type.writesInPlace for the file's file system.
func (f *osFile) writesInPlace() bool {
	var s unix.Statfs_t
	err := retryOnInterrupt(func() error { return unix.Fstatfs(f.fd, &s) })
	return err == nil && types[uint32(s.Type)].writesInPlace()
}

// subvolumeArguments is struct btrfs_ioctl_vol_args from linux/btrfs.h.
type subvolumeArguments struct {
	_    int64
	name [4088]byte
}

const (
	createSubvolumeRequest = 0x5000940e // BTRFS_IOC_SUBVOL_CREATE
	subvolumeInode         = 256        // of the top directory of every subvolume
)

// makeSubvolume makes sure that a directory on btrfs is a subvolume, which needs no privileges. A snapshot or a copy of its
// parent has an ordinary directory in its place, which makeSubvolume removes.
func makeSubvolume(dir string) error {
	var info unix.Stat_t
	if unix.Lstat(dir, &info) == nil && info.Ino == subvolumeInode {
		return nil
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	parent, err := os.Open(filepath.Dir(dir))
	if err != nil {
		return err
	}
	var arguments subvolumeArguments
	copy(arguments.name[:], filepath.Base(dir))
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, parent.Fd(), createSubvolumeRequest, uintptr(unsafe.Pointer(&arguments)))
	if errno != 0 {
		err = &os.PathError{Op: "create subvolume", Path: dir, Err: errno}
	}
	return errors.Join(err, parent.Close())
}
