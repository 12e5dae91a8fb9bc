package debezium

import "testing"

func TestRenamedTableHasLostItsOldName(t *testing.T) {
	now := Identity{ID: 7, Exists: true}
	for _, c := range []struct {
		a, b Identity
		want bool
	}{
		{Identity{ID: 7}, now, true},
		{Identity{ID: 6}, now, false},
		{Identity{}, now, true}, // the ledger of version 0.7 or 0.8
		{Identity{ID: 7}, Identity{ID: 7}, true},
		{Identity{Exists: true}, Identity{Exists: true}, false},
	} {
		if IsRenamed(c.a, c.b) != c.want || IsRenamed(c.b, c.a) != c.want {
			t.Errorf("%v and %v: want %v", c.a, c.b, c.want)
		}
	}
}
