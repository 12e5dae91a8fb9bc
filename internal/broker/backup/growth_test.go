package backup

import (
	"io"
	"testing"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

type countedStore struct {
	bucket.Store
	reads int
}

func (s *countedStore) Get(name string, offset, length int64) (io.ReadCloser, error) {
	s.reads++
	return s.Store.Get(name, offset, length)
}

// history is the backup of a cluster that has only metadata.
type history struct {
	testing.TB
	home    bucket.Home
	image   *metadata.Image
	state   State
	uploads int64
}

var tieredPartition = metadata.PartitionID{Topic: kafka.TopicID{1}}

// objectsPerPartition gives a million objects a hundred partitions.
const objectsPerPartition = 10_000

func newHistory(t testing.TB, objects int) *history {
	h := &history{TB: t, home: bucket.Home{Store: &countedStore{Store: bucket.NewMemory()}, Cluster: "c"}, image: metadata.Empty()}
	records := []metadata.Record{&metadata.TopicRecord{Name: "tiered", ID: tieredPartition.Topic}}
	for n := range objects {
		upload := h.upload()
		upload.Partition.Partition = int32(n / objectsPerPartition)
		if n%objectsPerPartition == 0 {
			p := metadata.Partition{Number: upload.Partition.Partition}
			records = append(records, &metadata.PartitionRecord{Topic: tieredPartition.Topic, Partition: p})
		}
		records = append(records, upload)
	}
	h.step(records...)
	return h
}

func (h *history) upload() *metadata.TierRecord {
	h.uploads++
	object := metadata.Object{Base: h.uploads - 1, End: h.uploads, Version: h.uploads - 1, Size: h.uploads * 7919}
	return &metadata.TierRecord{Partition: tieredPartition, Version: h.uploads, Cut: metadata.NoCut, Add: &object}
}

// step changes the metadata, takes a step, and returns how many bytes that has written.
func (h *history) step(records ...metadata.Record) int64 {
	delta := h.image.Delta()
	for _, r := range records {
		delta.Replay(h.image.Offset()+1, r)
	}
	h.image = delta.Image()
	s := Step{Number: h.state.Cut.Number + 1, Complete: true, Image: h.image}
	if s.Prepare(nil, &h.state) {
		var err error
		if h.state, err = s.Write(h.home, h.state); err != nil {
			h.Fatal(err)
		}
	}
	return s.Bytes
}

func TestGrowthOfStepsWithTieredObjects(t *testing.T) {
	cost := func(objects int) (idle float64, written int64) {
		h := newHistory(t, objects)
		written = h.step(h.upload())
		stored, _, err := readMetadata(h.home, h.state)
		if list := stored.Tier(tieredPartition); err != nil || list != h.image.Tier(tieredPartition) || stored.ObjectCount() != objects+1 {
			t.Fatalf("the backup has %+v: %v", list, err)
		}
		if h.state, err = ReadState(h.home, h.state.Cut); err != nil { // as a new controller does
			t.Fatal(err)
		}
		return testing.AllocsPerRun(3, func() { written += h.step() }), written
	}
	idle, written := cost(2000)
	if moreIdle, moreWritten := cost(20_000); moreIdle > 2*idle || moreWritten > 3*written {
		t.Errorf("with ten times the objects: %v allocations instead of %v, and %d bytes instead of %d", moreIdle, idle, moreWritten, written)
	}
}

func TestGrowthOfAStepWithOneUpload(t *testing.T) {
	cost := func(partitions int) float64 {
		h := newHistory(t, partitions*objectsPerPartition)
		return testing.AllocsPerRun(2, func() { h.step(h.upload()) })
	}
	if few, many := cost(1), cost(6); many > 2*few {
		t.Errorf("with six times the partitions: %v allocations instead of %v", many, few)
	}
}

func BenchmarkStep(b *testing.B) {
	h := newHistory(b, 1_000_000)
	b.Run("idle", func(b *testing.B) {
		for b.Loop() {
			h.step()
		}
	})
	b.Run("upload", func(b *testing.B) {
		for b.Loop() {
			b.ReportMetric(float64(h.step(h.upload())), "bytes-written")
		}
	})
}

func TestCatalogFindsABriefTopicAmongManyVersions(t *testing.T) {
	h, brief := newHistory(t, 0), kafka.TopicID{2}
	var lastWithIt Number
	for n := range int64(1150) {
		h.step(&metadata.ProducerIDs{Next: n + 1})
		switch n {
		case 700:
			h.step(&metadata.TopicRecord{Name: "brief", ID: brief})
		case 702:
			lastWithIt = h.state.Metadata
			h.step(&metadata.RemoveTopic{ID: brief})
		}
	}
	var catalog Catalog
	hasIt := func() bool {
		if err := catalog.Update(h.home); err != nil {
			t.Fatal(err)
		}
		return catalog.HasTopic(func(id kafka.TopicID, name string) bool { return id == brief && name == "brief" })
	}
	expireBefore := func(end Number) {
		for n := range end {
			if err := h.home.Store.Delete(h.home.Path(metadataName(n))); err != nil {
				t.Fatal(err)
			}
		}
	}
	if found := hasIt(); !found || h.home.Store.(*countedStore).reads > 15 {
		t.Errorf("found: %t, after %d reads", found, h.home.Store.(*countedStore).reads)
	}
	if expireBefore(lastWithIt); !hasIt() {
		t.Error("the topic is forgotten while one version has it")
	}
	if expireBefore(lastWithIt + 1); hasIt() {
		t.Error("the topic is remembered after its last version")
	}
}
