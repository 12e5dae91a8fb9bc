package tables

import (
	"bytes"
	"context"
	"slices"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// StarIsValue reports whether SELECT * stands for a row as its record has it: no declaration or mask changes it, or adds to it. That is
// unknown while the values may yet turn out to be change events.
func (t *Table) StarIsValue() bool {
	isChanged := func(c Column) bool { return c.IsDeclared || c.Name == OpColumn && c.IsExtra }
	return len(t.masks) == 0 && t.valueFormat == "" && !t.IsFormatOpen && !slices.ContainsFunc(t.Star(), isChanged)
}

// HasFields reports whether the table has columns from the fields of its values.
func (t *Table) HasFields() bool { return slices.ContainsFunc(t.Columns, Column.isField) }

// Unwrapper gives the rows of a table as JSON, with all the fields that their records have. It is not safe for concurrent use.
type Unwrapper struct {
	table    *Table
	unpacker *unpacker
	typing   typing
}

// NewUnwrapper takes a table without masks.
func NewUnwrapper(t *Table, schemas browse.Schemas) *Unwrapper {
	u := &Unwrapper{table: t, unpacker: newUnpacker(schemas)}
	u.unpacker.version = t.Version
	return u
}

// Row returns the text of a value, or of the row after a change event. That need not be JSON, and is valid until the next call.
// isDecoded means that the record has it in another form. The error is a *Misfit or a *RegistryError.
func (u *Unwrapper) Row(ctx context.Context, data []byte) (text []byte, isDecoded bool, err error) {
	c, err := u.unpacker.unpack(ctx, browse.ValuesOf(u.table.Name), data)
	if err == nil && c.format == schema.JSON { // it can have more fields than its schema
		_, text, _ = schema.CutID(data)
	} else if err == nil {
		isDecoded = c.schema != nil
		text, err = u.unpacker.json(c, nil)
	}
	if _, isRegistry := err.(*RegistryError); isRegistry {
		return nil, false, err
	} else if err != nil {
		return nil, false, &Misfit{Problem: "the value " + err.Error()}
	}
	if text = jsonscan.Trim(text); u.table.IsEnvelope {
		text = jsonscan.Member(text, "after")
	}
	return text, isDecoded, nil
}

// CheckWhole returns a *Misfit if the row after a change event lacks a value that the update did not change.
func (u *Unwrapper) CheckWhole(ctx context.Context, data []byte) error {
	isIn := func(text []byte, part string) bool { return bytes.Contains(text, []byte(part)) }
	if !isIn(data, string(debezium.DefaultPlaceholder)) && !isIn(data, binaryPlaceholder) {
		return nil
	}
	row, _, err := u.Row(ctx, data)
	if err != nil {
		return err
	}
	return jsonscan.Members(row, func(name, member []byte) error {
		if isIn(member, placeholder) || isIn(member, binaryPlaceholder) {
			return u.table.misfit([]string{string(name)}, value.Of(value.JSON), errPlaceholder)
		}
		return nil
	})
}
