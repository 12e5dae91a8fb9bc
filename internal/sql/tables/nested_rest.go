package tables

// A ROW can lack fields too, also within an ARRAY or a MAP. Such a column of * keeps them in its text, which an output of JSON writes.
// The rest names the first of them, so that any other output can stop. See rest.go.

import (
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Below says what happens to the unknown fields below a column. A higher value takes precedence.
type Below int

// The ways to treat them.
const (
	IgnoresBelow Below = iota // no * stands for the column
	PassesBelow
	RejectsBelow // a conversion would drop the value's text
)

// nestedMark precedes each part of an UnknownField at the end of a rest. JSON never has it.
const nestedMark = "\x00"

// takeNested takes the value of a column whose JSON has fields that its type lacks.
func (d *Decoder) takeNested(u *Use, v value.Value, json []byte) (value.Value, error) {
	if place, declared := unknownBelow(json, u.Type, false); place != "" {
		unknown := &UnknownField{Topic: d.table.Name, Name: u.Path[0], below: place, declared: declared.String()}
		if d.rest == nil || u.Below == RejectsBelow {
			return v, unknown
		}
		if d.nested == nil {
			d.nested = unknown
		}
	}
	if d.rest == nil || v.Text() != "" {
		return v, nil
	}
	return v.Copied(AppendWithRest(nil, v, u.Type, json, d.reader.zone)), nil
}

// unknownBelow returns the place of the first unknown field that is not null, or "", and the type that declares it. A declaration
// replaces the type of a collection, so within one, that type has the known fields too.
func unknownBelow(json []byte, t value.Type, isItem bool) (place string, declared value.Type) {
	inItem := func(item []byte) error {
		if place != "" {
			return nil
		}
		if below, inner := unknownBelow(item, *t.Item, true); below != "" {
			place, declared = "[]"+below, value.Type{Kind: t.Kind, Item: &inner}
		}
		return nil
	}
	inField := func(name, member []byte) error {
		if place != "" || member[0] == 'n' {
			return nil
		}
		field, i := value.Field{Name: string(name), Type: value.Of(kindOfUnknown(member))}, fieldIndex(t.Fields, name)
		if i >= 0 {
			if place, field.Type = unknownBelow(member, t.Fields[i].Type, isItem); place == "" {
				return nil
			}
		}
		place, declared = "."+value.QuoteName(field.Name)+place, value.Type{Kind: value.Row, Fields: []value.Field{field}}
		if isItem && i >= 0 {
			declared.Fields = slices.Concat(t.Fields[:i], declared.Fields, t.Fields[i+1:])
		} else if isItem {
			declared.Fields = slices.Concat(t.Fields, declared.Fields)
		}
		return nil
	}
	switch t.Kind { // the reader has validated the JSON, and null has no parts
	case value.Array:
		_ = jsonscan.Elements(json, inItem)
	case value.Map:
		_ = jsonscan.Members(json, func(_, item []byte) error { return inItem(item) })
	case value.Row:
		_ = jsonscan.Members(json, inField)
	}
	return place, declared
}

func (e *UnknownField) appendTo(rest []byte) []byte {
	return append(rest, nestedMark+e.Name+nestedMark+e.below+nestedMark+e.declared...)
}

// parseNested takes what follows the first nestedMark of a rest.
func parseNested(topic, text string) error {
	parts := strings.SplitN(text, nestedMark, 3)
	if len(parts) < 3 {
		return value.ErrCorrupt
	}
	return &UnknownField{Topic: topic, Name: parts[0], below: parts[1], declared: parts[2]}
}

// AppendWithRest is like value.AppendJSON, and adds to each ROW the fields that only the value's text has. That may be nil.
func AppendWithRest(b []byte, v value.Value, t value.Type, text []byte, zone *time.Location) []byte {
	switch v.Kind() {
	case value.Row:
		return appendObjectWithRest(b, t.Fields, v.Items(), text, zone)
	case value.Map:
		var entries []value.Field
		var items []value.Value
		for entry := range slices.Chunk(v.Items(), 2) {
			entries, items = append(entries, value.Field{Name: entry[0].Text(), Type: *t.Item}), append(items, entry[1])
		}
		return appendObjectWithRest(b, entries, items, text, zone)
	case value.Array:
		return appendArrayWithRest(b, v.Items(), *t.Item, text, zone)
	}
	return value.AppendJSON(b, v, t, zone)
}

func appendObjectWithRest(b []byte, fields []value.Field, items []value.Value, text []byte, zone *time.Location) []byte {
	var names []string
	rest := map[string][]byte{}
	_ = jsonscan.Members(text, func(name, member []byte) error { // what is no object has no rest
		names = append(names, string(name))
		rest[string(name)] = member
		return nil
	})
	b = append(b, '{')
	for i, f := range fields {
		b = AppendWithRest(AppendName(b, f.Name), items[i], f.Type, rest[f.Name], zone)
		delete(rest, f.Name)
	}
	for _, name := range names {
		if member := rest[name]; member != nil {
			b = append(AppendName(b, name), member...)
		}
	}
	return append(b, '}')
}

func appendArrayWithRest(b []byte, items []value.Value, t value.Type, text []byte, zone *time.Location) []byte {
	var elements [][]byte
	_ = jsonscan.Elements(text, func(element []byte) error { // what is no array has no rest
		elements = append(elements, element)
		return nil
	})
	if len(elements) != len(items) {
		elements = make([][]byte, len(items))
	}
	b = append(b, '[')
	for i, item := range items {
		if i > 0 {
			b = append(b, ',')
		}
		b = AppendWithRest(b, item, t, elements[i], zone)
	}
	return append(b, ']')
}

// AppendName begins a member of the object that b ends with.
func AppendName(b []byte, name string) []byte {
	if b[len(b)-1] != '{' {
		b = append(b, ',')
	}
	return append(value.AppendQuoted(b, name), ':')
}
