package schema

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/decimal"
)

func (s *avroSchema) encode(text []byte, form Form) ([]byte, error) {
	v, err := parseData(text)
	if err != nil {
		return nil, err
	}
	w := avroEncoder{form: form, steps: -10 * len(text)} // longer input gets a larger step budget

	if s.root.kind == "bytes" { // serializers write top-level bytes without a length prefix
		return w.content(s.root, v, nil)
	}
	err = w.write(s.root, v, nil, 0)
	return w.out, err
}

// avroEncoder converts JSON to binary Avro.
type avroEncoder struct {
	out  []byte
	form Form
	// steps limits the work. The encoder tries the branches of unions in turn, and a short input can expand into many
	// nested records whose fields take their defaults. These defaults can be long, so maxDecoded also limits the size of
	// the output.
	steps int
}

func (w *avroEncoder) write(t *avroType, v *value, at *path, depth int) error {
	if w.steps += 1 + len(t.symbols)/16 + len(v.text)/64; w.steps > maxSteps || depth > 2*maxDepth || len(w.out) > maxDecoded {
		w.steps = maxSteps + 1
		return failure(at, ": the data is too large for this schema")
	}
	ok := false
	switch t.kind {
	case "null":
		ok = v.kind == null
	case "boolean":
		ok, w.out = v.kind == yes || v.kind == no, AppendBool(w.out, v.kind == yes)
	case "int", "long":
		return w.writeInteger(t, v, at)
	case "float", "double":
		ok = w.writeFloat(t, v)
	case "string", "bytes", "fixed":
		b, err := w.content(t, v, at)
		if t.kind == "fixed" {
			w.out = append(w.out, b...)
		} else {
			w.out = AppendBytes(w.out, b)
		}
		return err
	case "enum":
		i := slices.Index(t.symbols, v.text)
		if ok = v.kind == text && i >= 0; !ok {
			return mismatch(at, "one of "+strings.Join(t.symbols[:min(len(t.symbols), 10)], ", "), v)
		}
		w.out = AppendLong(w.out, int64(i))
	case "array", "map":
		return w.writeItems(t, v, at, depth)
	case "union":
		return w.writeUnion(t, v, at, depth)
	default:
		return w.writeRecord(t, v, at, depth)
	}
	if !ok {
		return mismatch(at, t.kind, v)
	}
	return nil
}

// bits returns the size of a type of numbers.
func (t *avroType) bits() int {
	if t.kind == "int" || t.kind == "float" {
		return 32
	}
	return 64
}

func (w *avroEncoder) writeInteger(t *avroType, v *value, at *path) error {
	n, err := strconv.ParseInt(v.text, 10, t.bits())
	if l := &t.logical; l.valid && w.form == Readable && v.kind != number {
		if n, err = l.Unit.parse(v, l.local()); err != nil {
			return failure(at, ": %v", err)
		}
	} else if err != nil || v.kind != number {
		return mismatch(at, t.kind, v)
	}
	w.out = AppendLong(w.out, n)
	return nil
}

// writeFloat writes a float or a double. NaN and infinity are strings, because JSON cannot represent them.
func (w *avroEncoder) writeFloat(t *avroType, v *value) bool {
	f, err := strconv.ParseFloat(v.text, t.bits())
	if math.IsNaN(f) {
		f = math.Float64frombits(0x7ff8 << 48) // the NaN of Java and Python; Go's has another bit pattern
	}
	if t.kind == "float" {
		w.out = AppendFloat(w.out, float32(f))
	} else {
		w.out = AppendDouble(w.out, f)
	}
	return err == nil && (v.kind == number || v.kind == text && (math.IsNaN(f) || math.IsInf(f, 0)))
}

// content returns the bytes for a value of the type string, bytes or fixed.
func (w *avroEncoder) content(t *avroType, v *value, at *path) ([]byte, error) {
	switch raw := v.get(rawKey); {
	case w.form == Readable && raw != nil && len(v.keys) == 1 && (t.logical.valid || t.kind == "string"):
		v = raw
	case w.form == Readable && t.logical.valid && (t.kind == "string" || !isBinary(v.text)):
		b, err := t.parseContent(v)
		if w.steps += len(b) / 16; err != nil {
			if strings.ContainsAny(v.text, "eE") && v.kind == number { // a short exponent can cause a long computation
				w.steps += decimal.MaxDigits / 64
			}
			return nil, failure(at, ": %v", err)
		}
		return b, nil
	case t.kind == "string" && v.kind == text:
		return []byte(v.text), nil
	}
	b, ok := v.latin1()
	if t.kind == "fixed" && len(b) != t.size {
		return nil, mismatch(at, fmt.Sprintf("%d bytes", t.size), v)
	} else if !ok {
		return nil, mismatch(at, t.kind, v)
	}
	return b, nil
}

