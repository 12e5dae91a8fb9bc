package archive_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (c *cluster) bucketHealth() *wire.BucketHealth { return c.Leader("t", 0).Node().Archive.Health() }

func TestSweepHasALostObjectUploadedAgain(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), &bucket.Key{1}, 3)
	c.create("remote.storage.enable=true")
	c.produce(0, 20)
	c.settle()
	c.command(startBackup)
	c.command(backUpNow)
	_, earlier := c.source()
	objects := c.objects("tiered/")
	equal(t, "Delete", c.store.Delete(objects[0]), nil)
	c.settle()
	equal(t, "objects", c.objects("tiered/"), objects)
	equal(t, "mended", c.Leader("t", 0).Node().Archive.Stats.Mended.Load(), 1)
	equal(t, "damage", c.bucketHealth().Damaged, nil)
	s, _ := c.source()
	equal(t, "findings", findings(t, s, true), "")
	equal(t, "records of an earlier moment", c.restore(s, earlier[0]).consume(0, 9000), c.values[0])
}

func TestLostObjectGetsANewNameIfItsFirstRecordsAreGone(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create("remote.storage.enable=true")
	c.produce(0, 20)
	c.settle()
	c.command(startBackup)
	c.deleteBefore(2)
	c.command(backUpNow)
	lostAt, lost := c.World.Now().UnixMilli(), c.objects("tiered/")[0]
	equal(t, "Delete", c.store.Delete(lost), nil)
	c.settle()
	equal(t, "records", c.restoreNow().consume(0, 9000), c.values[0][2:])
	equal(t, "earlier moments count as restorable", c.Controller().Node().Archive.Backup().Oldest < lostAt, false)
}

func TestSegmentsStayUntilTheirObjectIsFound(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create("remote.storage.enable=true")
	c.produce(0, 20)
	c.settle()
	name := c.objects("tiered/")[0]
	data, _ := bucket.ReadAll(c.store, name)
	equal(t, "Put", c.store.Put(name, 10, bytes.NewReader(data)), nil) // the sweep still sees it
	equal(t, "a local limit", c.set("local.retention.ms=1"), kafka.None)
	c.settle()
	equal(t, "the local start", c.offset(0, -4), 20)
	equal(t, "records", c.consume(0, 9000), c.values[0])
}

func TestObjectThatNoReplicaHasIsReportedUntilItIsBack(t *testing.T) {
	c := newTiered(t, 3)
	c.produce(0, 20)
	c.settle()
	c.command(startBackup)
	name := c.objects("tiered/")[0]
	data, _ := bucket.ReadAll(c.store, name)
	equal(t, "Delete", c.store.Delete(name), nil)
	c.settle()
	equal(t, "damage", c.bucketHealth().Damaged, []string{"object " + name + ": it is missing"})
	equal(t, "backup now names it", strings.Contains(c.outcome(backUpNow).Error, name), true)
	equal(t, "Put", c.store.Put(name, int64(len(data)), bytes.NewReader(data)), nil)
	c.settle()
	equal(t, "damage", c.bucketHealth().Damaged, nil)
	equal(t, "records", c.restoreNow().consume(0, 9000), c.values[0])
}

func TestConsumersWaitForTheRightBucketAndKey(t *testing.T) {
	for cause, spoil := range map[string]func(*cluster){ // any order
		"mounted": func(c *cluster) { c.wrap = func(bucket.Store) bucket.Store { return bucket.NewMemory() } },
		"--bucket-key": func(c *cluster) {
			right := c.Bucket
			c.Bucket = func(p *nodetest.Process) *archive.Bucket {
				b := right(p)
				b.Key = nil
				return b
			}
			c.restart(c.Hosts[0])
		},
	} {
		c := newCluster(t, bucket.NewMemory(), &bucket.Key{1}, 1)
		c.create("remote.storage.enable=true", "local.retention.ms=1")
		c.produce(0, 10)
		c.command(startBackup)
		c.command(backUpNow)
		c.settle()
		right, before := c.Bucket, c.Controller().Node().Archive.Backup().Oldest
		spoil(c)
		for range 10 {
			p := c.fetch(0, 9000, 0)[0]
			equal(t, "a fetch waits", []int{int(p.ErrorCode), len(p.RecordBatches)}, []int{0, 0})
		}
		equal(t, "damage", c.bucketHealth().Damaged, nil)
		equal(t, "the cause is named", strings.Contains(c.bucketHealth().Error, cause), true)
		c.wrap, c.Bucket = nil, right
		c.restart(c.Hosts[0])
		equal(t, "records", c.consume(0, 9000), c.values[0])
		equal(t, "the oldest moment", c.Controller().Node().Archive.Backup().Oldest, before)
	}
}

// undeletable refuses to delete one object.
type undeletable struct {
	bucket.Store
	name string
}

func (s undeletable) Delete(name string) error {
	if name == s.name {
		return errDown
	}
	return s.Store.Delete(name)
}

func TestSweepGoesOnAfterAFailedDeletion(t *testing.T) {
	c := newTiered(t, 1, "trash.retention.ms=0")
	c.produce(0, 10)
	c.produce(1, 10)
	c.settle()
	first := c.objects("tiered/")[0]
	c.wrap = func(s bucket.Store) bucket.Store { return undeletable{s, first} }
	c.deleteTopic()
	c.settle()
	equal(t, "objects", c.objects("tiered/"), []string{first})
	equal(t, "the failure is named", strings.Contains(c.Hosts[0].Node().Archive.Health().Error, first), true)
}

func TestLostBucketCanBeForgotten(t *testing.T) {
	forget := wire.BackupCommand{Action: wire.ForgetBucket}
	c := newCluster(t, bucket.NewMemory(), nil, 3)
	c.create("remote.storage.enable=true", "local.retention.bytes=2000")
	c.produce(0, 40)
	c.command(startBackup)
	c.command(backUpNow)
	c.settle()
	equal(t, "a working bucket is kept", strings.Contains(c.outcome(forget).Error, "not lost"), true)
	for _, name := range c.store.Names("") {
		equal(t, "Delete", c.store.Delete(name), nil)
	}
	c.settle()
	equal(t, "the refusal has a way out", strings.Contains(c.outcome(startBackup).Error, "gregor backup forget"), true)
	local := c.offset(0, -4)
	c.command(forget)
	c.settle()
	equal(t, "the start", c.offset(0, -2), local)
	equal(t, "the problem", c.bucketHealth().Error, "")
	c.command(startBackup)
	c.produce(0, 20)
	c.settle()
	equal(t, "records", c.restoreNow().consume(0, 9000), c.values[0][local:])
}

func TestBackupCanBeForgottenWithoutABucket(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create()
	c.command(startBackup)
	c.command(backUpNow)
	c.command(wire.BackupCommand{Action: wire.StopBackup})
	c.Bucket = func(*nodetest.Process) *archive.Bucket { return nil }
	c.restart(c.Hosts[0])
	c.produce(0, 1)
	equal(t, "an erasure names the way out", strings.Contains(fmt.Sprint(c.Erase("k", 1).Waiting), "gregor backup forget"), true)
	c.command(wire.BackupCommand{Action: wire.ForgetBucket})
	state := c.Erase("k", 1)
	equal(t, "the erasure ends, and names the bucket", state.Done && strings.Contains(fmt.Sprint(state.Unreached), "declared lost"), true)
}
