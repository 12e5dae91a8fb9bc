package admin

import (
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestLinkRefusalsOfNewAndOlderNodes(t *testing.T) {
	for _, c := range []struct {
		outcome wire.Outcome
		want    error
	}{
		{wire.Outcome{Refusal: wire.AlreadyExists, Error: "other words"}, ErrExists},
		{wire.Outcome{Refusal: wire.NotFound, Error: "other words"}, ErrNotFound},
		{wire.Outcome{Refusal: "from_a_newer_node", Error: "the link old already exists"}, nil},
		{wire.Outcome{Error: "the link old already exists"}, ErrExists},
		{wire.Outcome{Error: `there is no link "old"`}, ErrNotFound},
		{wire.Outcome{Error: `there is no link "other"`}, nil},
		{wire.Outcome{Error: "the source says: the link old already exists"}, nil},
		{wire.Outcome{}, nil},
	} {
		if got := linkRefusal("old", c.outcome); got != c.want {
			t.Errorf("%+v: got %v, want %v", c.outcome, got, c.want)
		}
	}
}
