//go:build !(linux || darwin || freebsd)

package streams

// lockFile locks nothing on this system. Instances that share a directory still come to different transactional IDs, and
// each database on disk has a lock of its own.
func lockFile(string) (release func(), err error) { return func() {}, nil }
