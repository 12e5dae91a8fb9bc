package manage

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/service/admin"
)

func TestRepairSaysWhatItHasNotRead(t *testing.T) {
	for _, c := range []struct {
		repair admin.Repair
		says   bool
	}{
		{admin.Repair{Repaired: true, Lost: [][2]int64{{3, 5}}}, true},
		{admin.Repair{Lost: [][2]int64{{3, 5}}}, true},
		{admin.Repair{Repaired: true, Note: "all records are lost, and offsets start again at 0"}, false},
		{admin.Repair{Error: "the replica is not corrupt"}, false},
	} {
		var w strings.Builder
		if writeRepairs(&w, []admin.Repair{c.repair}); strings.Contains(w.String(), "not checked") != c.says {
			t.Errorf("%+v gives %s", c.repair, w.String())
		}
	}
}
