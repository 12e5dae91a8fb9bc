package verify

import (
	"testing"

	"github.com/gregorhq/gregor/internal/connect/incremental"
)

func TestRequestForAllTablesFinishesWithItsLastTable(t *testing.T) {
	listing := Verification{State: incremental.Done, Rows: 2}
	done := Verification{Table: "a", State: incremental.Done, Rows: 7}
	waiting := Verification{Table: "b", State: incremental.Waiting}
	for name, c := range map[string]struct {
		own  []Verification
		want bool
	}{
		"no table has appeared":  {[]Verification{listing}, false},
		"one table has appeared": {[]Verification{listing, done}, false},
		"one table waits":        {[]Verification{listing, done, waiting}, false},
		"both tables are done":   {[]Verification{listing, done, done}, true},
		"the listing has failed": {[]Verification{{State: incremental.Failed}}, true},
		"a table was named":      {[]Verification{done}, true},
	} {
		if got := Finished(c.own); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
