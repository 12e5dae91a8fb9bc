package rows

// A topic can have plain JSON first without, and then with a header that gives its types. The columns that were inferred from the
// first records hold JSON's own form of a value: a decimal in base64, or a date as a number. They must keep that meaning.

import (
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// AsInferred returns a record in which the fields whose columns may have been inferred are plain JSON again. The record's schema
// must come from a header.
func (m *Mapper) AsInferred(r *connect.Record) (*connect.Record, error) {
	row, isStruct := r.Value.(*connect.Struct)
	if !isStruct || m.schema == nil {
		return r, nil
	}
	s := m.inferredSchema(row.Schema)
	if s == row.Schema {
		return r, nil
	}
	values := slices.Clone(row.Values)
	for i, f := range row.Schema.Fields {
		if f.Schema == s.Fields[i].Schema {
			continue
		}
		var err error
		if values[i], err = convert.Untype(f.Schema, values[i]); err != nil {
			return nil, err
		}
	}
	plain := *r
	plain.ValueSchema, plain.Value = s, &connect.Struct{Schema: s, Values: values}
	return &plain, nil
}

func (m *Mapper) inferredSchema(typed *connect.Schema) *connect.Schema {
	if s := m.inferred[typed]; s != nil {
		return s
	}
	s := typed
	for i, f := range typed.Fields {
		column := TypeOf(f.Schema) // a new text column must not change its form with the second record
		if at := m.schema.Index(ColumnName(f.Name)); at >= 0 {
			column = m.schema.Columns[at].Type
		} else if m.options.Flat && column.IsNested() {
			column = Type{Kind: String}
		}
		if _, isChosen := m.options.Types[ColumnName(f.Name)]; isChosen || !holdsPlainForm(column, f.Schema) {
			continue
		}
		if s == typed {
			s = new(*typed)
			s.Fields = slices.Clone(typed.Fields)
		}
		s.Fields[i].Schema = convert.UntypedSchema
	}
	if m.inferred == nil || len(m.inferred) >= maxCached {
		m.inferred = map[*connect.Schema]*connect.Schema{}
	}
	m.inferred[typed] = s
	return s
}

// holdsPlainForm reports whether a column suits the JSON of a field, which its schema would give another form.
func holdsPlainForm(column Type, s *connect.Schema) bool {
	if s == nil || s.Type == connect.TypeBoolean {
		return false
	}
	if isNumber := s.Type <= connect.TypeFloat64; isNumber {
		hasOtherForm := debezium.Logical(s) != "" || s.Type == connect.TypeFloat32
		return hasOtherForm && (column.Kind == Double || column.Kind == Decimal)
	}
	return column.Kind == String && (s.Type != connect.TypeString || debezium.Logical(s) == "zoned")
}
