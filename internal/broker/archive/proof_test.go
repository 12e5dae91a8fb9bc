package archive_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

var (
	startBackup = wire.BackupCommand{Action: wire.StartBackup}
	backUpNow   = wire.BackupCommand{Action: wire.BackUpNow}
)

// widen adds a topic with so many partitions that the state and the metadata are stored as patches.
func (c *cluster) widen(partitions int32) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: "wide", NumPartitions: partitions, ReplicationFactor: 1}
	created := c.Request(c.Controller(), &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
	equal(c.T, "CreateTopics", created.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, 0)
	c.settle()
}

func (c *cluster) bytesIn(dir string) (size int) {
	for _, name := range c.objects(dir) {
		data, _ := bucket.ReadAll(c.store, name)
		size += len(data)
	}
	return size
}

// watched notes the objects that are read, and refuses changes.
type watched struct {
	bucket.Store
	read map[string]bool
}

func (w watched) Get(name string, offset, length int64) (io.ReadCloser, error) {
	w.read[name] = true
	return w.Store.Get(name, offset, length)
}

func (w watched) Put(string, int64, io.Reader) error { return errDown }
func (w watched) Delete(string) error                { return errDown }

// neededFor returns the objects that real restores of some cuts read.
func (c *cluster) neededFor(s backup.Source, cuts []backup.Cut) (names []string) {
	w := watched{s.Store, map[string]bool{}}
	s.Store = w
	for _, cut := range cuts {
		snapshot, err := s.Open(cut)
		equal(c.T, "Open", err, nil)
		equal(c.T, "ReadLogs", snapshot.ReadLogs(snapshot.Partitions, func(int, []record.Batch) error { return nil }), nil)
		equal(c.T, "CopyTiers", snapshot.CopyTiers(bucket.NewMemory(), "new", "claim"), nil)
	}
	for name := range w.read { // any order
		names = append(names, name)
	}
	slices.Sort(names)
	return append(names, "clusters/"+s.Cluster+"/"+c.Controller().Node().Image().Archive().Claim)
}

// findings returns what the command would report for the last cut, or for all.
func findings(t *testing.T, s backup.Source, all bool) string {
	s.Store = watched{s.Store, map[string]bool{}}
	cuts, _ := s.Cuts()
	if !all {
		cuts = cuts[len(cuts)-1:]
	}
	verdict, err := s.Verify(cuts)
	if _, end := s.CheckEnd(); end != nil {
		verdict.Damaged = append(verdict.Damaged, end.Error())
	}
	equal(t, "Verify", err, nil)
	return strings.Join(verdict.Damaged, "\n")
}

func TestVerifyFindsEveryLossAndFlippedBit(t *testing.T) {
	for _, key := range []*bucket.Key{nil, {1}} {
		c := newCluster(t, bucket.NewMemory(), key, 1)
		c.create("remote.storage.enable=true", "local.retention.bytes=2000")
		c.widen(600)
		c.produce(0, 20)
		c.command(startBackup)
		for partition := range int32(3) {
			c.produce(partition, 7)
			c.command(backUpNow)
		}
		c.deleteBefore(20) // only earlier moments need these records
		c.command(backUpNow)
		s, cuts := c.source()
		lists := []metadata.Erasure{{Number: 1}}
		equal(t, "WriteErasures", backup.WriteErasures(s.Home, cuts[0].Number, lists), nil)
		for _, all := range []bool{false, true} {
			equal(t, "findings in an intact backup", findings(t, s, all), "")
			checked := cuts[len(cuts)-1:]
			if all {
				checked = cuts
			}
			needed := c.neededFor(s, checked)
			for _, kind := range []string{"/tiered/", "/packs/", "/steps/", "/states/", "/erasures/", "-state-base", "-metadata-base"} {
				equal(t, "a restore needs "+kind, strings.Contains(fmt.Sprint(needed), kind), true)
			}
			for _, name := range needed {
				c.spoil(s, name, all, cuts[0])
			}
		}
	}
}

// spoil expects a finding after a flipped bit in an object, and after its loss.
func (c *cluster) spoil(s backup.Source, name string, all bool, oldest backup.Cut) {
	store := s.Store.(*bucket.Memory).Clone()
	s.Store = store
	data, _ := bucket.ReadAll(store, name)
	data[c.Rand.IntN(len(data))] ^= 1 << c.Rand.IntN(5) // the sixth bit only changes the case of a letter in a marker
	_ = store.Put(name, int64(len(data)), bytes.NewReader(data))
	if found := findings(c.T, s, all); !strings.Contains(found, name) {
		c.T.Errorf("a flipped bit in %s gives %q", name, found)
	}
	_ = store.Delete(name)
	// Nothing refers to the oldest state, so its loss looks like its expiry. The list of erasures is made up.
	if name == s.Path(oldest.Name()) || strings.Contains(name, "/erasures/") {
		return
	}
	step, _, _ := strings.Cut(name[strings.LastIndex(name, "/"):], "-")
	if found := findings(c.T, s, all); !strings.Contains(found, step) {
		c.T.Errorf("the loss of %s gives %q", name, found)
	}
}

