package tables

// A mask names fields as the console shows a record, whereas a column has lost the wrappers around it. So each place that the
// column can have is compared with each mask. In doubt, the column is masked.

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// Hide sets the fields that a query must not use; see browse.MaskedFields. The table forgets the names below them, which can be
// data too, so that no message can quote them with a type.
func (t *Table) Hide(masks [][]string) {
	if t.masks = slices.Clip(masks); masks == nil {
		return
	}
	t.masks = slices.Clip(t.history.guard(masks))
	if t.hidesColumnNames() {
		key := value.Of(value.Bytes)
		if c := t.Column(KeyColumn); c.IsExtra {
			key = c.Type
		}
		t.Columns = newTable(t.Name, nil, key, value.Of(value.String)).Columns // a field may have had an extra column's name
	}
	for i, c := range t.Columns {
		t.Columns[i].Type = t.conceal([]string{c.Name}, c.Type)
	}
}

func (t *Table) hidesColumnNames() bool {
	withoutFields := *t
	withoutFields.Columns = []Column{{Name: ValueColumn, IsExtra: true}}
	return withoutFields.IsWhollyMasked([]string{ValueColumn})
}

// conceal returns a type without what the masks hide. A collection with a masked part becomes wholly masked: the console shows
// some maps as lists of entries, so a field that is declared below one would have another place there.
func (t *Table) conceal(path []string, of value.Type) value.Type {
	switch {
	case of.Kind.IsScalar() || !t.IsMasked(path, of):
		return of
	case of.Item != nil:
		t.masks = append(t.masks, t.sealed(path)...)
		return value.Type{Kind: of.Kind, Item: new(value.Of(value.JSON))}
	case t.IsWhollyMasked(path):
		return value.Of(of.Kind)
	}
	of.Fields = slices.Clone(of.Fields)
	for i, f := range of.Fields {
		of.Fields[i].Type = t.conceal(append(slices.Clip(path), f.Name), f.Type)
	}
	return of
}

// sealed returns masks for the places of a path that have a masked part.
func (t *Table) sealed(path []string) [][]string {
	return slices.DeleteFunc(t.places(path), func(place []string) bool {
		return !slices.ContainsFunc(t.masks, func(mask []string) bool { return len(mask) > len(place) && overlap(mask, place) })
	})
}

// IsMasked reports whether a column, or a field below it, has or can have a masked part. of is its type.
func (t *Table) IsMasked(path []string, of value.Type) bool {
	return t.hasMask(path, func(mask, place []string) bool {
		isParent := len(mask) > len(place)
		cannotHaveFields := of.Kind.IsScalar() && !t.Column(path[0]).IsDeclared && !t.Column(path[0]).IsExtra
		return !isParent || mask[len(place)-1] != "*" || !cannotHaveFields
	})
}

// IsWhollyMasked reports whether even the names of the fields below a path are hidden.
func (t *Table) IsWhollyMasked(path []string) bool {
	return t.hasMask(path, func(mask, place []string) bool { return len(mask) <= len(place) })
}

// hasMask reports whether a mask overlaps a place of the path, and counts.
func (t *Table) hasMask(path []string, counts func(mask, place []string) bool) bool {
	for _, mask := range t.masks {
		for _, place := range t.places(path) {
			if overlap(mask, place) && counts(mask, place) {
				return true
			}
		}
	}
	return false
}

// IsMaskedBy is like IsMasked for other masks than those of Hide.
func (t *Table) IsMaskedBy(masks [][]string, path []string, of value.Type) bool {
	withMasks := *t
	withMasks.masks = t.history.guard(masks)
	return withMasks.IsMasked(path, of)
}

// MasksOfRow returns those parts of a row that some masks hide, including the fields that the table has no column for. An empty path
// stands for all of it.
func (t *Table) MasksOfRow(masks [][]string) (parts [][]string) {
	withoutFields := *t
	withoutFields.Columns = []Column{{Name: ValueColumn, IsExtra: true}}
	for _, mask := range t.history.guard(masks) {
		for _, place := range withoutFields.places([]string{ValueColumn}) {
			if overlap(mask, place) {
				parts = append(parts, mask[min(len(place), len(mask)):])
			}
		}
	}
	return parts
}

// places returns where in a record the data of a path can be.
func (t *Table) places(path []string) [][]string {
	c, root := t.Column(path[0]), "value"
	switch {
	case c.Computed != nil:
		return nil
	case !c.IsExtra:
	case c.Name == HeadersColumn:
		return [][]string{{"headers"}}
	case c.Name == KeyColumn:
		root, path = "key", path[1:]
	case c.Name == ValueColumn:
		path = path[1:]
	case c.Name == TypeColumn && t.HidesTypes():
		path = nil
	case c.Name == OpColumn:
		path = []string{"op"}
	case c.Name == CommitColumn:
		path = commitPath
	default:
		return nil
	}
	wrappers := [][]string{{root}}
	if t.HasPayload {
		wrappers = append(wrappers, []string{root, "payload"})
	}
	var places [][]string
	for _, wrapper := range wrappers {
		places = append(places, slices.Concat(wrapper, path))
		if holdsRow := !c.IsExtra || c.Name == ValueColumn; t.IsEnvelope && holdsRow {
			places = append(places, slices.Concat(wrapper, []string{"after"}, path), slices.Concat(wrapper, []string{"before"}, path))
		}
	}
	return places
}

// overlap reports whether one path begins with the other.
func overlap(mask, place []string) bool {
	for i := range min(len(mask), len(place)) {
		if !covers(mask[i], place[i]) {
			return false
		}
	}
	return true
}

// covers reports whether a name in a mask stands for a field. Protobuf's JSON has cardNumber for card_number.
func covers(inMask, field string) bool {
	return inMask == "*" || strings.EqualFold(strings.ReplaceAll(inMask, "_", ""), strings.ReplaceAll(field, "_", ""))
}
