package convert

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/decimal"
	"github.com/gregorhq/gregor/internal/service/schema"
)

func (c *avroCoder) encode(b []byte, s *connect.Schema, value any) ([]byte, error) {
	if c.root.Kind() == "bytes" { // Confluent's serializers write top-level bytes without a length prefix
		content, err := c.wire(c.root, s, value)
		if data, ok := content.([]byte); ok && err == nil {
			return append(b, data...), nil
		}
	}
	return c.append(b, c.root, s, value)
}

func (c *avroCoder) append(b []byte, t *schema.AvroType, s *connect.Schema, value any) (_ []byte, err error) {
	if value == nil && s != nil && !(c.keepNull && s.Optional) {
		value = s.Default
	}
	if t.Kind() == "union" {
		return c.appendBranch(b, t, s, value)
	}
	if value == nil {
		if t.Kind() == "null" {
			return b, nil
		}
		return nil, errNull
	}
	if value, err = c.wire(t, s, value); err != nil {
		return nil, err
	}
	switch v := value.(type) {
	case bool:
		if t.Kind() == "boolean" {
			return schema.AppendBool(b, v), nil
		}
	case int8, int16, int32, int64:
		n := reflect.ValueOf(v).Int()
		switch {
		case t.Kind() == "int" && n != int64(int32(n)):
			return nil, fmt.Errorf("the number %d is out of range for the Avro type int", n)
		case t.Kind() == "int" || t.Kind() == "long":
			return schema.AppendLong(b, n), nil
		}
	case float32:
		switch t.Kind() {
		case "float":
			return schema.AppendFloat(b, v), nil
		case "double":
			return schema.AppendDouble(b, float64(v)), nil
		}
	case float64:
		if t.Kind() == "double" {
			return schema.AppendDouble(b, v), nil
		}
	case string:
		switch t.Kind() {
		case "string":
			return schema.AppendBytes(b, v), CheckUTF8(v)
		case "enum":
			i := slices.Index(t.Symbols(), v)
			if i < 0 {
				return nil, fmt.Errorf("%q is not a value of the enum %s", v, t.Name())
			}
			return schema.AppendLong(b, int64(i)), nil
		}
	case []byte:
		switch t.Kind() {
		case "bytes":
			return schema.AppendBytes(b, v), nil
		case "fixed":
			return appendFixed(b, t, c.meanings[t].decimal, v)
		}
	case []any:
		if t.Kind() == "array" {
			return appendBlock(b, len(v), func(b []byte, i int) ([]byte, error) { return c.append(b, t.Types()[0], itemsOf(s), v[i]) })
		}
	case map[string]any, map[any]any:
		return c.appendMap(b, t, s, v)
	case *connect.Struct:
		if t.Kind() == "record" {
			return c.appendRecord(b, t, v)
		}
	}
	return nil, fmt.Errorf("a value of type %T does not match the Avro type %s", value, cmp.Or(t.Name(), t.Kind()))
}

// wire returns the bytes or the number that stand for a decimal number or a time in the type t. It returns other values
// unchanged.
func (c *avroCoder) wire(t *schema.AvroType, s *connect.Schema, value any) (any, error) {
	switch v := value.(type) {
	case connect.Decimal:
		m := c.meanings[t]
		if !m.decimal {
			return nil, fmt.Errorf("a decimal number does not match the Avro type %s", cmp.Or(t.Name(), t.Kind()))
		}
		d, err := decimal.Number(v).Fit(m.precision, m.scale)
		if err != nil {
			return nil, err
		}
		return d.Bytes(), nil
	case []byte:
		if c.meanings[t].decimal {
			return nil, errors.New("bytes do not match the Avro type decimal")
		}
	case time.Time, int32, int64:
		if s == nil || s.Name == "" {
			break
		}
		number, err := plain(s, value)
		to := c.meanings[t]
		if _, isTime := number.(time.Time); err != nil || isTime || to.schema == nil || to.unit == timeUnits[s.Name] {
			return number, err
		}
		n, ok := timeUnits[s.Name].Convert(reflect.ValueOf(number).Int(), to.unit)
		if !ok {
			return nil, fmt.Errorf("the value %v of type %s does not fit the unit of the registered type", value, s.Name)
		}
		return n, nil
	}
	return value, nil
}

// appendAbsent appends the value for field i of the record type t, if the value has no such field: the field's default,
// or else null.
func (c *avroCoder) appendAbsent(b []byte, t *schema.AvroType, i int) ([]byte, error) {
	if s := c.meanings[t].schema; s != nil && t.Fields()[i].Type().Kind() != "union" {
		return c.append(b, t.Fields()[i].Type(), s.Fields[i].Schema, nil)
	}
	return c.append(b, t.Fields()[i].Type(), nil, nil)
}

// checkField returns an error if the record type t has no field for a value that is not null.
func checkField(t *schema.AvroType, name string, value any) error {
	if value == nil {
		return nil
	}
	for _, f := range t.Fields() {
		if f.Name() == name {
			return nil
		}
	}
	return fmt.Errorf("%s: %w", name, errNoField)
}

