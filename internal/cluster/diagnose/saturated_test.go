package diagnose

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestSaturatedDiskIsAWarningUnlessItHangs(t *testing.T) {
	s := healthy()
	n := &s.Nodes[1]
	n.Health.Saturated = []wire.SaturatedDisk{
		{Directory: "/a/logs", WindowMs: 30_000, BytesPerSecond: 110e6, SyncMicros: 42_000, UsualMicros: 1200},
		{Directory: "/b/logs", WindowMs: 30_000, BytesPerSecond: 60e6, SyncMicros: 7500, JournaledPercent: 100, SavedPercent: 60},
	}
	expectOnly(t, s, "disk_saturated", "warning: Node 1 has a disk that limits its producers",
		"last 30 s, /a/logs has been busy storing 110 MB", "42 ms instead of 1.2 ms.", "/b/logs", "has taken 7.5 ms.", "ack.durability=memory",
		"compresses its copy of them by 60%.")
	n.Health.Saturated = n.Health.Saturated[:1]
	if text := expectOnly(t, s, "disk_saturated", "more bandwidth"); strings.Contains(text, "ack.durability") {
		t.Errorf("a disk that writes each record once gains nothing from less durability: %s", text)
	}
	n.Health.Hung = []wire.HungDisk{{Node: n.ID, Directory: "/a/logs", WaitedMs: 7000}}
	expectOnly(t, s, "disk_hung")
}
