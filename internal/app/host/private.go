package host

// The files of a node have all records, whatever the ACLs say. Package vfs creates them for the node's user alone. This file is
// for the directories that an operator, a platform or an earlier version has created.

import (
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
)

const ofOthers fs.FileMode = 0o007

// makePrivate takes away the permissions of other users for some directories. The group keeps its own, because Kubernetes and
// OpenShift give a pod its volume through the group.
func makePrivate(dirs []string, logger *slog.Logger) {
	for _, dir := range dirs {
		if err := closeDirectory(dir, os.Chmod); err != nil {
			logger.Warn("other users of this machine can read the node's files: remove their permissions for the directory",
				"directory", dir, "error", err)
		}
	}
}

// closeDirectory closes a directory to others. If the node does not own it, as with many volumes, it closes what is in it.
func closeDirectory(dir string, chmod func(string, fs.FileMode) error) error {
	info, err := os.Stat(dir)
	if err != nil || info.Mode()&ofOthers == 0 {
		return nil // the node creates the directory, or reports why it cannot use it
	}
	if info.Mode()&fs.ModeSticky != 0 { // like /tmp: other programs need the directory, and their files in it
		chmod = func(string, fs.FileMode) error {
			return errors.New("the directory is shared, because it has the sticky bit")
		}
	}
	if chmod(dir, info.Mode()&^ofOthers) == nil {
		return nil
	}
	entries, failure := os.ReadDir(dir)
	for _, e := range entries {
		info, err := e.Info()
		if err == nil && info.Mode()&fs.ModeSymlink == 0 && info.Mode()&ofOthers != 0 {
			failure = cmp.Or(failure, chmod(filepath.Join(dir, e.Name()), info.Mode()&^ofOthers))
		}
	}
	return failure
}
