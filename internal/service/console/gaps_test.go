package console

import (
	"testing"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
)

func TestCopyWithHoleFails(t *testing.T) {
	c := &call{Console: new(Console)}
	for _, test := range []struct {
		from   int64
		policy follow.Policy
		fails  bool
	}{{0, "", false}, {3, "", true}, {0, follow.Stop, true}, {3, follow.Continue, false}} {
		gap := follow.Event{Kind: follow.Vanished, From: test.from, To: 5}
		if err := c.gapInCopy(gap, admin.Range{To: 9}, test.policy); (err != nil) != test.fails {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
