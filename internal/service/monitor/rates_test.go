package monitor

import (
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

func TestByteRateOfTieredTopicCountsTheBucket(t *testing.T) {
	for _, local := range []int64{100, 100_000} {
		topic := diagnose.Topic{RemoteBytes: 100_000, Partitions: []diagnose.Partition{{Rate: 2, Size: local, Records: diagnose.Amount{N: 1000}}}}
		if _, bytes := TopicRates(&topic); bytes != 200 {
			t.Errorf("with %d bytes on the disk, the rate is %v, want 200", local, bytes)
		}
	}
}
