package protoplan

// Fields can come in any order, and more than once. The last value of a scalar counts, as do the last field of a oneof and the last
// entry with a key. The values of a singular message are merged. A slot for each field would apply these rules during parsing, but
// two bytes could then cost thousands of slots.
//
// So the parser only lists the values, and notes whether a message is settled: its values are in order, none replaces another, it
// has no required fields, and all messages in it are settled too. Most are. This file settles the others, from the root down, so
// that it sorts each value once, and asks for required fields only in the messages that remain.

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
)

// settle gives the values of a message the order that Message describes.
func (t *Tree) settle(p *Plan, message *Value, checksRequired bool) error {
	if message.isSettled {
		return nil
	}
	values := t.children(*message)
	slices.SortStableFunc(values, t.compare)
	kept := values[:0]
	for len(values) > 0 {
		n := 1
		for n < len(values) && !values[0].Field.IsList && t.compare(values[0], values[n]) == 0 {
			n++
		}
		kept = append(kept, t.merge(values[:n]))
		values = values[n:]
	}
	if checksRequired {
		if err := checkRequired(p, kept); err != nil {
			return err
		}
	}
	for i := range kept {
		if inner := kept[i].Field.Message; inner != nil {
			if err := t.settle(inner, &kept[i], checksRequired); err != nil {
				return err
			}
		}
	}
	message.size = uint32(len(kept))
	copy(t.children(*message), kept) // merge may have moved t.values
	return nil
}

// compare returns 0 for the elements of a list, and for values that replace each other.
func (t *Tree) compare(a, b Value) int {
	switch f, g := a.Field, b.Field; {
	case f.rank != g.rank:
		return cmp.Compare(f.rank, g.rank)
	case f.rank == extensionRank:
		return cmp.Compare(f.Descriptor.FullName(), g.Descriptor.FullName())
	case !f.IsMap:
		return 0
	}
	x, y := t.children(a)[0], t.children(b)[0]
	if x.size > 0 || y.size > 0 {
		return bytes.Compare(t.bytes(x), t.bytes(y))
	}
	return cmp.Or(cmp.Compare(x.signed(), y.signed()), cmp.Compare(x.unsigned(), y.unsigned()))
}

// merge returns the result of values that replace each other.
func (t *Tree) merge(values []Value) Value {
	first := len(values) - 1
	last := values[first]
	if last.Field.Message == nil || last.Field.IsMap {
		return last
	}
	for first > 0 && values[first-1].Field == last.Field { // another field of its oneof clears a message
		first--
	}
	if first == len(values)-1 {
		return last
	}
	start := len(t.values)
	for _, part := range values[first:] {
		t.values = append(t.values, t.children(part)...)
	}
	return Value{Field: last.Field, bits: uint64(start), size: uint32(len(t.values) - start)}
}

// checkRequired takes values that are in order.
func checkRequired(p *Plan, values []Value) error {
	for _, f := range p.required {
		for len(values) > 0 && values[0].Field.rank < f.rank {
			values = values[1:]
		}
		if len(values) == 0 || values[0].Field != f {
			return fmt.Errorf("proto: required field %v not set", f.Descriptor.FullName())
		}
	}
	return nil
}
