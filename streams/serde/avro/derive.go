package avro

// The schema of a Go type must stay the same in later releases. Another schema has another id, and the id is part of
// every key in a store.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/streams/serde/internal/gotype"
)

type object = map[string]any

// tag holds the options in a field's tag.
type tag struct {
	aliases          []string
	precision, scale int
	timeType         string
}

func parseTag(options []string) (parsed tag, err error) {
	for _, option := range options {
		name, value, _ := strings.Cut(option, "=")
		switch name {
		case "alias":
			parsed.aliases = append(parsed.aliases, value)
		case "precision":
			parsed.precision, err = strconv.Atoi(value)
		case "scale":
			parsed.scale, err = strconv.Atoi(value)
		case "date", "timestamp-millis", "timestamp-micros", "timestamp-nanos":
			parsed.timeType = name
		default:
			return parsed, fmt.Errorf("unknown option %q: use alias, precision, scale, date, or timestamp-UNIT", option)
		}
		if err != nil {
			return parsed, fmt.Errorf("invalid option %q: use an integer", option)
		}
	}
	if parsed.scale < 0 || parsed.scale > parsed.precision {
		return parsed, fmt.Errorf("invalid scale %d: use 0 to the precision, %d", parsed.scale, parsed.precision)
	}
	return parsed, nil
}

type deriver struct {
	names    gotype.Names
	rootName string
	depth    int
}

// derive returns the schema of a Go type.
func derive(t reflect.Type, name string) (string, error) {
	d := deriver{names: gotype.Names{}, rootName: name}
	root, err := d.typeOf(t, tag{})
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(root)
	return string(text), err
}

var primitives = map[reflect.Kind]string{
	reflect.Bool: "boolean", reflect.String: "string", reflect.Float32: "float", reflect.Float64: "double",
	reflect.Int8: "int", reflect.Int16: "int", reflect.Int32: "int", reflect.Uint8: "int", reflect.Uint16: "int",
	reflect.Int: "long", reflect.Int64: "long", reflect.Uint: "long", reflect.Uint32: "long", reflect.Uint64: "long",
}

func (d *deriver) typeOf(t reflect.Type, options tag) (any, error) {
	d.depth++
	defer func() { d.depth-- }()
	switch {
	case d.depth > gotype.MaxDepth:
		return nil, gotype.ErrTooDeep
	case t.Kind() == reflect.Pointer:
		inner, err := d.typeOf(t.Elem(), options)
		return []any{"null", inner}, err
	case t.Kind() == reflect.Slice && !gotype.IsBytes(t) && !isText(t):
		items, err := d.typeOf(t.Elem(), options)
		return object{"type": "array", "items": items}, err
	case isStringMap(t) && !isText(t):
		values, err := d.typeOf(t.Elem(), options)
		return object{"type": "map", "values": values}, err
	case options.timeType != "" && t != gotype.Time:
		return nil, fmt.Errorf("the option %s needs a time.Time, not %v", options.timeType, t)
	case options.precision > 0 && t != gotype.Decimal:
		return nil, fmt.Errorf("the option precision needs a decimal.Decimal, not %v", t)
	case options.timeType == "date":
		return object{"type": "int", "logicalType": "date"}, nil
	case options.precision > 0:
		return object{"type": "bytes", "logicalType": "decimal", "precision": options.precision, "scale": options.scale}, nil
	case d.names[t] != "":
		return d.names[t], nil
	case t == gotype.Time:
		return object{"type": "long", "logicalType": cmp.Or(options.timeType, "timestamp-micros")}, nil
	case t == gotype.Duration:
		return object{"type": "long", "connect.name": gotype.MicroDuration}, nil
	case t == gotype.Decimal:
		d.names[t] = gotype.VariableDecimal
		fields := []object{{"name": "scale", "type": "int"}, {"name": "value", "type": "bytes"}}
		return object{"type": "record", "name": gotype.VariableDecimal, "fields": fields}, nil
	case isText(t):
		return "string", nil
	case primitives[t.Kind()] != "":
		return primitives[t.Kind()], nil
	case gotype.IsBytes(t):
		return "bytes", nil
	case isByteArray(t):
		return object{"type": "fixed", "name": d.names.Add(t), "size": t.Len()}, nil
	case t.Kind() == reflect.Struct:
		return d.record(t)
	}
	return nil, fmt.Errorf("%v has no Avro type", t)
}

func (d *deriver) record(t reflect.Type) (object, error) {
	if len(d.names) == 0 && d.rootName != "" {
		d.names[t] = d.rootName
	} else {
		d.names.Add(t)
	}
	fields, err := gotype.Fields(t, "avro")
	if err != nil {
		return nil, err
	}
	derived := make([]object, len(fields))
	for i, field := range fields {
		derived[i], err = d.field(field)
		if err != nil {
			return nil, gotype.InField(field.Name, err)
		}
	}
	return object{"type": "record", "name": d.names[t], "fields": derived}, nil
}

func (d *deriver) field(field gotype.Field) (object, error) {
	options, err := parseTag(field.Options)
	if err != nil {
		return nil, err
	}
	inner, err := d.typeOf(field.Type, options)
	if err != nil {
		return nil, err
	}
	derived := object{"name": field.Name, "type": inner}
	if len(options.aliases) > 0 {
		derived["aliases"] = options.aliases
	}
	union, isNullable := inner.([]any)
	if isNullable && cmp.Or(field.Default, "null") == "null" {
		derived["default"] = nil
		return derived, nil
	}
	if isNullable { // older readers need the default's branch first
		derived["type"] = []any{union[1], "null"}
	}
	if field.Default != "" {
		derived["default"], err = deriveDefault(field, options)
	}
	return derived, err
}
