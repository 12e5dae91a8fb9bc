package tablesink

import (
	"testing"

	"github.com/gregorhq/gregor/internal/connect/host"
)

func TestGrowthOfTableGaps(t *testing.T) {
	table := openTable{position: host.TablePosition{Partitions: make([]host.PartitionMark, 1)}}
	for i := range int64(1000) {
		table.addGap(0, i+1)
	}
	if p := table.position; len(p.Gaps) != keptGaps || p.Missing != 1000 {
		t.Errorf("got %+v", p)
	}
}
