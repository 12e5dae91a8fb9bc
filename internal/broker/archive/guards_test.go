package archive_test

import (
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// unmounting is a directory that is unmounted just when the names with a prefix are listed, and until another listing.
type unmounting struct {
	bucket.Store
	prefix string
	gone   bool
}

func (s *unmounting) List(prefix, page string) ([]string, string, error) {
	s.gone = strings.Contains(prefix, s.prefix)
	if s.gone {
		return nil, "", nil
	}
	return s.Store.List(prefix, page)
}

func (s *unmounting) Get(name string, offset, length int64) (io.ReadCloser, error) {
	if s.gone {
		return nil, bucket.ErrMissing
	}
	return s.Store.Get(name, offset, length)
}

func TestErasureIsNotDoneAfterSweepingAnUnmountedDirectory(t *testing.T) {
	c := newTiered(t, 1)
	c.send(0, record.DefaultBatchOptions(), c.World.Now().UnixMilli(), []byte("alice"), []byte("private"))
	c.tier(12)
	c.wrap = func(s bucket.Store) bucket.Store { return &unmounting{Store: s, prefix: "/tiered/"} }
	equal(t, "done while the old object is there", c.Erase("alice", 1).Done, false)
	c.wrap = nil
	equal(t, "done", c.Erase("alice", 1).Done, true)
	equal(t, "objects", len(c.objects("tiered/")), c.Hosts[0].Node().Image().ObjectCount())
}

func TestEmptyListingOfStatesExpiresNothingThatTheLastCutNeeds(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create()
	for range 3 {
		c.produce(0, 3)
		c.backUp()
	}
	source, cuts := c.source()
	home := source.Home
	home.Store = &unmounting{Store: home.Store, prefix: "/states/"}
	remove := func(name string) error { return home.Store.Delete(home.Path(name)) }
	_, err := backup.Expire(home, c.Hosts[0].Node().Image().Archive(), c.World.Now().Add(time.Hour), remove)
	equal(t, "Expire", err, nil)
	equal(t, "records", c.restore(source, cuts[len(cuts)-1]).consume(0, 9000), c.values[0])
}

func TestRestoreWritesNothingIntoADirectoryThatItCannotList(t *testing.T) {
	c := newTiered(t, 1)
	c.backUp()
	source, cuts := c.source()
	snapshot, err := source.Open(cuts[0])
	equal(t, "Open", err, nil)
	disk := vfs.NewFaulty(vfs.NewMemory())
	disk.Add(vfs.Rule{Op: "list", Times: 1, Err: errDown})
	err = node.Restore(node.Options{Runtime: c.World, FS: disk, Dir: "/gregor", ClusterID: raft.NewClusterID(c.Rand),
		Logger: slog.New(slog.DiscardHandler)}, snapshot, bucket.NewMemory())
	equal(t, "it fails", errors.Is(err, errDown), true)
	names, _ := disk.List("/")
	equal(t, "files", len(names), 0)
}

func TestErasureVoidsUploadsWhileANodeLacksABucket(t *testing.T) {
	c := newTiered(t, 1)
	c.Bucket = nil
	c.grow(1)
	equal(t, "recorded", c.Erase("k", 1).Recorded, true)
	image := c.Hosts[0].Node().Image()
	equal(t, "version", image.Tier(metadata.PartitionID{Topic: image.Topic("t").ID}).Version, 1)
}

func TestRestoreThatAcceptsLossesSaysThatErasedRecordsReturn(t *testing.T) {
	c := newTiered(t, 1)
	c.backUp()
	c.Erase("k", 1)
	source, cuts := c.source()
	equal(t, "Put", source.Store.Put(c.objects("backup/erasures/")[0], 1, strings.NewReader("?")), nil)
	losses := ""
	source.Lost = func(err error) { losses += err.Error() }
	c.restore(source, cuts[0])
	equal(t, losses, strings.Contains(losses, "erased records return"), true)
}
