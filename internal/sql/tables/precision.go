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
		return microNarrowings(uses)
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

func microNarrowings(uses []Use) (all []narrowing) {
	inMicros := func(leaf value.Type) value.Type {
		return value.Type{Kind: leaf.Kind, HasDigits: leaf.Kind.IsTime() && leaf.Kind != value.Date, Digits: value.MicrosDigits}
	}
	for _, u := range uses {
		if !u.HasMicros {
			continue
		}
		if narrow := value.Narrower(value.Type{}, u.Type.WithLeaves(inMicros)); narrow != nil {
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
