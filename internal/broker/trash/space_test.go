package trash

import (
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestOnlyWhatHasToGoGivesWay(t *testing.T) {
	const total = 400
	for name, test := range map[string]struct {
		free        int64
		sizes, want []int64 // the oldest first
	}{
		"enough room":           {100, []int64{1, 290}, nil},
		"too large by itself":   {76, []int64{1, 310}, []int64{310}},
		"the oldest is enough":  {90, []int64{50, 60, 70}, []int64{50}},
		"the oldest is no help": {90, []int64{1, 60, 70}, []int64{60}},
		"a nearly full disk":    {5, []int64{1, 2}, []int64{1, 2}},
	} {
		var all []occupant
		for _, size := range test.sizes {
			all = append(all, occupant{bytes: size})
		}
		var got []int64
		for _, o := range slices.Backward(surplus(total, test.free, all)) {
			got = append(got, o.bytes)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: %v give way, want %v", name, got, test.want)
		}
	}
}

func TestRestoreForeseesThatItsEntryGivesWay(t *testing.T) {
	r := reports{nodes: []kafka.NodeID{1}, byNode: map[kafka.NodeID]report{
		1: {Capacity: 400, Room: 130, Copies: map[string][]storage.TrashCopy{"entry": {{Bytes: 60}}}},
	}}
	for needed, want := range map[int64]bool{30: false, 60: true} {
		if _, got := r.crowdedBy(map[kafka.NodeID]int64{1: needed}); got != want {
			t.Errorf("with a copy of %d bytes, got %v", needed, got)
		}
	}
}

func TestRecordsThatExpireOnArrivalGiveWayFirst(t *testing.T) {
	delta := metadata.Empty().Delta()
	older := metadata.TrashEntry{ID: "older", At: 1, Cause: wire.TopicDeleted, RestoredAs: []string{"t"},
		Partitions: make([]metadata.TrashedPartition, maxParts)}
	expired := metadata.TrashEntry{ID: "expired", At: 2, Cause: wire.ExpiredOnArrival, Partitions: older.Partitions[:1]}
	delta.Replay(0, older.Record())
	delta.Replay(1, expired.Record())
	d := decision{image: delta.Image(), changed: map[string]*metadata.TrashEntry{}}
	if first := inOrderOfEviction(d.image)[0]; first.ID != "expired" {
		t.Errorf("%s is the first to leave a disk", first.ID)
	}
	d.enforceLimits()
	if d.entry("older").Gone != "" || d.entry("expired").Gone == "" {
		t.Error("the wrong entry has left the full list")
	}
}
