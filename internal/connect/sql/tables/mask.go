package tables

// A mask names fields as the console shows a record, whereas a column has lost the wrappers around it. So each place that the
// column can have is compared with each mask. In doubt, the column is masked.

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/sql/value"
)

// Hide sets the fields that a query must not use; see browse.MaskedFields.
func (t *Table) Hide(masks [][]string) {
	t.masks = masks
	if hidesNames := slices.ContainsFunc(masks, func(mask []string) bool { return slices.Equal(mask, []string{"value"}) }); hidesNames {
		t.Columns = slices.DeleteFunc(t.Columns, Column.isField)
	}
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
	case c.Name == OpColumn:
		path = []string{"op"}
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
		if t.IsEnvelope && !c.IsExtra {
			places = append(places, slices.Concat(wrapper, []string{"after"}, path), slices.Concat(wrapper, []string{"before"}, path))
		}
	}
	return places
}

// overlap reports whether one path begins with the other. Protobuf's JSON has cardNumber for card_number.
func overlap(mask, place []string) bool {
	for i := range min(len(mask), len(place)) {
		isSame := strings.EqualFold(strings.ReplaceAll(mask[i], "_", ""), strings.ReplaceAll(place[i], "_", ""))
		if mask[i] != "*" && !isSame {
			return false
		}
	}
	return true
}
