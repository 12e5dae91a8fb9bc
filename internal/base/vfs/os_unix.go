//go:build darwin || freebsd

package vfs

import (
	"cmp"
	"os"

	"golang.org/x/sys/unix"
)

func syncDirectory(f *os.File) error { return f.Sync() }

// types has the types by the name that statfs reports.
var types = map[string]Type{
	"apfs": "APFS", "zfs": "ZFS", "tmpfs": Tmpfs, "nfs": NFS, "smbfs": SMB, "macfuse": FUSE, "fusefs": FUSE,
}

func typeOf(name string) (Type, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(name, &s); err != nil {
		return "", &os.PathError{Op: "statfs", Path: name, Err: err}
	}
	reported := unix.ByteSliceToString(s.Fstypename[:])
	return cmp.Or(types[reported], Type(reported)), nil
}

func usage(dir string) (total, free int64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, 0, err
	}
	return int64(s.Blocks) * int64(s.Bsize), int64(s.Bavail) * int64(s.Bsize), nil
}
