//go:build integration

package filesystems

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/volume"
)

// Linux reports a lost write only to the first caller that waits for it, which in a group is not the file's own sync.
func TestAWriteThatFailsInAGroupFailsEveryLaterSync(t *testing.T) {
	for _, system := range []volume.FileSystem{volume.Ext4, volume.XFS} {
		t.Run(string(system), func(t *testing.T) {
			c := harness.NewCluster(t, *binary)
			disk, err := system.New(volume.Cached, filepath.Join(t.TempDir(), "disk"), diskSizes[system])
			c.Check(err)
			defer func() { c.Check(disk.Close()) }()
			fs := vfs.OS(false)
			var files []vfs.File
			for _, name := range []string{"a", "b", "c", "d"} {
				file, err := fs.Create(filepath.Join(disk.Dir, name))
				c.Check(err)
				defer file.Release()
				files = append(files, file)
			}
			writeAndSync := func() error {
				for _, file := range files {
					_, err := file.WriteAt(make([]byte, 64<<10), 0)
					c.Check(err)
				}
				return errors.Join(vfs.WriteData(files), fs.SyncFiles(files))
			}
			c.Check(writeAndSync())
			disk.Set(volume.Faults{FailWrites: true})
			if writeAndSync() == nil {
				t.Error("the group was synced on a disk that fails all writes")
			}
			disk.Set(volume.Faults{})
			for _, file := range files {
				if file.Sync() == nil {
					t.Errorf("%s was synced after its write was lost", file.Name())
				}
			}
		})
	}
}
