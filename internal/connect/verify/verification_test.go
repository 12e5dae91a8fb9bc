package verify

import (
	"fmt"
	"strings"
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

func TestLatestIsNeverSilentlyPartial(t *testing.T) {
	listing := Verification{State: incremental.Done, Rows: 2}
	a, b := Verification{Table: "a", State: incremental.Done}, Verification{Table: "b", State: incremental.Done}
	withSink := Verification{Table: "b", Sink: "copy", State: incremental.Done}
	for name, c := range map[string]struct {
		all  []Verification
		want string
	}{
		"one table has appeared":      {[]Verification{listing, a}, ":waiting a:done"},
		"the other result is older":   {[]Verification{b, listing, a}, ":waiting a:done b:done"},
		"one table was checked twice": {[]Verification{listing, a, a}, ":waiting a:done"},
		"the other is of a sink":      {[]Verification{listing, a, withSink}, ":waiting a:done b:done"},
		"the request still waits":     {[]Verification{{State: incremental.Waiting}, a}, ":waiting a:done"},
		"both tables have appeared":   {[]Verification{listing, a, b}, "a:done b:done"},
		"an older request has failed": {[]Verification{{State: incremental.Failed}, a}, "a:done"},
	} {
		var states []string
		for _, v := range Latest(c.all) {
			states = append(states, fmt.Sprintf("%s:%s", v.Table, v.State))
		}
		if got := strings.Join(states, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
