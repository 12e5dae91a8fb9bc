package archive

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
)

func TestPackWindowFollowsTheLatencyWithinItsBudget(t *testing.T) {
	w := packWindow{share: bucket.NewBudget(20 * backup.PackBytes).Share()}
	settle := func(total time.Duration) int {
		for range 100 {
			for w.begin() {
			}
			w.adapt(100*time.Millisecond, total)
			w.end()
		}
		return w.uploads + 1
	}
	if got := settle(300 * time.Millisecond); got != minPacks+10 {
		t.Errorf("%d packs while they wait for round trips", got)
	}
	if got := settle(10 * time.Second); got != minPacks || w.share.Held() != 0 {
		t.Errorf("%d packs on a thin line, with %d bytes of the budget", got, w.share.Held())
	}
}
