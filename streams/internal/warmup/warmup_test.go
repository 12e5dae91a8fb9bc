package warmup

import (
	"maps"
	"testing"
	"time"
)

func TestWarmUpLastsWhileItGains(t *testing.T) {
	slow, outrun, unopened := TaskID{Partition: 0}, TaskID{Partition: 1}, TaskID{Partition: 2}
	all, p, now := []TaskID{slow, outrun, unopened}, NewProgress(), time.Now()
	var abandoned []TaskID
	for i := range int64(100) {
		p.SetWarmups(all, now)
		p.SetLag(slow, 100-i, now)
		p.SetLag(outrun, 100+i, now)
		now = now.Add(Patience / 2)
		abandoned = append(abandoned, p.AbandonStalled(now)...)
	}
	if want := (map[TaskID]int64{slow: 1, outrun: 0, unopened: 0}); len(abandoned) != 2 || p.AreOver(all) || !maps.Equal(p.Report(), want) {
		t.Fatalf("abandoned %v, and reported %v", abandoned, p.Report())
	}
	p.SetLag(slow, 0, now)
	p.SetLag(slow, 7, now)
	if !p.AreOver(all) {
		t.Error("new writes have prolonged a warm-up that had caught up")
	}
}
