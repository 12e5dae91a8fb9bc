package archive_test

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// snapshot returns a stopped copy of the cluster, in a network of its own, with the same bucket.
func (c *cluster) snapshot() *cluster {
	other := newSeededCluster(c.T, c.Rand.Uint64(), c.store, c.key, 0)
	other.Config = maps.Clone(c.Config)
	for _, h := range c.Hosts {
		other.AddHost().Disk = h.Disk.Clone()
	}
	for i := range c.values {
		other.values[i] = slices.Clone(c.values[i])
	}
	return other
}

// startAt starts all nodes at the time of another cluster.
func (c *cluster) startAt(other *cluster) {
	c.World.Run(other.World.Now().Sub(c.World.Now()))
	for _, h := range c.Hosts {
		h.Start()
	}
	for _, h := range c.Hosts {
		c.Await("the node serves", h.Serves)
	}
}

func runBoth(a, b *cluster) {
	for range 1000 {
		a.World.Run(10 * time.Millisecond)
		b.World.Run(10 * time.Millisecond)
	}
}

// putMetadataBack restarts the cluster with the metadata of a snapshot.
func (c *cluster) putMetadataBack(from *cluster) {
	for i, h := range c.Hosts {
		h.Kill()
		h.Disk = h.Disk.Clone()
		equal(c.T, "RemoveAll", h.Disk.RemoveAll("/gregor/metadata"), nil)
		copyTree(c.T, from.Hosts[i].Disk, h.Disk, "/gregor/metadata")
		h.Disk = h.Disk.Clone() // makes it durable
	}
	c.startAt(c)
	c.settle()
}

func copyTree(t *testing.T, from, to *vfs.Memory, name string) {
	entries, err := from.List(name)
	if err == nil {
		equal(t, "MkdirAll", to.MkdirAll(name), nil)
		for _, entry := range entries {
			copyTree(t, from, to, name+"/"+entry)
		}
		return
	}
	data, err := vfs.ReadFile(from, name, 1<<30)
	equal(t, "ReadFile", err, nil)
	file, err := to.Create(name)
	equal(t, "Create", err, nil)
	_, err = file.WriteAt(data, 0)
	equal(t, "WriteAt", err, nil)
}

func (c *cluster) behind() bool { return c.Controller().Node().Archive.Health().Behind != "" }

func (c *cluster) tier(records int) {
	c.produce(0, records)
	c.settle()
}

func (c *cluster) backUp() {
	c.command(wire.BackupCommand{Action: wire.StartBackup})
	c.command(wire.BackupCommand{Action: wire.BackUpNow})
}

func (c *cluster) adopt() {
	c.T.Helper()
	c.command(wire.BackupCommand{Action: wire.AdoptBucket})
	equal(c.T, "behind after the adoption", c.behind(), false)
	c.settle()
}

func (c *cluster) readsAll() {
	c.T.Helper()
	got := c.consume(0, 9000)
	equal(c.T, "number of records", len(got), len(c.values[0]))
	equal(c.T, "records", got, c.values[0])
}

// removeEpochs leaves a bucket like that of a version without bucket epochs.
func (c *cluster) removeEpochs() {
	for _, name := range c.store.Names("clusters/") {
		if strings.Contains(name, "/epoch-") {
			equal(c.T, "Delete", c.store.Delete(name), nil)
		}
	}
}

// readOnly fails the test at any change.
type readOnly struct {
	bucket.Store
	t *testing.T
}

func (s readOnly) Put(name string, _ int64, _ io.Reader) error {
	s.t.Fatal("the cluster writes", name)
	return nil
}

func (s readOnly) Delete(name string) error {
	s.t.Fatal("the cluster deletes", name)
	return nil
}

func (c *cluster) forbidChanges() {
	c.wrap = func(s bucket.Store) bucket.Store { return readOnly{s, c.T} }
}

