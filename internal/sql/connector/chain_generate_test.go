package connector_test

// A chain has five versions of a schema, of which each can read the data of all earlier ones.

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/schema"
)

const chainLength, chainDepth = 5, 3

// chainType is a type of Avro or Protobuf.
type chainType struct {
	Kind    string // record, array, map, union, enum, or the format's name for a scalar
	Names   []string
	Fields  []*chainField
	Parts   []*chainType
	Symbols []string // in Protobuf, each has its index as its number
	WasEnum bool
}

// chainField has an id that all its versions share, which is also its number in Protobuf. Its name is the first of Names.
type chainField struct {
	ID                                         int
	Names                                      []string
	Type                                       *chainType
	IsNullable, HasDefault, IsInOneof, IsSpine bool
	DefaultSeed                                uint64
}

func (t *chainType) field(id int) *chainField {
	if i := slices.IndexFunc(t.Fields, func(f *chainField) bool { return f.ID == id }); i >= 0 {
		return t.Fields[i]
	}
	return nil
}

// walk visits a type and all that it contains.
func (t *chainType) walk(visit func(*chainType)) {
	visit(t)
	for _, f := range t.Fields {
		f.Type.walk(visit)
	}
	for _, part := range t.Parts {
		part.walk(visit)
	}
}

type chain struct {
	*rand.Rand
	format   schema.Format
	isProto2 bool
	// retypes allows changes that a column with the first version's type cannot hold.
	retypes  bool
	versions []*chainType
	lastID   int
}

func newChain(format schema.Format, seed uint64) *chain {
	c := &chain{Rand: rand.New(rand.NewPCG(seed, 0)), format: format}
	c.isProto2, c.retypes = format == schema.Protobuf && c.IntN(3) == 0, c.IntN(2) == 0
	c.versions = []*chainType{c.newRecord(0, true)}
	for len(c.versions) < chainLength {
		next := &chainType{}
		text, _ := json.Marshal(c.versions[len(c.versions)-1])
		_ = json.Unmarshal(text, next) // it is a copy
		for range 3 + c.IntN(5) {
			c.change(next)
		}
		c.versions = append(c.versions, next)
	}
	return c
}

func anyOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func (c *chain) newName(prefix string) string {
	c.lastID++
	return fmt.Sprint(prefix, c.lastID)
}

func (c *chain) newRecord(depth int, isSpine bool) *chainType {
	t := &chainType{Kind: "record", Names: []string{c.newName("R")}}
	for range 2 + c.IntN(2) {
		t.Fields = append(t.Fields, c.newField(c.newType(depth+1)))
	}
	if isSpine && depth < chainDepth {
		spine := c.newField(c.maybeCollect(c.newRecord(depth+1, true)))
		spine.IsSpine, t.Fields = true, append(t.Fields, spine)
	}
	return t
}

func (c *chain) newField(t *chainType) *chainField {
	name := c.newName("f")
	f := &chainField{ID: c.lastID, Names: []string{name}, Type: t, HasDefault: c.IntN(2) == 0, DefaultSeed: c.Uint64()}
	f.IsNullable = c.IntN(4) == 0 && t.Kind != "union"
	f.IsInOneof = c.format == schema.Protobuf && c.IntN(8) == 0 && t.Parts == nil
	return f
}

func (c *chain) newType(depth int) *chainType {
	switch n := c.IntN(12); {
	case n == 0 && depth < chainDepth:
		return c.maybeCollect(c.newRecord(depth, false))
	case n == 1 && depth < chainDepth && c.format == schema.Avro:
		return &chainType{Kind: "union", Parts: []*chainType{{Kind: "int"}, c.newRecord(depth, false)}}
	case n < 4:
		return c.maybeCollect(c.newEnum())
	case c.format == schema.Avro:
		return c.maybeCollect(&chainType{Kind: anyOf(c.Rand, "int", "int", "long", "float", "double", "boolean", "string", "bytes")})
	}
	return c.maybeCollect(&chainType{Kind: anyOf(c.Rand, "int32", "int64", "uint32", "uint64", "bool", "sint32", "sint64", "fixed32", "sfixed64",
		"float", "double", "string", "bytes")})
}

func (c *chain) newEnum() *chainType {
	return &chainType{Kind: "enum", Names: []string{c.newName("E")}, Symbols: []string{c.newName("S"), c.newName("S"), c.newName("S")}, WasEnum: true}
}

func (c *chain) maybeCollect(t *chainType) *chainType {
	if c.IntN(4) > 0 {
		return t
	}
	return &chainType{Kind: anyOf(c.Rand, "array", "map"), Parts: []*chainType{t}}
}

