package monitor

import (
	"testing"
	"time"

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

func TestResetIsNotReading(t *testing.T) {
	k, now := &track{ends: []mark{{}}}, time.Now()
	for i, step := range []struct {
		after     time.Duration
		committed int64
		by        readers
		want      bool
	}{
		{time.Second, 10, members, true}, {time.Second, 500, noReaders, false}, {time.Second, 900, noReaders, false},
		{time.Hour, 1000, outsiders, false}, {time.Minute, 1010, outsiders, true}, {time.Second, 1010, outsiders, false},
		{time.Second, 0, outsiders, false}, {time.Second, 2000, outsiders, false},
	} {
		now = now.Add(step.after)
		if got := k.hasRead(step.committed, step.by, now); got != step.want {
			t.Errorf("step %d: got %v", i, got)
		}
		k.committed = step.committed
	}
}