// forEachCluster runs a test on one and on three nodes, and on a bucket with and without epochs.
func forEachCluster(t *testing.T, test func(t *testing.T, c *cluster, age func())) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			test(t, newCluster(t, bucket.NewMemory(), &bucket.Key{1}, nodes), func() {})
		})
	}
	t.Run("without epochs", func(t *testing.T) {
		c := newCluster(t, bucket.NewMemory(), nil, 1)
		test(t, c, c.removeEpochs)
	})
}

func TestOlderCopyLeavesTieredObjectsAlone(t *testing.T) {
	forEachCluster(t, func(t *testing.T, c *cluster, age func()) {
		c.create("remote.storage.enable=true", "local.retention.bytes=1")
		c.tier(20)
		older := c.snapshot()
		c.backUp()
		c.tier(40)
		c.tier(40)
		age()
		older.forbidChanges()
		older.startAt(c)
		older.tier(20)
		older.deleteTopic()
		runBoth(c, older)
		equal(t, "behind", []bool{c.behind(), older.behind()}, []bool{false, true})
		c.readsAll()
		equal(t, "restored", c.restoreNow().consume(0, 9000), c.values[0])
	})
}

func TestOlderCopyLeavesTheBackupAlone(t *testing.T) {
	forEachCluster(t, func(t *testing.T, c *cluster, age func()) {
		c.create()
		c.produce(0, 10)
		c.backUp()
		older := c.snapshot()
		c.produce(0, 90)
		c.command(wire.BackupCommand{Action: wire.BackUpNow})
		age()
		older.forbidChanges()
		older.startAt(c)
		older.World.Run(7 * time.Second)
		refusal := older.outcome(wire.BackupCommand{Action: wire.BackUpNow}).Error
		equal(t, refusal, strings.Contains(refusal, "behind its bucket"), true)
		equal(t, "restored", c.restoreNow().consume(0, 9000), c.values[0])
	})
}

func TestOlderMetadataStopsConsumersUntilTheAdoption(t *testing.T) {
	for _, before := range []int{0, 20} {
		forEachCluster(t, func(t *testing.T, c *cluster, age func()) {
			c.create("remote.storage.enable=true", "local.retention.bytes=2000")
			c.tier(before)
			older, gap := c.snapshot(), c.offset(0, -5)+1
			c.tier(40)
			c.tier(40)
			age()
			c.forbidChanges()
			c.putMetadataBack(older)
			equal(t, "behind", c.behind(), true)
			equal(t, "a fetch in the gap", kafka.ErrorCode(c.fetch(gap, 9000, 0)[0].ErrorCode), kafka.KafkaStorageError)
			equal(t, "gaps", len(c.Leader("t", 0).Node().Archive.Health().Gaps), min(before, 1))
			c.tier(10)
			preview := fmt.Sprint(c.outcome(wire.BackupCommand{Action: wire.AdoptBucket, DryRun: true}).Messages)
			equal(t, preview, strings.Contains(preview, fmt.Sprint("t-0: offsets ", gap, " to ", before+74)), true)
			c.wrap = nil
			c.adopt()
			c.tier(20)
			equal(t, "uploads go on", c.offset(0, -4) > int64(before+90), true)
			c.restart(c.Leader("t", 0))
			c.readsAll()
			c.backUp()
			equal(t, "restored", c.restoreNow().consume(0, 9000), c.values[0])
		})
	}
}

func TestOlderDisksAdoptRecordsBeyondTheirLogs(t *testing.T) {
	forEachCluster(t, func(t *testing.T, c *cluster, age func()) {
		c.create()
		c.backUp()
		c.tier(7)
		older := c.snapshot()
		equal(t, "set", c.set("remote.storage.enable=true", "local.retention.ms=1"), kafka.None)
		for range 3 {
			c.restart(c.Leader("t", 0))
			c.tier(10)
		}
		age()
		older.startAt(c)
		older.settle()
		preview := fmt.Sprint(older.outcome(wire.BackupCommand{Action: wire.AdoptBucket, DryRun: true}).Messages)
		equal(t, preview, strings.Contains(preview, "transactions around that end can be incomplete"), true)
		older.adopt()
		older.values = c.values
		older.tier(10)
		c.forbidChanges()
		runBoth(c, older)
		equal(t, "behind", []bool{c.behind(), older.behind()}, []bool{true, false})
		older.restart(older.Leader("t", 0))
		older.readsAll()
		equal(t, "restored", older.restoreNow().consume(0, 9000), older.values[0])
	})
}

