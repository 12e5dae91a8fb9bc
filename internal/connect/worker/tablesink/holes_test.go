package tablesink

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
)

func TestRecordsUpToTheLogsEndFollowAHole(t *testing.T) {
	table := &openTable{position: host.TablePosition{Partitions: make([]host.PartitionMark, 1)}}
	r := &Run{open: map[string]*openTable{"t": table}}
	for first, want := range []bool{false, true} {
		p := kgo.FetchTopicPartition{FetchPartition: kgo.FetchPartition{LastStableOffset: 5, Records: []*kgo.Record{{Offset: int64(first)}}}}
		if table.noteThinning(p); r.FollowsHole("t", 0, 4) != want || r.FollowsHole("t", 0, 5) {
			t.Errorf("from offset %d: got %+v", first, table.position)
		}
	}
}
