package schema

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// quotedFloat returns the default of a float or double field for a number in quotes, which Java reads with
// Double.parseDouble. NaN, infinity and invalid numbers stay strings.
func quotedFloat(s string) value {
	s = strings.TrimSpace(s)
	if name := strings.TrimPrefix(s, "+"); isNonFinite(name) {
		return value{kind: text, text: name}
	}
	digits := s
	if n := len(s) - 1; n > 0 && strings.ContainsRune("fFdD", rune(s[n])) {
		digits = s[:n]
	}
	f, err := strconv.ParseFloat(digits, 64)
	if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
		return value{kind: text, text: s}
	}
	if s = strconv.FormatFloat(f, 'G', -1, 64); !strings.ContainsAny(s, ".E") {
		s += ".0"
	}
	return value{kind: number, text: s}
}

func isNonFinite(s string) bool { return s == "NaN" || s == "Infinity" || s == "-Infinity" }

// checkDefaults notes the first default in a record that does not match its field.
func (s *avroSchema) checkDefaults(t *avroType) {
	for _, f := range t.fields {
		switch d := f.other.get("default"); {
		case d == nil || s.first != nil || s.defaults.accept(f.typ, d):
		case isNonFinite(d.text) && (f.typ.kind == "float" || f.typ.kind == "double"):
		case s.defaults.exhausted():
			s.note(fmt.Errorf("%w: its defaults have too many unions", ErrTooLarge))
		default:
			s.note(fmt.Errorf("the default %.100s for field %q in record %q does not match the field's type", d.appendTo(nil, false), f.name, t.name))
		}
	}
}

// defaults checks and normalizes default values. It counts its steps and gives up after maxSteps. The limit is needed
// because every branch of a union can contain further unions, so even a small schema can offer a huge number of
// combinations of branches to try for one default.
type defaults struct{ steps int }

func (d *defaults) exhausted() bool { return d.steps > maxSteps }

// accept reports whether v is a valid default for type t.
func (d *defaults) accept(t *avroType, v *value) bool {
	if d.steps += 1 + len(t.fields); d.exhausted() {
		return false
	}
	switch t.kind {
	case "null":
		return v.kind == null
	case "boolean":
		return v.kind == yes || v.kind == no
	case "int", "long":
		_, err := strconv.ParseInt(v.text, 10, t.bits())
		return v.kind == number && err == nil
	case "float", "double":
		return v.kind == number
	case "bytes", "string", "fixed", "enum": // Java does not check that the default is one of an enum's symbols
		return v.kind == text
	case "union":
		return d.branch(t, v) != nil
	case "array", "map":
		ok := t.kind == "array" && v.kind == array || t.kind == "map" && v.kind == object
		return ok && !slices.ContainsFunc(v.items, func(item *value) bool { return !d.accept(t.types[0], item) })
	}
	return v.kind == object && !slices.ContainsFunc(t.fields, func(f avroField) bool {
		item := v.get(f.name)
		if item == nil {
			return f.other.get("default") == nil
		}
		return !d.accept(f.typ, item)
	})
}

// branch returns the first branch of the union for which v is a valid default, or nil.
func (d *defaults) branch(union *avroType, v *value) *avroType {
	for _, t := range union.types {
		if d.accept(t, v) {
			return t
		}
	}
	return nil
}

// normal returns the normal form of a default: float and double values are written with a fractional part.
func (d *defaults) normal(t *avroType, v *value) *value {
	switch {
	case (t.kind == "float" || t.kind == "double") && v.kind == number && !strings.ContainsAny(v.text, ".eE"):
		return &value{kind: number, text: v.text + ".0"}
	case t.kind == "union":
		if branch := d.branch(t, v); branch != nil {
			return d.normal(branch, v)
		}
		return v
	case v.kind != array && v.kind != object || d.exhausted():
		return v
	}
	changed := *v
	changed.items = slices.Clone(v.items)
	if t.kind == "array" || t.kind == "map" {
		for i, item := range v.items {
			changed.items[i] = d.normal(t.types[0], item)
		}
	}
	for _, f := range t.fields {
		if i, ok := v.index[f.name]; ok {
			changed.items[i] = d.normal(f.typ, v.items[i])
		}
	}
	return &changed
}
