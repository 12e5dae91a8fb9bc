package incremental

import (
	"errors"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

func TestTallyAllowsForChanges(t *testing.T) {
	for name, test := range map[string]struct {
		tally   Tally
		last    int64
		isWrong bool
	}{
		"quiet":                       {Tally{First: 5, Read: 5}, 5, false},
		"skipped":                     {Tally{First: 5, Read: 4}, 5, true},
		"repeated":                    {Tally{First: 5, Read: 6}, 5, true},
		"inserted behind the cursor":  {Tally{First: 5, Read: 5, Inserted: 2}, 7, false},
		"deleted before the cursor":   {Tally{First: 5, Read: 3, Deleted: 2}, 3, false},
		"both":                        {Tally{First: 5, Read: 3, Inserted: 2, Deleted: 2}, 5, false},
		"skipped among changes":       {Tally{First: 5, Read: 2, Inserted: 2, Deleted: 2}, 5, true},
		"truncated without a record":  {Tally{First: 5, Read: 2}, 0, false},
		"inserted without any record": {Tally{First: 5, Read: 6}, 9, false},
	} {
		if err := test.tally.check("t", test.last); errors.Is(err, ErrMiscounted) != test.isWrong {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestLoopsOfAnyLengthAreFound(t *testing.T) {
	const lead = 20
	for length := 1; length <= 30; length++ {
		at := func(step int) debezium.Cursor {
			if step > lead {
				step = lead + (step-lead)%length
			}
			return debezium.Cursor{Key: "k", Values: [][]byte{{byte(step)}}}
		}
		var finder loopFinder
		step := 1
		for step < 1000 && !finder.repeats(at(step-1), at(step)) {
			step++
		}
		if step < lead+length || step > 3*(lead+length) {
			t.Errorf("a loop of %d cursors ends at step %d", length, step)
		}
	}
}
