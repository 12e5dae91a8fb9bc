package groups

// The entries of a block are partial results. Each has its key as in a Sender, the highest time and the number of its rows, the place of
// the last one, and the states as a text.

import (
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/expr"
)

func appendStates(b []byte, states []expr.State) []byte {
	for i := range states {
		b = states[i].Append(b)
	}
	return b
}

// partial is what a block has of a group.
type partial struct {
	key          []byte
	latest, rows int64
	from         blocks.Place
	states       []byte
}

func readPartial(r *blocks.Reader) partial {
	return partial{key: r.Text(), latest: r.Number(), rows: r.Number(), from: r.Place(), states: r.Text()}
}
