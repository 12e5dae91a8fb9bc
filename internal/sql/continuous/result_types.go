package continuous

// A sink that keeps a copy of a view needs the types of its columns and of its key. In plain JSON, results have them in the header
// that sources write too.

import (
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// ResultTypes returns the schemas of results that update rows, and whose keys are objects. It returns zero for other results, and for
// another format than JSON.
func (p *Plan) ResultTypes(format string) convert.Types {
	o := &p.Output
	if format != JSON || !o.IsUpdating || o.Sink != nil || p.PassesValues() || p.keySchema != 0 {
		return convert.Types{}
	}
	var key *connect.Schema
	switch {
	case o.KeepsKey:
		key = keptKeySchema(p.Sources[0].Table)
	case o.HasTypedKey || len(o.Key) > 1:
		key = jsonRow(p.keyPlan().Columns)
	}
	if key == nil {
		return convert.Types{}
	}
	row := jsonRow(p.Columns)
	key.Name, row.Name = wire.QueryKeyType, wire.QueryValueType
	return convert.Types{Key: key, Value: row}
}

// keptKeySchema returns nil unless a table's keys are objects in plain JSON.
func keptKeySchema(t *tables.Table) *connect.Schema {
	if s := t.KeySchema(); s != nil && s.Type == connect.TypeStruct {
		return new(*s)
	}
	fields := slices.Clone(t.Column(tables.KeyColumn).Type.Fields)
	if len(fields) == 0 || t.SchemaFormat != "" || t.HasPayload {
		return nil
	}
	for i, f := range fields { // the sample takes any number in a key for a DECIMAL
		if c := t.Column(f.Name); c != nil && f.Type.Kind.IsNumber() && c.Type.Kind.IsNumber() {
			fields[i].Type = c.Type
		}
	}
	return jsonRow(fields)
}

func jsonRow(fields []value.Field) *connect.Schema {
	s := &connect.Schema{Type: connect.TypeStruct}
	for _, f := range fields {
		s.Fields = append(s.Fields, connect.Field{Name: f.Name, Schema: jsonSchema(f.Type)})
	}
	return s
}

// jsonSchema returns the schema by which convert.DecodeAs reads the result of value.AppendJSON.
func jsonSchema(t value.Type) (s *connect.Schema) {
	switch t.Kind {
	case value.Decimal:
		s = new(*debezium.VariableScaleSchema)
		if !t.IsUnscaled() {
			s = debezium.DecimalSchema(t.Precision, t.Scale)
		}
	case value.Date:
		s = debezium.Named(connect.TypeInt32, "time.Date")
	case value.Time:
		s = debezium.Named(connect.TypeInt64, "time.MicroTime")
	case value.Timestamp:
		s = microTimestamp()
	case value.TimestampLTZ:
		s = zonedTimestamp()
	case value.JSON:
		s = convert.AnyJSONSchema()
	case value.Row:
		s = jsonRow(t.Fields)
	case value.Array:
		s = &connect.Schema{Type: connect.TypeArray, Items: jsonSchema(*t.Item)}
	case value.Map:
		s = &connect.Schema{Type: connect.TypeMap, Keys: &connect.Schema{Type: connect.TypeString}, Items: jsonSchema(*t.Item)}
	default:
		s = &connect.Schema{Type: plainTypes[t.Kind]}
	}
	s.Optional = true
	return s
}