func TestAdoptionLetsTheOperatorChooseBetweenConflictingRecords(t *testing.T) {
	for _, keepOwn := range []bool{true, false} {
		c := newTiered(t, 1)
		c.tier(10)
		older := c.snapshot()
		c.tier(30)
		older.startAt(c)
		older.tier(3)
		refusal := older.outcome(wire.BackupCommand{Action: wire.AdoptBucket}).Error
		equal(t, refusal, strings.Contains(refusal, "offsets 10 to 39 do not continue") && older.behind(), true)
		if keepOwn {
			older.command(wire.BackupCommand{Action: wire.AdoptBucket, Discard: true})
		} else {
			older.deleteBefore(13)
			older.adopt()
			older.values[0] = c.values[0][10:]
		}
		older.tier(10)
		equal(t, "behind", older.behind(), false)
		older.readsAll()
	}
}

func TestOutdatedRetentionWaitsForTheAdoption(t *testing.T) {
	c := newTiered(t, 1, "retention.ms=10000")
	c.tier(10)
	older := c.snapshot()
	equal(t, "set", c.set("retention.ms=-1"), kafka.None)
	c.tier(10)
	c.World.Run(10 * time.Second)
	older.down = true
	older.startAt(c)
	older.settle()
	older.down = false
	older.settle()
	equal(t, "set", older.set("retention.ms=-1"), kafka.None)
	older.adopt()
	older.values = c.values
	older.readsAll()
}

func TestMetadataFromBeforeTieringStopsConsumers(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create()
	c.tier(10)
	older := c.snapshot()
	equal(t, "set", c.set("remote.storage.enable=true", "local.retention.ms=1"), kafka.None)
	c.tier(10)
	c.putMetadataBack(older)
	equal(t, "the earliest offset", c.offset(0, -2), 0)
	equal(t, "a fetch in the gap", kafka.ErrorCode(c.fetch(5, 9000, 0)[0].ErrorCode), kafka.KafkaStorageError)
	c.adopt()
	c.readsAll()
}

func TestTrimmedTopicWithoutObjectsStaysReadableWhileBehind(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create()
	c.tier(10)
	c.deleteBefore(6)
	older := c.snapshot()
	c.backUp()
	older.startAt(c)
	older.settle()
	equal(t, "behind", older.behind(), true)
	equal(t, "records", older.consume(0, 9000), c.values[0][6:])
}

func TestCopyOfAnEarlierVersionIsBehindASingleObject(t *testing.T) {
	c := newTiered(t, 1)
	c.tier(3)
	older := c.snapshot()
	c.tier(1)
	c.removeEpochs()
	older.forbidChanges()
	older.startAt(c)
	older.settle()
	equal(t, "behind", older.behind(), true)
}

func TestGapThatTheBucketCannotFillIsReportedUntilATrim(t *testing.T) {
	c := newTiered(t, 1)
	c.tier(3)
	older := c.snapshot()
	c.tier(3)
	c.tier(3)
	equal(t, "Delete", c.store.Delete(c.objects("tiered/")[1]), nil)
	c.putMetadataBack(older)
	c.adopt()
	equal(t, "gaps", c.Hosts[0].Node().Archive.Health().Gaps, []string{"t-0 from offset 3 to 5"})
	equal(t, "a fetch in the gap", kafka.ErrorCode(c.fetch(3, 9000, 0)[0].ErrorCode), kafka.KafkaStorageError)
	c.deleteBefore(6)
	c.settle()
	equal(t, "gaps", c.Hosts[0].Node().Archive.Health().Gaps, nil)
	equal(t, "records", c.consume(0, 9000), c.values[0][6:])
}

