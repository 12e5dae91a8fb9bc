package tables

import (
	"errors"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// nestedError is the error of a reader for a part of a ROW, an ARRAY or a MAP.
type nestedError struct {
	error
	field *value.Field // nil for an item; the key of a map is data, so no error names it
}

func (e nestedError) Unwrap() error { return e.error }

// within says where the error of a reader, which may be nil, has happened.
func within(field *value.Field, err error) error {
	if err == nil || errors.Is(err, errTooLarge) {
		return err
	}
	return nestedError{err, field}
}

// locate follows the error of a reader down the fields of rows, as far as a declaration can name them.
func locate(path []string, wanted value.Type, has error) ([]string, value.Type, error) {
	for {
		nested, isNested := has.(nestedError)
		if !isNested || nested.field == nil {
			return path, wanted, has
		}
		path, wanted, has = append(slices.Clip(path), nested.field.Name), nested.field.Type, nested.error
	}
}

// placeIn names the part of a column that an error belongs to.
func placeIn(column string, has error) string {
	if _, isNested := has.(nestedError); !isNested {
		return "it"
	}
	for nested, isNested := has.(nestedError); isNested; nested, isNested = nested.error.(nestedError) {
		if nested.field == nil {
			column += "[]"
		} else {
			column += "." + value.QuoteName(nested.field.Name)
		}
	}
	return column
}

// ExtendRows adds the fields below a column that only a newer sample has.
func (t *Table) ExtendRows(newer *Table) {
	for i, own := range t.Columns {
		if c := newer.Column(own.Name); c != nil && own.isField() {
			t.Columns[i].Type = extended(own.Type, c.Type)
		}
	}
}

func extended(own, newer value.Type) value.Type {
	if own.Kind != newer.Kind {
		return own
	}
	if own.Item != nil {
		own.Item = new(extended(*own.Item, *newer.Item))
	}
	own.Fields = slices.Clone(own.Fields)
	names := value.Names(own.Fields)
	for _, f := range newer.Fields {
		if i := slices.Index(names, f.Name); i >= 0 {
			own.Fields[i].Type = extended(own.Fields[i].Type, f.Type)
		} else {
			own.Fields = append(own.Fields, f)
		}
	}
	return own
}

// WidenDecimals gives each decimal the type that it has in a newer sample, if that holds all its values.
func (t *Table) WidenDecimals(newer *Table) {
	for i, own := range t.Columns {
		if c := newer.Column(own.Name); c != nil && own.isField() {
			t.Columns[i].Type = widened(own.Type, c.Type)
		}
	}
}

func widened(own, newer value.Type) value.Type {
	if own.Kind != newer.Kind {
		return own
	}
	hasAllDigits := newer.Scale >= own.Scale && newer.Precision-newer.Scale >= own.Precision-own.Scale
	if own.Kind == value.Decimal && !own.IsUnscaled() && (newer.IsUnscaled() || hasAllDigits) {
		return newer
	}
	if own.Item != nil {
		own.Item = new(widened(*own.Item, *newer.Item))
	}
	own.Fields = slices.Clone(own.Fields)
	names := value.Names(newer.Fields)
	for i, f := range own.Fields {
		if j := slices.Index(names, f.Name); j >= 0 {
			own.Fields[i].Type = widened(f.Type, newer.Fields[j].Type)
		}
	}
	return own
}
