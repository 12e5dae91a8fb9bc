package released

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// trashEntry is the part of "gregor trash list" that is stored.
type trashEntry struct {
	ID, Topic, Cause, User, Gone string
	At                           int64 `json:"at_ms"`
	Until                        int64 `json:"until_ms"`
	Partitions, Records, Bytes   int64
	Lacking                      []int32
}

// discardedPosition is the offset of the group auditing in the deleted topic discarded.
const discardedPosition = 4

func TestStoredTrashRestores(t *testing.T) { forFormatsFrom(t, 5, testTrashRestores) }

func testTrashRestores(t *testing.T, format int) {
	n := startToday(t, format, unpack(t, format))
	entries := n.trash()
	for topic, count := range map[string]int{"deleted": 5, "discarded": 7, "trimmed": 1100, "shortened": 6} {
		entry, restored := entries[topic], topic
		if entry.Cause != "deleted" {
			restored += "-restored-" + entry.ID
		}
		n.command("trash", "restore", entry.ID)
		records := n.read(restored, 0, kgo.ReadUncommitted())
		if len(records) != count {
			t.Errorf("%s has %d records, want %d", restored, len(records), count)
		}
		for i, r := range records {
			if value := strings.TrimSpace(string(r.Value)); r.Offset != int64(i) || value != fmt.Sprint(topic, " ", i) {
				t.Fatalf("record %d of %s has the offset %d and the value %q", i, restored, r.Offset, value)
			}
		}
	}
	position, _ := must(n.admin.FetchOffsets(n.ctx(), "auditing"))(n).Lookup("discarded", 0)
	if position.At != discardedPosition {
		t.Errorf("the group is at offset %d, want %d", position.At, discardedPosition)
	}
}

// trash returns the entries of the trash by their topics.
func (n *node) trash() map[string]trashEntry {
	entries := map[string]trashEntry{}
	for _, e := range decode[[]trashEntry](n, n.command("trash", "list", "-o", "json")) {
		entries[e.Topic] = e
	}
	return entries
}

func (s *survey) trashEntries() {
	for _, e := range s.trash() {
		s.add("trash: %+v", e)
	}
}

// fillTrash deletes a topic in which a group has an offset, and shortens another's retention. fillLogs has made two more entries.
func (r release) fillTrash() {
	r.run("topic create discarded shortened -p 1")
	r.write("discarded", 0, 7, zstd)
	var offsets kadm.Offsets
	offsets.AddOffset("discarded", 0, discardedPosition, -1)
	check(r, r.admin.CommitAllOffsets(r.ctx(), "auditing", offsets))
	r.run("topic delete discarded")

	r.write("shortened", 0, 6, zstd)
	r.run("config set --topic shortened retention.ms=1000")
	r.awaitEmptyDisks(r.dir, "shortened")
}

// An entry with over 100 objects stores them apart from its document.
const (
	discardedPartitions = 10
	discardedObjects    = 11 // in each partition, with one record each
)

func TestStoredTrashRestoresManyObjects(t *testing.T) {
	forFormatsFrom(t, 6, testTrashRestoresManyObjects)
}

func testTrashRestoresManyObjects(t *testing.T, format int) {
	n := startToday(t, format, unpack(t, format))
	for _, topic := range []string{"objects-in-snapshot", "objects-in-log"} {
		n.command("trash", "restore", n.trash()[topic].ID)
		for partition := range int32(discardedPartitions) {
			if got := len(n.read(topic, partition, kgo.ReadUncommitted())); got != discardedObjects {
				t.Errorf("%s-%d has %d records, want %d", topic, partition, got, discardedObjects)
			}
		}
	}
}

// discardTiered deletes a topic whose records are only in the bucket.
func (r release) discardTiered(topic string) {
	r.run(fmt.Sprintf("topic create %s -p %d -c remote.storage.enable=true -c local.retention.bytes=0", topic, discardedPartitions))
	for range discardedObjects {
		var records []*kgo.Record
		for partition := range int32(discardedPartitions) {
			records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(topic), Timestamp: firstTime})
		}
		check(r, r.client.ProduceSync(r.ctx(), records...).FirstErr())
		r.run("backup now") // otherwise, the files can look empty because the records are only in the journal
		r.awaitEmptyDisks(r.dir, topic)
	}
	r.run("topic delete " + topic)
}
