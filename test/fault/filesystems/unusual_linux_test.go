//go:build integration

package filesystems

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/volume"
)

// Commands that mount a file system on the directory %[1]s. Like NFS, bindfs renames an open file instead of removing it.
const (
	mountTmpfs   = "mount -t tmpfs none %[1]s"
	mountBindfs  = "mkdir %[1]s.server && bindfs %[1]s.server %[1]s"
	mountOverlay = "mount -t tmpfs none %[1]s && cd %[1]s && mkdir lower upper work && " +
		"mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work none %[1]s"
)

// startOn starts a node on the file system that a command mounts.
func startOn(t *testing.T, mount string) (*harness.Cluster, *harness.Node) {
	c := harness.NewCluster(t, *binary)
	n := c.Add()
	dir := n.Dir
	c.Run("mkdir %[1]s && "+mount, dir)
	c.Cleanup(func() {
		for range strings.Count(mount, "mount -t") + strings.Count(mount, "bindfs") {
			c.Check(volume.Unmount(dir))
		}
	})
	n.Dir = filepath.Join(dir, "data")
	n.Set("log.segment.delete.delay.ms=100", "log.flush.offset.checkpoint.interval.ms=100")
	return c, n.Start()
}

func TestUnsuitableFileSystemWorksWithAWarning(t *testing.T) {
	for name, mount := range map[string]string{"tmpfs": mountTmpfs, "overlay": mountOverlay, "FUSE": mountBindfs} {
		t.Run(name, func(t *testing.T) {
			c, n := startOn(t, mount)
			c.Run("gregor topic create t")
			c.Produce("t", 1000, 1000)
			n.Kill()
			n.Start()
			c.ExpectAll("t")
			if log := n.Process.Log(); strings.Count(log, "file_system="+name) != 1 {
				t.Errorf("the node does not warn once:\n%s", log)
			}
			c.Find(c.Run("gregor doctor --data-dir %s", n.Dir), `▲ disk \S+ is on `+name)
		})
	}
}

func TestDoctorNamesASupportedFileSystem(t *testing.T) {
	for system, name := range map[volume.FileSystem]string{volume.Ext4: "ext4", volume.XFS: "XFS", volume.Btrfs: "btrfs"} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(harness.NewCluster(t, *binary), layout{system: system}, 0)
			m.Find(m.Run("gregor doctor --data-dir %s", m.node.Dir), `✓ disk \S+ is on `+name)
			if log := m.node.Process.Log(); strings.Contains(log, "file_system=") {
				t.Errorf("the node warns:\n%s", log)
			}
		})
	}
}

// holdOpen opens a partition's first segment, as a backup program or a slow consumer does.
func holdOpen(c *harness.Cluster, n *harness.Node, partition string) *os.File {
	file, err := os.Open(filepath.Join(n.Dir, "logs", partition, "00000000000000000000.log"))
	c.Check(err)
	c.Cleanup(func() { _ = file.Close() }) // the test has closed it, unless it has failed
	return file
}

func TestDeletionWaitsForAFileThatCannotBeRemovedYet(t *testing.T) {
	c, n := startOn(t, mountBindfs)
	c.Run("gregor topic create large held other -p 1")
	c.Produce("large", 20_000, 1000)
	c.Produce("held", 100, 1000)
	reader := holdOpen(c, n, "held-0")
	isGone := func(topic string) func() bool {
		return func() bool {
			if !n.Running() {
				t.Fatal("the node has exited")
			}
			return c.Run("find %s/logs -maxdepth 1 -ignore_readdir_race -name '%s-0*'", n.Dir, topic) == ""
		}
	}
	c.Run("gregor topic delete held --permanent --yes && gregor topic delete large --permanent --yes")
	c.Eventually("the large topic is gone", isGone("large"))
	c.Produce("other", 100, 1000)
	if isGone("held")() {
		t.Fatal("the file system has removed an open file")
	}
	c.Check(reader.Close())
	c.Eventually("the other topic is gone", isGone("held"))
	c.AwaitHealthy()
}

func TestErasureWaitsForAFileThatCannotBeRemovedYet(t *testing.T) {
	for name, prepare := range map[string]string{
		"rewritten segment": "true",
		"deleted log":       "gregor topic delete people --permanent --yes && gregor topic create people -p 1",
	} {
		t.Run(name, func(t *testing.T) {
			c, n := startOn(t, mountBindfs)
			c.Run("gregor topic create people -p 1 && gregor produce people -k alice birthday")
			reader := holdOpen(c, n, "people-0")
			c.Run("%s && gregor produce people -k alice birthday", prepare)
			out, err := c.Try("gregor topic erase people --key alice --yes --timeout 5s")
			if err == nil {
				t.Fatalf("the erasure has finished, although these files remain:\n%s", c.Run("grep -rl birthday %s || true", n.Dir))
			}
			c.Find(out, "cannot remove")
			c.Check(reader.Close())
			c.Run("gregor topic erase people --key alice --yes")
			c.Run("! grep -rl birthday %s", n.Dir)
		})
	}
}
