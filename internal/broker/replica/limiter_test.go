package replica

import (
	"testing"
	"time"
)

func TestInSyncTrafficDelaysOtherReplicasOnlyForTheWindows(t *testing.T) {
	l, now := newLimiter(QuotaWindow{Count: 5, Size: 2 * time.Second}), time.Unix(1, 0)
	if l.charge(now, 200, 100) || !l.charge(now, 1, 100) {
		t.Error("the burst is not one window's worth of bytes")
	}
	l.charge(now, 1<<30, 100)
	if !l.exceeded(now.Add(9*time.Second), 100) || l.exceeded(now.Add(10*time.Second), 100) {
		t.Error("the delay is not five windows")
	}
}
