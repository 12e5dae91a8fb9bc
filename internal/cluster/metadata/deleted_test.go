package metadata

import (
	"encoding/binary"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestSnapshotsRememberTheLatestDeletions(t *testing.T) {
	id := func(n int) (id kafka.TopicID) {
		binary.LittleEndian.PutUint64(id[:], uint64(n+1))
		return id
	}
	d := Empty().Delta()
	for n := range maxDeletedTopics + 2 {
		d.Replay(1, &TopicRecord{Name: "t", ID: id(n)})
		d.Replay(1, &RemoveTopic{ID: id(n)})
	}
	d.Replay(1, &TopicRecord{Name: "t", ID: id(5)})
	loaded := Empty().Delta()
	d.Image().Records(func(r Record) { loaded.Replay(1, r) })
	for _, image := range []*Image{d.Image(), loaded.Image()} {
		for n, want := range map[int]bool{0: false, 1: false, 2: true, 5: false, maxDeletedTopics + 1: true, maxDeletedTopics + 2: false} {
			if got := image.WasDeleted(id(n)); got != want {
				t.Errorf("topic %d was deleted: %v", n, got)
			}
		}
	}
}
