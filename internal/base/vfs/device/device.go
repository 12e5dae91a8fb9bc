// Package device tells which files share a file system.
package device

import "github.com/gregorhq/gregor/internal/base/vfs"

// ID identifies a mounted file system.
type ID uint64

// Unknown is the ID of a file system that has none, or does not tell it.
const Unknown ID = 0

// Of returns the file system that holds the named file.
func Of(fs vfs.FS, name string) ID {
	file, err := fs.Open(name)
	if err != nil {
		return Unknown
	}
	defer file.Release()
	descriptor, ok := file.Descriptor()
	if !ok {
		return Unknown
	}
	return ofDescriptor(descriptor)
}