// appendFixed appends bytes or a decimal number as an Avro "fixed" value. It sign-extends a number that is shorter than
// the fixed size.
func appendFixed(b []byte, t *schema.AvroType, isDecimal bool, v []byte) ([]byte, error) {
	if isDecimal && len(v) < t.Size() {
		return decimal.AppendExtended(b, v, t.Size()), nil
	} else if len(v) != t.Size() {
		return nil, fmt.Errorf("the type %s needs %d bytes, but the value has %d", t.Name(), t.Size(), len(v))
	}
	return append(b, v...), nil
}

// appendBlock appends the elements of an array or a map. An error names the element.
func appendBlock(b []byte, n int, item func(b []byte, i int) ([]byte, error)) ([]byte, error) {
	return schema.AppendBlock(b, n, func(b []byte, i int) (_ []byte, err error) {
		if b, err = item(b, i); err != nil {
			err = fmt.Errorf("[%d]: %w", i, err)
		}
		return b, err
	})
}

// appendMap appends a map value. Depending on t, it writes an Avro map, an array of entries, or an Avro record whose
// fields are the entries. It sorts the entries so that equal maps have equal encodings. Otherwise, Kafka records with
// the same map as their key could go to different partitions.
func (c *avroCoder) appendMap(b []byte, t *schema.AvroType, s *connect.Schema, value any) ([]byte, error) {
	object, isObject := value.(map[string]any)
	switch {
	case t.Kind() == "record" && isObject:
		return c.appendObject(b, t, itemsOf(s), object)
	case t.Kind() == "map" && isObject:
		keys := slices.Sorted(maps.Keys(object))
		return appendBlock(b, len(keys), func(b []byte, i int) ([]byte, error) {
			if err := CheckUTF8(keys[i]); err != nil {
				return nil, err
			}
			b = schema.AppendBytes(b, keys[i])
			return c.append(b, t.Types()[0], itemsOf(s), object[keys[i]])
		})
	case t.Kind() != "array" || !isAvroEntry(t.Types()[0]):
		return nil, mismatch(&connect.Schema{Type: connect.TypeMap}, value)
	}
	fields := t.Types()[0].Fields()
	var keySchema *connect.Schema
	if s != nil {
		keySchema = s.Keys
	}
	var entries []string
	for _, key := range reflect.ValueOf(value).MapKeys() {
		entry, err := c.append(nil, fields[0].Type(), keySchema, key.Interface())
		if err == nil {
			entry, err = c.append(entry, fields[1].Type(), itemsOf(s), reflect.ValueOf(value).MapIndex(key).Interface())
		}
		if err != nil {
			return nil, fmt.Errorf("%v: %w", key, err)
		}
		entries = append(entries, string(entry))
	}
	slices.Sort(entries)
	return appendBlock(b, len(entries), func(b []byte, i int) ([]byte, error) { return append(b, entries[i]...), nil })
}

// appendObject appends a map as a record.
func (c *avroCoder) appendObject(b []byte, t *schema.AvroType, items *connect.Schema, object map[string]any) (_ []byte, err error) {
	used := 0
	for i, f := range t.Fields() {
		if value, ok := object[f.Name()]; ok {
			used++
			b, err = c.append(b, f.Type(), items, value)
		} else {
			b, err = c.appendAbsent(b, t, i)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name(), err)
		}
	}
	if used < len(object) {
		for _, name := range slices.Sorted(maps.Keys(object)) {
			if err := checkField(t, name, object[name]); err != nil {
				return nil, err
			}
		}
	}
	return b, nil
}

func (c *avroCoder) appendRecord(b []byte, t *schema.AvroType, v *connect.Struct) (_ []byte, err error) {
	own, used := v.Schema.Fields, 0
	for place, f := range t.Fields() {
		i := place
		if i >= len(own) || c.valid(own[i].Name) != f.Name() { // the Avro type was not derived from this schema
			i = slices.IndexFunc(own, func(one connect.Field) bool { return c.valid(one.Name) == f.Name() })
		}
		if i < 0 {
			b, err = c.appendAbsent(b, t, place)
		} else {
			used++
			b, err = c.append(b, f.Type(), own[i].Schema, v.Values[i])
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name(), err)
		}
	}
	for i := 0; used < len(own) && i < len(own); i++ {
		if err := checkField(t, c.valid(own[i].Name), v.Values[i]); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// appendBranch appends a union value. It uses the first type that accepts the value.
func (c *avroCoder) appendBranch(b []byte, t *schema.AvroType, s *connect.Schema, value any) ([]byte, error) {
	wanted := ""
	if u, ok := value.(*connect.Struct); ok && u.Schema.Name == avroUnion {
		value = nil
		for i, f := range u.Schema.Fields {
			if u.Values[i] != nil {
				wanted, s, value = f.Name, f.Schema, u.Values[i]
			}
		}
	}
	failure := errNull
	for i, branch := range t.Types() {
		if (value == nil) != (branch.Kind() == "null") || wanted != "" && wanted != c.branchName(branch) {
			continue
		}
		result, err := c.append(schema.AppendLong(b, int64(i)), branch, s, value)
		if err == nil {
			return result, nil
		}
		failure = err
	}
	return nil, failure
}
