package metadata

import (
	"reflect"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// deleteTiered returns the image after the deletion of a topic with some objects, and the size of that batch.
func deleteTiered(objects int64) (*Image, int) {
	p, delta := PartitionID{Topic: kafka.TopicID{1}}, Empty().Delta()
	delta.Replay(1, &TopicRecord{"t", p.Topic})
	delta.Replay(1, &PartitionRecord{Topic: p.Topic})
	for n := range objects {
		delta.Replay(1, &TierRecord{Partition: p, Cut: NoCut, Add: &Object{Base: n, End: n + 1, ID: uint64(n) + 7}})
	}
	image := delta.Image()
	e := TrashEntry{ID: "e", TopicID: p.Topic, ObjectsApart: 1, Partitions: []TrashedPartition{{Objects: image.WithObjects(nil, p, 0, objects)}}}
	records := []Record{&TrashObjects{Entry: e.ID, Partition: p, To: objects}, e.Record(), &RemoveTopic{ID: p.Topic}}
	delta = image.Delta()
	for _, r := range records {
		delta.Replay(2, r)
	}
	return delta.Image(), len(appendRecords(nil, records))
}

func TestGrowthOfADeletionWithTheTopicsObjects(t *testing.T) {
	_, few := deleteTiered(10_000)
	image, many := deleteTiered(100_000)
	if e := image.TrashEntry("e"); many > few+10 || e.Gone != "" || e.ObjectCount() != 100_000 {
		t.Fatalf("the batch has %d bytes instead of %d, and keeps %d objects: %s", many, few, e.ObjectCount(), e.Gone)
	}
	follower := NewFollower()
	if err := image.Snapshot(0, func(batch []byte) error { return follower.Apply(0, batch) }); err != nil {
		t.Fatal(err)
	}
	if follower.Publish(); !reflect.DeepEqual(follower.Image().TrashEntry("e"), image.TrashEntry("e")) {
		t.Error("a snapshot changes the entry")
	}
	delta := image.Delta()
	delta.Replay(3, image.RemoveTrashEntry("e")[0])
	delta.Image().trash.objectRecords(func(Record) { t.Fatal("the objects have outlasted their entry") })
}

func TestEntryIsGoneOnceAnOlderVersionHasSkippedItsObjects(t *testing.T) {
	image, _ := deleteTiered(5)
	delta := Empty().Delta()
	delta.Replay(1, image.TrashEntry("e").Record())
	if e := delta.Image().TrashEntry("e"); e.Gone != objectsNotRead {
		t.Errorf("the entry is %+v", e)
	}
}
