package vfs

import (
	"errors"
	"fmt"
	"path"
	"strings"
)

// hiddenPrefixes begin the names under which NFS, FUSE, SMB and AFS keep a file that was removed while it was open.
var hiddenPrefixes = []string{".nfs", ".fuse_hidden", ".__smb", ".smbdelete", ".__afs"}

// RemoveHidden removes the files that a network file system has kept in a directory although they were removed. It returns
// an error while one remains, which is as long as a process has it open. On other file systems, it does nothing.
func RemoveHidden(fs FS, dir string) error {
	if _, ok := osFSOf(fs); !ok {
		return nil
	}
	if system, err := typeOf(dir); err == nil && !system.mayBeRemote() {
		return nil
	}
	names, err := listHidden(fs, dir)
	if len(names) == 0 {
		return err
	}
	for _, name := range names {
		_ = fs.Remove(name) // success proves nothing, because FUSE hides the file again
	}
	if names, err = listHidden(fs, dir); len(names) > 0 {
		return fmt.Errorf("cannot remove %s yet: a process has it open", names[0])
	}
	return err
}

func listHidden(fs FS, dir string) (hidden []string, _ error) {
	names, err := fs.List(dir)
	if errors.Is(err, ErrNotExist) {
		return nil, nil
	}
	for _, name := range names {
		isDirectory := strings.HasSuffix(name, "/") // a topic can have such a name
		for _, prefix := range hiddenPrefixes {
			if strings.HasPrefix(name, prefix) && !isDirectory {
				hidden = append(hidden, path.Join(dir, name))
			}
		}
	}
	return hidden, err
}
