package tables

// Flink's formats keep all digits of a time, whatever its declaration says. But its keys, its state and its exchanges hold only the
// milliseconds of a time with up to three digits. A statement with such operators therefore loses the others as it reads.

import "github.com/gregorhq/gregor/internal/sql/value"

// narrowing rounds the values of a slot; see value.Narrower.
type narrowing struct {
	slot   int
	narrow func(value.Value) value.Value
}

func (t *Table) narrowings(uses []Use) (all []narrowing) {
	if t.Flink == nil {
		return nil
	}
	kept := func(leaf value.Type) value.Type {
		leaf.HasDigits = leaf.HasDigits && leaf.Digits <= value.MillisDigits && (t.MeetsState || t.Flink.IsUpsert)
		leaf.Digits = value.MillisDigits
		return leaf
	}
	for _, u := range uses {
		if narrow := value.Narrower(value.Type{}, u.Type.WithLeaves(kept)); narrow != nil {
			all = append(all, narrowing{u.Slot, narrow})
		}
	}
	return all
}

func (d *Decoder) narrow(row []value.Value) {
	for _, n := range d.narrowings {
		if !row[n.slot].IsNull() {
			row[n.slot] = n.narrow(row[n.slot])
		}
	}
}