// change makes one compatible change, at any depth.
func (c *chain) change(root *chainType) {
	var records []*chainType
	root.walk(func(t *chainType) {
		if t.Kind == "record" {
			records = append(records, t)
		}
	})
	record := anyOf(c.Rand, records...)
	i := c.IntN(len(record.Fields))
	switch f := record.Fields[i]; c.IntN(12) {
	case 0, 1:
		added := c.newField(c.newType(chainDepth - 1))
		added.HasDefault = added.HasDefault || c.format == schema.Avro
		record.Fields = slices.Insert(record.Fields, i, added)
	case 2:
		if len(record.Fields) > 1 && !f.IsSpine {
			record.Fields = slices.Delete(record.Fields, i, i+1)
		}
	case 3, 4:
		f.Names = slices.Insert(f.Names, 0, c.newName(fmt.Sprint("f", f.ID, "_")))
	case 5:
		f.HasDefault, f.DefaultSeed = true, c.Uint64()
		c.Shuffle(len(record.Fields), func(i, j int) { record.Fields[i], record.Fields[j] = record.Fields[j], record.Fields[i] })
	case 6:
		f.IsNullable = c.format == schema.Avro && f.Type.Kind != "union"
	case 7:
		if c.format == schema.Avro {
			record.Names = slices.Insert(record.Names, 0, c.newName("R"))
		} else if c.retypes && f.Type.Kind == "string" && !f.IsInOneof {
			f.Type = &chainType{Kind: "array", Parts: []*chainType{f.Type}}
		}
	default:
		t := f.Type
		if t.Parts != nil {
			t = t.Parts[0]
		}
		c.retype(t)
	}
}

// laterKinds has the kinds that can read another. Those after the slash have another type in SQL.
var laterKinds = map[string]string{
	"int": "long / float double", "long": "/ float double", "string": "bytes /", "bytes": "string /",
	"int32": "int64 uint32 / uint64 bool enum", "int64": "int32 uint32 / uint64 bool enum", "uint32": "int32 int64 / uint64 enum",
	"uint64": "/ int64 int32 bool", "bool": "/ int32 uint64 enum", "sint32": "sint64 /", "sint64": "sint32 /",
	"fixed32": "sfixed32 /", "sfixed32": "fixed32 /", "sfixed64": "/ fixed64", "fixed64": "/ sfixed64",
}

func (c *chain) retype(t *chainType) {
	same, other, _ := strings.Cut(laterKinds[t.Kind], "/")
	kinds := strings.Fields(same)
	if c.retypes {
		kinds = append(kinds, strings.Fields(other)...)
	}
	switch isAvro := c.format == schema.Avro; {
	case t.Kind == "float" && isAvro:
		t.Kind = "double"
	case t.Kind == "enum" && c.IntN(3) == 0:
		t.Symbols = append(t.Symbols, c.newName("S"))
	case t.Kind == "enum" && isAvro:
		t.Symbols = t.Symbols[:max(len(t.Symbols)-1, 1)] // the first is the default
	case t.Kind == "enum" && c.retypes && c.IntN(2) == 0:
		*t = chainType{Kind: "int32", WasEnum: true}
	case t.Kind == "enum":
		t.Symbols[c.IntN(len(t.Symbols))] = c.newName("S")
	case len(kinds) > 0:
		if kind := anyOf(c.Rand, kinds...); kind != "enum" {
			t.Kind = kind
		} else if !t.WasEnum {
			*t = *c.newEnum()
		}
	}
}

// value returns random data as the format's JSON has it. In a default, each union has its first branch.
func (c *chain) value(r *rand.Rand, t *chainType, isDefault bool) any {
	switch t.Kind {
	case "record":
		object := map[string]any{}
		for _, f := range t.Fields {
			mayLack := c.format == schema.Protobuf || isDefault && f.HasDefault
			if mayLack && r.IntN(4) == 0 {
				continue
			}
			if isNull := isDefault && f.ID%2 == 0 || !isDefault && r.IntN(4) == 0; f.IsNullable && isNull {
				object[f.Names[0]] = nil
			} else {
				object[f.Names[0]] = c.value(r, f.Type, isDefault)
			}
		}
		return object
	case "array", "map":
		list, object := []any{}, map[string]any{}
		for i := range r.IntN(3) {
			list = append(list, c.value(r, t.Parts[0], isDefault))
			object[fmt.Sprint("k", i)] = list[i]
		}
		return map[string]any{"array": list, "map": object}[t.Kind]
	case "union":
		if isDefault {
			return c.value(r, t.Parts[0], true)
		}
		return c.value(r, anyOf(r, t.Parts...), false)
	case "enum":
		return anyOf(r, t.Symbols...)
	case "bytes":
		if c.format == schema.Protobuf {
			return base64.StdEncoding.EncodeToString([]byte(anyOf(r, "", "paid", "é")))
		}
		return anyOf(r, "", "paid", "a b")
	}
	return anyOf(r, scalarValues(t.Kind)...)
}

