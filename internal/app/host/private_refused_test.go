package host

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestContentsAreClosedIfTheDirectoryBelongsToAnotherUser(t *testing.T) {
	dir := t.TempDir()
	logs := filepath.Join(dir, "logs")
	for _, err := range []error{os.Mkdir(logs, 0o755), os.Chmod(logs, 0o755), os.Chmod(dir, 0o777)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	refuseAll := func(string, fs.FileMode) error { return fs.ErrPermission }
	if closeDirectory(dir, refuseAll) == nil {
		t.Error("no error although the logs stay open")
	}
	err := closeDirectory(dir, func(name string, mode fs.FileMode) error {
		if name == dir {
			return fs.ErrPermission
		}
		return os.Chmod(name, mode)
	})
	if info, _ := os.Stat(logs); err != nil || info.Mode().Perm() != 0o750 {
		t.Errorf("the logs have the mode %v: %v", info.Mode(), err)
	}
}