func TestIdleCopyYieldsToTheIdleOriginal(t *testing.T) {
	c := newTiered(t, 1)
	c.tier(10)
	twin := c.snapshot()
	twin.startAt(c)
	runBoth(c, twin)
	equal(t, "behind", []bool{c.behind(), twin.behind()}, []bool{false, true})
}

// The copies are taken before, during and after an upload, and start at once.
func TestFreshCopyDeletesNothingThatTheOriginalLists(t *testing.T) {
	for delay := time.Duration(0); delay < 700*time.Millisecond; delay += 35 * time.Millisecond {
		c := newTiered(t, 1)
		c.command(wire.BackupCommand{Action: wire.StartBackup, IntervalMs: 500, RetentionMs: 1000})
		c.tier(10)
		c.produce(0, 10)
		c.World.Run(delay)
		twin := c.snapshot()
		twin.startAt(c)
		twin.produce(0, 10)
		twin.deleteBefore(25)
		c.produce(0, 10)
		runBoth(c, twin)
		equal(t, "the copy has stopped", twin.behind(), true)
		c.readsAll()
		c.command(wire.BackupCommand{Action: wire.AdoptBucket, Discard: true})
		twin.forbidChanges()
		runBoth(c, twin)
		equal(t, "restored", c.restoreNow().consume(0, 9000), c.values[0])
	}
}

func TestCopyThatHasRunOnAnotherBucketIsStillBehind(t *testing.T) {
	c := newTiered(t, 1)
	c.tier(10)
	other, own := c.snapshot(), c.store.Clone()
	c.tier(10)
	other.wrap = func(bucket.Store) bucket.Store { return own }
	other.startAt(c)
	other.World.Run(time.Minute)
	equal(t, "behind its own bucket", other.behind(), false)
	other.Hosts[0].Kill()
	other.settle()
	other.forbidChanges()
	other.startAt(other)
	other.settle()
	equal(t, "behind the live bucket", other.behind(), true)
}

// unlistable fails to list the markers.
type unlistable struct{ bucket.Store }

func (s unlistable) List(dir, page string) ([]string, string, error) {
	if strings.HasPrefix(dir, "clusters/") {
		return nil, "", errDown
	}
	return s.Store.List(dir, page)
}

func TestFailedCheckAllowsNoChangeAndLeavesNoAlarm(t *testing.T) {
	c := newTiered(t, 1)
	c.tier(10)
	for _, broken := range []bucket.Store{readOnly{unlistable{c.store}, t}, bucket.NewMemory(), unanswered{c.store}} {
		c.wrap = func(bucket.Store) bucket.Store { return broken }
		c.tier(10)
		c.restart(c.Hosts[0])
		c.wrap = nil
		c.settle()
		equal(t, "behind", c.behind(), false)
		equal(t, "local start", c.offset(0, -4), int64(len(c.values[0])))
	}
	equal(t, "changes", c.outcome(wire.BackupCommand{Action: wire.AdoptBucket}).Messages, nil)
}

func TestUploadOfAnEarlierVersionStaysUntilItsOffsetsExpire(t *testing.T) {
	c := newTiered(t, 1)
	c.tier(10)
	p := c.Hosts[0].Node().Replicas.TopicNamed("t").Partition(0)
	list, _ := p.Tier()
	name := c.Hosts[0].Node().ClusterID() + "/" + tier.Name(p.ID(), metadata.Object{Base: list.End, Version: list.Version, ID: 1})
	equal(t, "Put", c.store.Put(name, 0, bytes.NewReader(nil)), nil)
	c.settle()
	c.tier(10)
	equal(t, "behind", c.behind(), false)
	equal(t, "objects", c.store.Names(name), []string{name})
	c.deleteBefore(20)
	c.settle()
	equal(t, "objects", c.store.Names(name), nil)
}