func scalarValues(kind string) []any {
	switch kind {
	case "int", "int32", "sint32", "sfixed32":
		return []any{0, 1, 2, -7, 1<<24 + 1, math.MinInt32}
	case "long", "int64", "sint64", "sfixed64":
		return []any{0, 1, -7, int64(1<<53 + 1), int64(1 << 32), int64(math.MinInt64)}
	case "uint32", "fixed32":
		return []any{0, 1, uint32(math.MaxUint32)}
	case "uint64", "fixed64":
		return []any{0, 2, uint64(1 << 32), uint64(math.MaxUint64)}
	case "bool", "boolean":
		return []any{false, true}
	case "float", "double":
		return []any{0, 0.1, -2.5, 3}
	}
	return []any{"", "paid", "é"}
}

// avroText returns the schema of a version.
func (c *chain) avroText(t *chainType) any {
	switch t.Kind {
	case "record":
		var fields []any
		for _, f := range t.Fields {
			fields = append(fields, c.avroField(f))
		}
		return map[string]any{"type": "record", "name": t.Names[0], "aliases": t.Names[1:], "fields": fields}
	case "array":
		return map[string]any{"type": "array", "items": c.avroText(t.Parts[0])}
	case "map":
		return map[string]any{"type": "map", "values": c.avroText(t.Parts[0])}
	case "union":
		return []any{c.avroText(t.Parts[0]), c.avroText(t.Parts[1])}
	case "enum":
		return map[string]any{"type": "enum", "name": t.Names[0], "symbols": t.Symbols, "default": t.Symbols[0]}
	}
	return t.Kind
}

func (c *chain) avroField(f *chainField) any {
	field := map[string]any{"name": f.Names[0], "aliases": f.Names[1:], "type": c.avroText(f.Type)}
	ifAbsent := c.value(rand.New(rand.NewPCG(f.DefaultSeed, 0)), f.Type, true)
	if f.IsNullable && f.ID%2 == 0 {
		field["type"], ifAbsent = []any{"null", field["type"]}, nil
	} else if f.IsNullable {
		field["type"] = []any{field["type"], "null"}
	}
	if f.HasDefault {
		field["default"] = ifAbsent
	}
	return field
}

func (c *chain) text(version int) string {
	if c.format == schema.Avro {
		text, _ := json.Marshal(c.avroText(c.versions[version]))
		return string(text)
	}
	text := map[bool]string{true: `syntax = "proto2";`, false: `syntax = "proto3";`}[c.isProto2] + "\n"
	c.versions[version].walk(func(t *chainType) {
		var lines []string
		for _, f := range t.Fields {
			lines = append(lines, c.protobufField(f))
		}
		for number, symbol := range t.Symbols {
			lines = append(lines, fmt.Sprintf("%s = %d;", symbol, number))
		}
		if keyword := map[string]string{"record": "message", "enum": "enum"}[t.Kind]; keyword != "" {
			text += fmt.Sprintf("%s %s { %s }\n", keyword, t.Names[0], strings.Join(lines, " "))
		}
	})
	return text
}

func (c *chain) protobufField(f *chainField) string {
	name := func(t *chainType) string { return append(slices.Clone(t.Names), t.Kind)[0] }
	rest := fmt.Sprintf("%s = %d", f.Names[0], f.ID)
	switch t := f.Type; {
	case t.Kind == "array":
		return fmt.Sprintf("repeated %s %s;", name(t.Parts[0]), rest)
	case t.Kind == "map":
		return fmt.Sprintf("map<string, %s> %s;", name(t.Parts[0]), rest)
	case f.IsInOneof:
		return fmt.Sprintf("oneof o%d { %s %s; }", f.ID, name(t), rest)
	case c.isProto2 && f.HasDefault && t.Kind != "record":
		format := "%v"
		if t.Kind == "string" || t.Kind == "bytes" {
			format = "%q"
		}
		return fmt.Sprintf("optional %s %s [default = "+format+"];", name(t), rest, c.value(rand.New(rand.NewPCG(f.DefaultSeed, 0)), t, true))
	case c.isProto2 || f.IsNullable:
		return fmt.Sprintf("optional %s %s;", name(t), rest)
	}
	return fmt.Sprintf("%s %s;", name(f.Type), rest)
}
