package rows

import (
	"cmp"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// shredder splits nested values into those of leaf columns.
type shredder struct {
	row    Row
	arena  arena
	places map[structPair]*structPlan
}

type structPair struct {
	column *node
	schema *connect.Schema
}

// structPlan matches a struct's fields with those of a column.
type structPlan struct {
	fields []int // the struct's field for each of the column's, or -1
	extra  []int // the struct's other fields
}

// put appends a value, and reports whether it fits the column. If not, it may have appended a part.
func (h *shredder) put(n *node, s *connect.Schema, value any, repetition int) bool {
	before := len(h.row)
	if h.putAsItIs(n, s, value, repetition) {
		return true
	}
	if s, value = branchOf(s, value); value == nil || !n.isChosen {
		return false
	}
	v, ok := h.arena.cast(&n.Type, s, value)
	h.row = append(h.row[:before], v.Level(repetition, n.present, n.first))
	return ok
}

// putAsItIs is put without the casts of a chosen type.
func (h *shredder) putAsItIs(n *node, s *connect.Schema, value any, repetition int) bool {
	fields, isStruct := value.(*connect.Struct)
	keepsTypes := n.depth < maxDepth
	switch {
	case value == nil:
		if !n.Required {
			h.putNulls(n, repetition, n.present-1)
		}
		return !n.Required
	case isStruct && keepsTypes && takesBranch(&n.Type, fields.Schema):
		return h.putBranch(n, fields, repetition)
	case n.children == nil && keepsTypes && isComposite(value) && TypeOf(s).IsNested(): // its JSON would pass for a plain string
		return false
	case n.children == nil:
		v, ok := h.arena.leaf(&n.Type, s, value)
		h.row = append(h.row, v.Level(repetition, n.present, n.first))
		return ok
	}
	if text, isJSON := value.(NestedJSON); isJSON {
		value = convert.ExactValue(text)
	}
	if n.repeats() {
		return h.putRepeated(n, s, value, repetition)
	}
	switch v := value.(type) {
	case *connect.Struct:
		return h.putStruct(n, v, repetition)
	case map[string]any:
		return (s == nil || s.Items == nil) && h.putObject(n, v, repetition)
	}
	return false
}

func (h *shredder) putNulls(n *node, repetition, definition int) {
	for i := range n.count {
		h.row = append(h.row, parquet.Value{}.Level(repetition, definition, n.first+i))
	}
}

func (h *shredder) putStruct(n *node, s *connect.Struct, repetition int) bool {
	p := h.match(n, s.Schema)
	for i, child := range n.children {
		var field member
		if at := p.fields[i]; at >= 0 {
			field.schema, field.value = cmp.Or(s.Schema.Fields[at].Schema, anyJSON), s.Values[at]
		}
		if !h.put(child, field.schema, field.value, repetition) {
			return false
		}
	}
	return !slices.ContainsFunc(p.extra, func(at int) bool { return s.Values[at] != nil })
}

func (h *shredder) match(n *node, s *connect.Schema) *structPlan {
	if p := h.places[structPair{n, s}]; p != nil {
		return p
	}
	p := &structPlan{fields: slices.Repeat([]int{-1}, len(n.children))}
	for at, field := range s.Fields {
		if i := (&Schema{n.Type.Fields}).Index(nestedName(field.Name)); i >= 0 && p.fields[i] < 0 {
			p.fields[i] = at
		} else {
			p.extra = append(p.extra, at)
		}
	}
	if len(h.places) >= maxLeaves {
		clear(h.places)
	}
	h.places[structPair{n, s}] = p
	return p
}

func (h *shredder) putObject(n *node, object map[string]any, repetition int) bool {
	unplaced := 0
	for _, value := range object {
		if value != nil {
			unplaced++
		}
	}
	for _, child := range n.children {
		value := object[child.Name]
		if value != nil {
			unplaced--
		}
		if !h.put(child, nil, value, repetition) {
			return false
		}
	}
	return unplaced == 0
}

var anyMap = &connect.Schema{Type: connect.TypeMap}

func (h *shredder) putRepeated(n *node, s *connect.Schema, value any, repetition int) bool {
	var keys, items *connect.Schema
	if s != nil {
		keys, items = s.Keys, cmp.Or(s.Items, anyJSON)
	}
	start := len(h.row)
	list, ok := value.([]any)
	var entries [][2]any
	if n.Type.Kind == Map {
		var err error
		entries, err = entriesOf(anyMap, value)
		ok = err == nil
	}
	for _, item := range list {
		ok = ok && h.put(n.children[0], items, item, repetition)
		repetition = n.lists + 1
	}
	for _, entry := range entries {
		ok = ok && h.put(n.children[0], keys, entry[0], repetition) && h.put(n.children[1], items, entry[1], repetition)
		repetition = n.lists + 1
	}
	if len(h.row) == start {
		h.putNulls(n, repetition, n.present)
	}
	if n.lists == 0 && n.count > 1 { // the values are in the order of their elements
		slices.SortStableFunc(h.row[start:], func(a, b parquet.Value) int { return a.Column() - b.Column() })
	}
	return ok
}
