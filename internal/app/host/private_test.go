package host_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

func modeOf(t *testing.T, name string) fs.FileMode {
	t.Helper()
	info, err := os.Stat(name)
	if err != nil {
		t.Fatal(err)
	}
	return info.Mode() & (fs.ModePerm | fs.ModeSetgid | fs.ModeSticky)
}

func makeDirectory(t *testing.T, mode fs.FileMode) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Chmod(dir, mode); err != nil {
		t.Fatal(err)
	}
	return dir
}

func runIn(t *testing.T, first, second string) {
	t.Helper()
	d := apptest.Start(t, host.Config{Static: config.Static{"listeners": "127.0.0.1:0", "log.dirs": first + "," + second}})
	if err := apptest.Produce(t, d); err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestNewDataDirectoriesArePrivate(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	runIn(t, filepath.Join(root, "first"), filepath.Join(root, "second"))
	err := filepath.WalkDir(root, func(name string, _ fs.DirEntry, err error) error {
		if mode := modeOf(t, name); name != root && mode&0o077 != 0 {
			t.Errorf("%s has the mode %v", name, mode)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestExistingDataDirectoriesAreClosedToOthers(t *testing.T) {
	t.Parallel()
	const ofFSGroup = fs.ModeSetgid | 0o775 // as Kubernetes mounts a volume
	first, second := makeDirectory(t, 0o755), makeDirectory(t, ofFSGroup)
	runIn(t, first, second)
	if got := modeOf(t, first); got != 0o750 {
		t.Errorf("the data directory has the mode %v", got)
	}
	if got := modeOf(t, second); got != fs.ModeSetgid|0o770 {
		t.Errorf("the second log directory has the mode %v", got)
	}
}

func TestSharedDirectoryKeepsItsMode(t *testing.T) {
	t.Parallel()
	const ofTmp = fs.ModeSticky | 0o777
	shared := makeDirectory(t, ofTmp)
	runIn(t, shared, t.TempDir())
	if got := modeOf(t, shared); got != ofTmp {
		t.Errorf("the directory has the mode %v", got)
	}
	if got := modeOf(t, filepath.Join(shared, "logs")); got != 0o700 {
		t.Errorf("the logs have the mode %v", got)
	}
}
