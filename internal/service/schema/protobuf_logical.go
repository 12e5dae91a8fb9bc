package schema

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorhq/gregor/internal/base/decimal"
)

// The messages that stand for Protobuf's logical types. Protobuf's JSON encoding has a text form for its own well-known
// types, such as Timestamp. This file gives the others one.
const (
	DecimalMessage   = "confluent.type.Decimal"
	DateMessage      = "google.type.Date"
	TimeMessage      = "google.type.TimeOfDay"
	TimestampMessage = "google.protobuf.Timestamp"
)

func isLogical(m protoreflect.MessageDescriptor) bool {
	name := m.FullName()
	return name == DecimalMessage || name == DateMessage || name == TimeMessage
}

// Field is a field of one of these messages. Its value is an int64 or a []byte.
type Field struct {
	Name  string
	Value any
}

// AppendDecimalFields appends the fields of a DecimalMessage.
func AppendDecimalFields(to []Field, d decimal.Number) []Field {
	return append(to, Field{"value", d.Bytes()}, Field{"precision", int64(d.Precision())}, Field{"scale", int64(d.Scale)})
}

// AppendTimeFields appends the fields of a DateMessage, a TimeMessage or a TimestampMessage.
func AppendTimeFields(to []Field, message protoreflect.FullName, t time.Time) []Field {
	switch t = t.UTC(); message {
	case DateMessage:
		return append(to, Field{"year", int64(t.Year())}, Field{"month", int64(t.Month())}, Field{"day", int64(t.Day())})
	case TimeMessage:
		return append(to, Field{"hours", int64(t.Hour())}, Field{"minutes", int64(t.Minute())}, Field{"seconds", int64(t.Second())},
			Field{"nanos", int64(t.Nanosecond())})
	}
	return append(to, Field{"seconds", t.Unix()}, Field{"nanos", int64(t.Nanosecond())})
}

// TimeOf is the inverse of AppendTimeFields. A field that is not in the map is 0.
func TimeOf(message protoreflect.FullName, fields map[string]int) (time.Time, error) {
	switch message {
	case DateMessage:
		t := time.Date(fields["year"], time.Month(fields["month"]), fields["day"], 0, 0, 0, 0, time.UTC)
		if int(t.Month()) != fields["month"] || t.Day() != fields["day"] { // Protobuf allows 0 for an unknown part
			return t, fmt.Errorf("%d-%02d-%02d is not a complete, valid date", fields["year"], fields["month"], fields["day"])
		}
		return t, nil
	case TimeMessage:
		return time.Date(1970, 1, 1, fields["hours"], fields["minutes"], fields["seconds"], fields["nanos"], time.UTC), nil
	}
	return time.Unix(int64(fields["seconds"]), int64(fields["nanos"])).UTC(), nil
}

// reachesLogical reports whether a message can contain a logical type. It skips the messages in seen.
func reachesLogical(m protoreflect.MessageDescriptor, seen map[protoreflect.FullName]bool) bool {
	if m == nil || seen[m.FullName()] {
		return false
	}
	seen[m.FullName()] = true
	for i := range m.Fields().Len() {
		if reachesLogical(m.Fields().Get(i).Message(), seen) {
			return true
		}
	}
	return isLogical(m)
}

// rewriteLogical calls change for each logical type in the JSON of a message, and replaces the value with the result.
// It leaves JSON that does not match the message as it is, for protojson to report.
func rewriteLogical(m protoreflect.MessageDescriptor, v *value, at *path, change func(protoreflect.FullName, *value) (*value, error)) (_ *value, err error) {
	if isLogical(m) {
		if v, err = change(m.FullName(), v); err != nil {
			return nil, failure(at, ": %v", err)
		}
		return v, nil
	}
	for i, name := range v.keys {
		f := m.Fields().ByJSONName(name)
		if f == nil {
			f = m.Fields().ByTextName(name)
		}
		if f == nil || f.Message() == nil || m.FullName().Parent() == "google.protobuf" {
			continue
		}
		inner, values := f.Message(), v.items[i:i+1]
		if f.IsList() || f.IsMap() {
			values = v.items[i].items
		}
		if f.IsMap() {
			inner = f.MapValue().Message()
		}
		for j := 0; inner != nil && j < len(values); j++ {
			if values[j], err = rewriteLogical(inner, values[j], at.at(name), change); err != nil {
				return nil, err
			}
		}
	}
	return v, nil
}

// showLogical returns the Readable form of a logical type. A message that is not a valid value stays an object.
func showLogical(message protoreflect.FullName, v *value) (*value, error) {
	fields := map[string]int{}
	for i, name := range v.keys {
		fields[name], _ = strconv.Atoi(v.items[i].text) // only the value of a decimal is not a number
	}
	if message == DecimalMessage {
		unscaled, _ := base64.StdEncoding.DecodeString(v.get("value").textOr("")) // protojson has written it
		d, ok := readDecimal(unscaled, fields["scale"], (&Logical{Precision: fields["precision"]}).digits())
		if !ok || !isScale(int64(d.Scale)) {
			return v, nil
		}
		return &value{kind: number, text: d.String()}, nil
	}
	t, err := TimeOf(message, fields)
	valid := err == nil && t.Year() >= 1 && t.Year() <= 9999
	for _, f := range AppendTimeFields(nil, message, t) {
		valid = valid && f.Value == int64(fields[f.Name])
	}
	switch {
	case !valid:
		return v, nil
	case message == DateMessage:
		return &value{kind: text, text: t.Format(time.DateOnly)}, nil
	}
	return &value{kind: text, text: t.Format("15:04:05.999999999")}, nil
}

// parseLogical is the inverse of showLogical.
func parseLogical(message protoreflect.FullName, v *value) (*value, error) {
	if v.kind == object || v.kind == null {
		return v, nil
	}
	var fields []Field
	if message == DecimalMessage {
		d, err := v.decimal()
		if err != nil {
			return nil, err
		}
		fields = AppendDecimalFields(nil, d)
	} else {
		unit := Days
		if message == TimeMessage {
			unit = ClockNanos
		}
		n, err := unit.parse(v, false)
		if err != nil {
			return nil, err
		}
		fields = AppendTimeFields(nil, message, unit.Time(n))
	}
	result := &value{kind: object}
	for _, f := range fields {
		item := &value{kind: number, text: fmt.Sprint(f.Value)}
		if b, ok := f.Value.([]byte); ok {
			item = &value{kind: text, text: base64.StdEncoding.EncodeToString(b)}
		}
		result.keys, result.items = append(result.keys, f.Name), append(result.items, item)
	}
	return result, nil
}
