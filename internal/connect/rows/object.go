package rows

// A converter turns a JSON object into a map, with a copy of each name and text, and then visits the map again to convert its
// numbers. That costs more than all else that makes a row. An Object is a list that points into the JSON instead. Its nested values
// stay text, since they have no say in the columns, and nearly always become text again.

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"
	"unsafe"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// Object can be a record's value in place of a map[string]any without a schema. No two fields have the same name.
type Object struct{ Fields []Field }

// Field is a member of an Object.
type Field struct {
	Name  string
	Value any // an object or an array is NestedJSON
}

// NestedJSON is the text of an object or an array, which an ObjectReader has found valid.
type NestedJSON []byte

// IsObject reports whether a value is an Object or a map with names as its keys.
func IsObject(value any) bool {
	switch value.(type) {
	case *Object, map[string]any:
		return true
	}
	return false
}

// plainFields yields the fields of a value without a schema, with the names of their columns.
func plainFields(value any) iter.Seq2[string, any] {
	return func(yield func(string, any) bool) { eachPlainField(value, yield) }
}

func eachPlainField(value any, yield func(column string, value any) bool) {
	switch object := value.(type) {
	case *Object:
		for _, field := range object.Fields {
			if !yield(ColumnName(field.Name), field.Value) {
				return
			}
		}
	case map[string]any:
		for name, item := range object {
			if !yield(ColumnName(name), item) {
				return
			}
		}
	default:
		yield(ValueColumn, value)
	}
}

// ObjectReader reads JSON objects. Its zero value is ready.
type ObjectReader struct {
	object Object
	names  map[string]*fieldName
	start  fieldName // precedes an object's first name
	reads  int64
}

// fieldName is a name that objects have had.
type fieldName struct {
	text     string
	next     *fieldName // followed it last time
	lastRead int64      // the last read that found it
}

var errUnusualName = errors.New("a name is repeated, or too long for a column")

// Read returns an object with the values that JsonConverter gives it with convert.ExactOption. The object shares the text, and is
// valid until the next call; only its names may be kept. If ok is false, the text is invalid or unusual, and needs the converter.
func (r *ObjectReader) Read(text []byte) (_ *Object, ok bool) {
	if convert.CheckJSONText(text) != nil {
		return nil, false
	}
	if r.names == nil || len(r.names) > maxLeaves {
		r.names, r.start = map[string]*fieldName{}, fieldName{}
	}
	r.reads++
	r.object.Fields = r.object.Fields[:0]
	name := &r.start
	err := jsonscan.Members(bytes.TrimRight(text, " \t\r\n"), func(nameText, valueText []byte) error {
		if len(nameText) > maxNameLength {
			return errUnusualName
		}
		name = r.nameAfter(name, nameText)
		if name.lastRead == r.reads {
			return errUnusualName
		}
		name.lastRead = r.reads
		r.object.Fields = append(r.object.Fields, Field{name.text, fieldValue(valueText)})
		return nil
	})
	return &r.object, err == nil
}

// nameAfter needs no lookup if the fields have their usual order.
func (r *ObjectReader) nameAfter(previous *fieldName, text []byte) *fieldName {
	if previous.next != nil && previous.next.text == string(text) {
		return previous.next
	}
	name := r.names[string(text)]
	if name == nil {
		name = &fieldName{text: string(text)}
		r.names[name.text] = name
	}
	previous.next = name
	return name
}

// fieldValue converts a valid value, whose Unicode has been checked.
func fieldValue(text []byte) any {
	switch text[0] {
	case 'n':
		return nil
	case 't', 'f':
		return text[0] == 't'
	case '{', '[':
		return NestedJSON(text)
	case '"':
		if bytes.IndexByte(text, '\\') < 0 {
			return sharedString(text[1 : len(text)-1])
		}
		return convert.ExactValue(text)
	}
	return convert.ExactNumber(json.Number(sharedString(text)))
}

// sharedString does not copy the bytes, which must not change while the string is in use.
func sharedString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
