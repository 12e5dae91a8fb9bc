package schema

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"
)

func (s *avroSchema) decode(data []byte, form Form) ([]byte, error) {
	r := avroDecoder{AvroReader: AvroReader{Rest: data}, form: form, trial: avroEncoder{steps: -10 * len(data)}}
	if s.root.kind == "bytes" { // serializers write top-level bytes without a length prefix
		r.content(s.root, data)
		return r.out, nil
	}
	if err := r.read(s.root, 0); err != nil {
		return nil, err
	}
	if len(r.Rest) > 0 {
		return nil, ErrMismatch
	}
	return r.out, nil
}

// JSON reads a value, and returns it in the Readable form.
func (r *AvroReader) JSON(t *AvroType) ([]byte, error) {
	d := avroDecoder{AvroReader: *r, form: Readable, trial: avroEncoder{steps: -10 * len(r.Rest)}}
	err := d.read(t, 0)
	*r = d.AvroReader
	return d.out, err
}

// avroDecoder converts binary Avro to JSON. Bytes become strings with one character for each byte.
type avroDecoder struct {
	AvroReader
	out   []byte
	form  Form
	trial avroEncoder // finds out which branch of a union a value would be written with
}

func (r *avroDecoder) read(t *avroType, depth int) error {
	if depth > maxDepth || len(r.out) > maxDecoded {
		return errors.New("the data is too large or too deeply nested to convert to JSON")
	}
	switch t.kind {
	case "null":
		r.out = append(r.out, "null"...)
		return nil
	case "boolean":
		b, err := r.Bool()
		r.out = strconv.AppendBool(r.out, b)
		return err
	case "int", "long":
		return r.integer(t)
	case "float":
		f, err := r.Float()
		r.float(float64(f), 32)
		return err
	case "double":
		f, err := r.Double()
		r.float(f, 64)
		return err
	case "string", "bytes", "fixed":
		b, err := r.Content(t)
		if err == nil {
			r.content(t, b)
		}
		return err
	case "enum":
		i, err := r.Index(len(t.symbols))
		if err == nil {
			r.out = appendString(r.out, t.symbols[i])
		}
		return err
	case "union":
		return r.union(t, depth)
	case "array", "map":
		return r.items(t, depth)
	}
	r.out = append(r.out, '{')
	for i, f := range t.fields {
		r.out = appendKey(comma(r.out, i), f.name)
		if err := r.read(f.typ, depth+1); err != nil {
			return err
		}
	}
	r.out = append(r.out, '}')
	return nil
}

func (r *avroDecoder) integer(t *avroType) error {
	n, err := r.Long()
	if err != nil || t.kind == "int" && n != int64(int32(n)) {
		return ErrMismatch
	}
	if l := &t.logical; l.valid && r.form != Standard {
		if text, ok := l.Unit.format(n, l.local()); ok {
			r.out = appendString(r.out, text)
			return nil
		}
	}
	r.out = strconv.AppendInt(r.out, n, 10)
	return nil
}

// float appends a number. JSON cannot represent NaN or infinity, so those become strings.
func (r *avroDecoder) float(f float64, bits int) {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		r.out = appendString(r.out, strconv.FormatFloat(f, 'g', -1, bits))
		return
	}
	r.out = strconv.AppendFloat(r.out, f, 'g', -1, bits)
}

// content appends a value of the type string, bytes or fixed.
func (r *avroDecoder) content(t *avroType, b []byte) {
	if t.logical.valid && r.form != Standard {
		var ok bool
		if r.out, ok = t.appendContent(r.out, b); ok {
			return
		}
	}
	switch {
	case r.form == Readable && (t.logical.valid || t.kind == "string" && !utf8.Valid(b)):
		r.out = append(appendLatin1(appendKey(append(r.out, '{'), rawKey), b), '}')
	case t.kind == "string":
		r.out = appendString(r.out, string(b))
	default:
		r.out = appendLatin1(r.out, b)
	}
}

func appendLatin1(to, b []byte) []byte {
	characters := make([]rune, len(b))
	for i, c := range b {
		characters[i] = rune(c)
	}
	return appendString(to, string(characters))
}

func (r *avroDecoder) union(t *avroType, depth int) error {
	i, err := r.Index(len(t.types))
	if err != nil {
		return err
	}
	branch, start := t.types[i], len(r.out)
	if err := r.read(branch, depth+1); err != nil {
		return err
	}
	if branch.kind == "null" || r.form == Bare || r.form == Readable && r.belongs(t, i, r.out[start:]) {
		return nil
	}
	if r.form == Readable && (branch.kind == "float" || branch.kind == "double") && !bytes.ContainsAny(r.out[start:], `.e"`) {
		if r.out = append(r.out, ".0"...); r.belongs(t, i, r.out[start:]) { // an int or a long does not accept 5.0
			return nil
		}
	}
	r.out = append(slices.Insert(r.out, start, appendKey([]byte{'{'}, branch.tag())...), '}')
	return nil
}

// belongs reports whether the encoder is sure to choose branch i of a union for the JSON in shown. It reports false if
// finding out takes too long, because naming the type is always right.
func (r *avroDecoder) belongs(union *avroType, i int, shown []byte) bool {
	r.trial.steps += len(union.types) / 16
	if union.only() == i {
		// The only risk is an object whose first member has the name of a branch.
		if !slices.ContainsFunc(union.types, func(t *avroType) bool { return beginsWithKey(shown, t.tag()) }) {
			return true
		}
	}
	if r.trial.steps += len(shown) / 16; r.trial.steps > maxSteps {
		return false
	}
	v, err := parseData(shown)
	if err != nil || union.tagged(v) >= 0 {
		return false
	}
	r.trial.out = r.trial.out[:0]
	chosen, err := r.trial.writeUntagged(union, v, nil, 0)
	return err == nil && chosen == i
}

// beginsWithKey reports whether shown is an object whose first member may have the given name.
func beginsWithKey(shown []byte, name string) bool {
	if shown[0] != '{' {
		return false
	}
	key := appendString(make([]byte, 0, 64), name)
	return len(shown) > len(key) && string(shown[1:1+len(key)]) == string(key)
}

// items reads the elements of an array or map.
func (r *avroDecoder) items(t *avroType, depth int) error {
	brackets, i := "[]", 0
	if t.kind == "map" {
		brackets = "{}"
	}
	r.out = append(r.out, brackets[0])
	err := r.Blocks(func() error {
		r.out = comma(r.out, i)
		if i++; t.kind == "map" {
			key, err := r.Bytes()
			if err != nil || r.form == Readable && !utf8.Valid(key) {
				return ErrMismatch
			}
			r.out = appendKey(r.out, string(key))
		}
		return r.read(t.types[0], depth+1)
	})
	r.out = append(r.out, brackets[1])
	return err
}
