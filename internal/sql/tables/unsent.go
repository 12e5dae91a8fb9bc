package tables

// PostgreSQL does not send a large value that an update leaves unchanged. Unless the source has read it from the table, the event has a
// placeholder. That is a misfit, but a caller that has the key's earlier row can complete the new one from it.

import (
	"errors"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// unsent is what the record that is being read lacks.
type unsent struct {
	slots      []int
	misfit     *Misfit // that of the first column
	isFillable bool
}

// misfitIn explains a reader's error in a node. It returns nil for a placeholder, so that the other columns are read too.
func (d *Decoder) misfitIn(n *node, wanted value.Type, has error) error {
	misfit := d.table.misfit(n.path, wanted, has)
	if !errors.Is(has, errPlaceholder) || n.path[0] == KeyColumn {
		return misfit
	}
	if d.unsent.misfit == nil {
		d.unsent.misfit = misfit
	}
	d.unsent.slots = n.appendSlots(d.unsent.slots)
	return nil
}

func (n *node) appendSlots(slots []int) []int {
	if n.use != nil {
		slots = append(slots, n.use.Slot)
	}
	for _, c := range n.children {
		slots = c.appendSlots(slots)
	}
	return slots
}

// settleUnsent ends the decoding of a record that has no other error.
func (d *Decoder) settleUnsent(r *Record, event Event, op byte) (Event, error) {
	isOfTable := d.table.Read == CurrentRows
	switch {
	case d.unsent.misfit == nil:
		return event, nil
	case isOfTable && r.IsSuperseded:
		return Nothing, nil
	}
	d.unsent.isFillable = isOfTable && op == 'u' && !d.table.UsesBefore
	return event, d.unsent.misfit
}

// Unsent returns the slots that keep the values of the row before an update, if that was the only reason for the last error of Decode.
// All other slots are then set.
func (d *Decoder) Unsent() []int {
	if !d.unsent.isFillable {
		return nil
	}
	return d.unsent.slots
}