// latin1 returns the bytes that a string encodes: one per character.
func (v *value) latin1() ([]byte, bool) {
	b := make([]byte, 0, len(v.text))
	for _, r := range v.text {
		if r > 0xff {
			return nil, false
		}
		b = append(b, byte(r))
	}
	return b, v.kind == text
}

func (w *avroEncoder) writeItems(t *avroType, v *value, at *path, depth int) error {
	if t.kind == "array" && v.kind != array || t.kind == "map" && v.kind != object {
		return mismatch(at, map[string]string{"array": "an array", "map": "an object"}[t.kind], v)
	}
	out, err := AppendBlock(w.out, len(v.items), func(b []byte, i int) ([]byte, error) {
		name := strconv.Itoa(i)
		if w.out = b; t.kind == "map" {
			name, w.out = v.keys[i], AppendBytes(b, v.keys[i])
		}
		err := w.write(t.types[0], v.items[i], at.at(name), depth+1)
		return w.out, err
	})
	if err == nil {
		w.out = out
	}
	return err
}

func (w *avroEncoder) writeUnion(t *avroType, v *value, at *path, depth int) error {
	w.steps += len(t.types) / 16
	if i := t.tagged(v); i >= 0 {
		return w.writeBranch(t, i, v.items[0], at, depth)
	}
	_, err := w.writeUntagged(t, v, at, depth)
	return err
}

func (w *avroEncoder) writeBranch(t *avroType, i int, v *value, at *path, depth int) error {
	w.out = AppendLong(w.out, int64(i))
	return w.write(t.types[i], v, at, depth+1)
}

// writeUntagged writes a union's value that does not name its type, and returns the branch. It chooses the first branch
// that accepts the value, but it chooses a branch that alters the value only if no other accepts it.
func (w *avroEncoder) writeUntagged(t *avroType, v *value, at *path, depth int) (int, error) {
	if i := t.only(); i >= 0 && v.kind != null {
		return i, w.writeBranch(t, i, v, at, depth)
	}
	start := len(w.out)
	for _, mayAlter := range []bool{false, true} {
		for i, branch := range t.types {
			if branch.alters(v) != mayAlter || (branch.kind == "null") != (v.kind == null) {
				continue
			}
			if err := w.writeBranch(t, i, v, at, depth); err == nil || w.steps > maxSteps {
				return i, err
			}
			w.out = w.out[:start]
		}
	}
	var names []string
	for _, branch := range t.types[:min(len(t.types), 10)] {
		if names = append(names, branch.tag()); branch.logical.valid && w.form == Readable {
			names[len(names)-1] += " (" + branch.logical.Name + ")"
		}
	}
	return -1, mismatch(at, strings.Join(names, " or "), v)
}

// alters reports whether t, if it accepts a value, rounds it or takes it for something else: a string such as "Inf" for
// a number, or an object for raw bytes.
func (t *avroType) alters(v *value) bool {
	switch t.kind {
	case "float", "double":
		return v.kind != number || !decimal.FitsFloat(v.text, t.bits())
	case "string", "bytes", "fixed":
		return v.kind == object
	}
	return false
}

// tag returns the name of a type in Avro's JSON encoding.
func (t *avroType) tag() string {
	if t.name.short != "" {
		return t.name.String()
	}
	return t.kind
}

// tagged returns the branch of a union that a value names, as in {"string": "a"}, or -1.
func (t *avroType) tagged(v *value) int {
	if len(v.keys) != 1 {
		return -1
	}
	return slices.IndexFunc(t.types, func(branch *avroType) bool { return branch.tag() == v.keys[0] })
}

// only returns the branch of a union that is not null, or -1 unless there is exactly one.
func (t *avroType) only() int {
	switch n := len(t.types); {
	case n == 2 && t.types[0].kind == "null":
		return 1
	case n == 2 && t.types[1].kind == "null", n == 1 && t.types[0].kind != "null":
		return 0
	}
	return -1
}

func (w *avroEncoder) writeRecord(t *avroType, v *value, at *path, depth int) error {
	if v.kind != object {
		return mismatch(at, "an object", v)
	}
	found, form := 0, w.form
	for _, f := range t.fields {
		item := v.get(f.name)
		if item != nil {
			found++
		} else if item = f.other.get("default"); item == nil {
			return failure(at.at(f.name), " is missing")
		} else {
			w.form = Standard // a default has the stored value of a logical type
		}
		err := w.write(f.typ, item, at.at(f.name), depth+1)
		if w.form = form; err != nil {
			return err
		}
	}
	if found == len(v.keys) {
		return nil
	}
	known := map[string]bool{}
	for _, f := range t.fields {
		known[f.name] = true
	}
	unknown := v.keys[slices.IndexFunc(v.keys, func(name string) bool { return !known[name] })]
	return fmt.Errorf("unknown field %v: the schema does not have it", at.at(unknown))
}
