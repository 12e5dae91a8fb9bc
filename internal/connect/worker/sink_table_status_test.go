package worker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/host"
)

func TestGrowthOfTableStatus(t *testing.T) {
	tables := make([]host.TableStatus, 2000)
	for i := range tables {
		tables[i] = host.TableStatus{Topic: fmt.Sprint(1000 + i), Table: "a.b", Query: strings.Repeat("q", 200)}
	}
	tables[1999].Warnings = []string{"it is last"}
	half, all := listTables(tables[1000:]), listTables(tables)
	if len(all.Tables) != len(half.Tables) || len(all.Tables)+all.MoreTables != 2000 || len(all.warnings()) != 1 {
		t.Errorf("lists %d of 1,000, and %d+%d of 2,000 with the warnings %q",
			len(half.Tables), len(all.Tables), all.MoreTables, all.warnings())
	}
}