func TestVerifyDoesNotReportWhatExpiresMeanwhile(t *testing.T) {
	c := newTiered(t, 1)
	c.command(wire.BackupCommand{Action: wire.StartBackup, IntervalMs: 500, RetentionMs: 10_000})
	for i := range 20 {
		c.produce(0, 5)
		c.deleteBefore(int64(2 * i))
		c.World.Run(time.Second)
	}
	s, cuts := c.source()
	c.World.Run(7 * time.Second)
	s.Store = c.store
	verdict, err := s.Verify(cuts)
	left, _ := s.Cuts()
	equal(t, "moments have expired", left[0].Number > cuts[0].Number, true)
	equal(t, "findings", fmt.Sprint(verdict.Damaged, err), "[] <nil>")
}

// flaky fails a share of all requests.
type flaky struct {
	bucket.Store
	fails func() bool
}

func (s flaky) Put(name string, size int64, body io.Reader) error {
	if s.fails() {
		return errDown
	}
	return s.Store.Put(name, size, body)
}

func (s flaky) Get(name string, offset, length int64) (io.ReadCloser, error) {
	if s.fails() {
		return nil, errDown
	}
	return s.Store.Get(name, offset, length)
}

func (s flaky) List(dir, page string) ([]string, string, error) {
	if s.fails() {
		return nil, "", errDown
	}
	return s.Store.List(dir, page)
}

func TestFailingRequestsWasteNoPacks(t *testing.T) {
	const batches, batchBytes = 80, 1_000_000
	for _, percent := range []int{5, 25} {
		c := newCluster(t, bucket.NewMemory(), nil, 1)
		equal(t, "CreateTopics", c.CreateTopic(c.Hosts[0], "t", 1), kafka.None)
		for range batches {
			c.send(0, record.DefaultBatchOptions(), c.World.Now().UnixMilli(), nil, make([]byte, batchBytes))
		}
		c.command(startBackup)
		random, failed := rand.New(rand.NewPCG(1, 2)), 0
		c.wrap = func(s bucket.Store) bucket.Store {
			return flaky{s, func() bool {
				fails := random.IntN(100) < percent
				if fails {
					failed++
				}
				return fails
			}}
		}
		c.Await("a cut", func() bool { return c.Controller().Node().Image().Archive().Newest != 0 })
		stored := c.bytesIn("backup/")
		t.Logf("%d failed requests, %d bytes", failed, stored)
		equal(t, "requests have failed", failed > 0, true)
		equal(t, fmt.Sprint("at most 1.1 times the size, of ", stored), stored > batches*batchBytes && stored <= batches*batchBytes*11/10, true)
	}
}

func TestStepStoresOnlyWhatHasChanged(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), &bucket.Key{1}, 1)
	c.create()
	c.widen(1000)
	c.command(wire.BackupCommand{Action: wire.StartBackup, IntervalMs: 2000, RetentionMs: 8000})
	c.command(backUpNow)
	whole := c.bytesIn("backup/")
	for i := range 10 {
		before := c.bytesIn("backup/")
		c.produce(int32(i%3), 1)
		if i%2 == 1 {
			equal(t, "a change of the metadata", c.set(fmt.Sprint("retention.bytes=", 1e6+i)), kafka.None)
		}
		c.command(backUpNow)
		step := c.bytesIn("backup/") - before
		t.Logf("a step of %d bytes, after a first one of %d", step, whole)
		equal(t, fmt.Sprintf("a step of %d bytes is small beside %d", step, whole), step < 1800 && whole > 5000, true)
	}
	c.restart(c.Hosts[0])
	c.produce(0, 1)
	first := c.objects("backup/metadata/")
	c.World.Run(24 * time.Second)
	equal(t, "the first bases are left", slices.ContainsFunc(first, func(name string) bool { return len(c.store.Names(name)) > 0 }), false)
	s, _ := c.source()
	equal(t, "findings", findings(t, s, true), "")
	equal(t, "records", c.restoreNow().consume(0, 9000), c.values[0])
}

func TestRestoreReadsSummariesInsteadOfSteps(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 1)
	c.create()
	c.command(wire.BackupCommand{Action: wire.StartBackup, IntervalMs: 100})
	for len(c.objects("backup/summaries/")) == 0 {
		c.produce(0, 1)
		c.World.Run(100 * time.Millisecond)
	}
	c.produce(0, 1)
	c.command(backUpNow)
	s, cuts := c.source()
	cuts = cuts[len(cuts)-1:]
	equal(t, "few steps are read", strings.Count(fmt.Sprint(c.neededFor(s, cuts)), "/steps/") < 5, true)
	equal(t, "records", c.restore(s, cuts[0]).consume(0, 9000), c.values[0])
	summary := c.objects("backup/summaries/")[0]
	equal(t, "Put", s.Store.Put(summary, 1, strings.NewReader("x")), nil)
	equal(t, "records without the summary", c.restore(s, cuts[0]).consume(0, 9000), c.values[0])
}
