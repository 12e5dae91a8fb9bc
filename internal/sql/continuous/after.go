package continuous

// These functions cut the row after a change out of its event, without decoding the row.

import (
	"bytes"
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const afterField = "after"

var errNoRow = errors.New("the change event has no record in its field after")

// appendJSONRow takes an event with or without JsonConverter's schema, and keeps that form.
func appendJSONRow(b, event []byte) ([]byte, error) {
	event = jsonscan.Trim(event)
	var described []byte
	if bytes.HasPrefix(event, []byte(`{"schema":`)) && jsonscan.Member(event, afterField) == nil {
		described, event = describedRow(jsonscan.Member(event, "schema")), jsonscan.Member(event, "payload")
	}
	row := jsonscan.Member(event, afterField)
	switch {
	case row == nil:
		return nil, errNoRow
	case described == nil:
		return append(b, row...), nil
	}
	b = append(b, `{"schema":{`...)
	err := jsonscan.Members(described, func(name, member []byte) error {
		if string(name) != "field" {
			b = append(tables.AppendName(b, string(name)), member...)
		}
		return nil
	})
	b = append(b, `},"payload":`...)
	return append(append(b, row...), '}'), err
}

// describedRow returns the part of JsonConverter's schema that describes the row, or nil.
func describedRow(described []byte) (row []byte) {
	_ = jsonscan.Elements(jsonscan.Member(described, "fields"), func(field []byte) error { // the schema can be null
		if string(jsonscan.Member(field, "field")) == `"`+afterField+`"` {
			row = field
		}
		return nil
	})
	return row
}

// avroRowType returns the type of the rows in change events, or nil.
func avroRowType(event *schema.AvroType) *schema.AvroType {
	if after := avroField(event, afterField); after != nil && soleType(after).Kind() == "record" {
		return soleType(after)
	}
	return nil
}

func appendAvroRow(b []byte, event *schema.AvroType, data []byte) ([]byte, error) {
	r := schema.AvroReader{Rest: data}
	for _, f := range event.Fields() {
		t, isRow := f.Type(), f.Name() == afterField
		if isRow && t.Kind() == "union" {
			branch, err := r.Index(len(t.Types()))
			if err != nil {
				return nil, err
			}
			t = t.Types()[branch]
		}
		start := r.Rest
		if _, err := r.JSON(t); err != nil { // only the value itself says where it ends
			return nil, err
		}
		if isRow && t.Kind() == "record" {
			return append(b, start[:len(start)-len(r.Rest)]...), nil
		}
	}
	return nil, errNoRow
}

// appendProtobufRow begins with the path to the row's message, which the event's schema has too.
func appendProtobufRow(b []byte, file protoreflect.FileDescriptor, data []byte) ([]byte, error) {
	event, data, err := schema.CutMessagePath(file, data)
	if err != nil {
		return nil, err
	}
	after := event.Fields().ByName(afterField)
	if after == nil || after.Message() == nil || after.Message().ParentFile().Path() != file.Path() {
		return nil, errNoRow
	}
	b = schema.AppendMessagePath(b, after.Message())
	for len(data) > 0 {
		number, kind, size := protowire.ConsumeField(data)
		if size < 0 {
			return nil, schema.ErrMismatch
		}
		if number == after.Number() && kind == protowire.BytesType { // a message can come in several parts
			_, _, tagSize := protowire.ConsumeTag(data)
			part, _ := protowire.ConsumeBytes(data[tagSize:])
			b = append(b, part...)
		}
		data = data[size:]
	}
	return b, nil
}
