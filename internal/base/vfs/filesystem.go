package vfs

// Type is a type of file system, such as "XFS". It is empty if the type is unknown.
type Type string

// The types that the node treats in a special way. TypeOf can return others.
const (
	Ext4    Type = "ext4"
	XFS     Type = "XFS"
	Btrfs   Type = "btrfs"
	Tmpfs   Type = "tmpfs"
	Ramfs   Type = "ramfs"
	Overlay Type = "overlay"
	FUSE    Type = "FUSE" // also virtiofs
	NFS     Type = "NFS"
	SMB     Type = "SMB"
	Ceph    Type = "CephFS"
	Lustre  Type = "Lustre"
	AFS     Type = "AFS"
	Plan9   Type = "9p"
)

// TypeOf returns the type of the operating system's file system that contains a file or directory.
func TypeOf(name string) (Type, error) { return typeOf(name) }

// Risk says why a file system is no place for records that must last. It returns "" if there is no such reason.
func (t Type) Risk() string {
	switch {
	case t == Tmpfs, t == Ramfs:
		return "it is in memory, so a reboot loses all records"
	case t == Overlay:
		return "its records are lost with the container, and it may ignore fsync"
	case t == FUSE:
		return "it may be a network file system, and fsync and file locks may not be reliable"
	case t.mayBeRemote():
		return "it is a network file system, where fsync and file locks depend on the server"
	}
	return ""
}

// mayBeRemote reports whether the files may be on another machine. Such a file system cannot remove an open file. It keeps
// the file under a hidden name until it is closed.
func (t Type) mayBeRemote() bool {
	switch t {
	case FUSE, NFS, SMB, Ceph, Lustre, AFS, Plan9:
		return true
	}
	return false
}

// writesInPlace reports whether a write to preallocated space is known to need no other space. A file system that copies on
// write, such as btrfs or ZFS, gives no such promise. Preallocation only wastes space there, and turns compression off.
// An overlay or a network file system may be on top of one.
func (t Type) writesInPlace() bool { return t == Ext4 || t == XFS || t == Tmpfs }
