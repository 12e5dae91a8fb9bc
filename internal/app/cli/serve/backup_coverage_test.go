package serve

import (
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestBackupIsBehindOnlyWellAfterItsInterval(t *testing.T) {
	newest := time.UnixMilli(1_800_000_000_000)
	status := wire.BackupStatus{Running: true, Newest: newest.UnixMilli(), IntervalMs: time.Hour.Milliseconds()}
	if got := staleness(status, newest.Add(time.Hour+time.Second)); got != "" {
		t.Errorf("a backup that is on time: %s", got)
	}
	if got := staleness(status, newest.Add(72*time.Hour)); !strings.Contains(got, "3 days behind") {
		t.Errorf("a backup that is late: %q", got)
	}
}
