//go:build !(linux || darwin || freebsd)

package filelock

// Lock locks nothing on this system. Instances that share a directory still come to different transactional IDs, and
// each database on disk has a lock of its own.
func Lock(string) (release func(), err error) { return func() {}, nil }
