package schema

import (
	"slices"
	"strconv"
	"strings"
)

// avroPrinter prints schemas exactly as the Java library does, because registries compare schemas as text. The
// properties that Avro defines come first, in a fixed order, followed by all others.
type avroPrinter struct {
	b        []byte
	own      map[avroName]bool // types whose definition has yet to be printed; all others are printed by name
	defaults defaults
	normal   bool // whether to sort the other properties, and to print the normal form of defaults
}

func (s *avroSchema) normal() string { return s.print(true) }

func (s *avroSchema) print(normal bool) string {
	own := make(map[avroName]bool, len(s.own))
	for name := range s.own { // any order
		own[name] = true
	}
	p := &avroPrinter{own: own, normal: normal}
	p.print(s.root, "")
	return string(p.b)
}

func (p *avroPrinter) print(t *avroType, space string) {
	switch {
	case t.kind == "union":
		p.b = append(p.b, '[')
		for i, branch := range t.types {
			p.b = comma(p.b, i)
			p.print(branch, space)
		}
		p.b = append(p.b, ']')
		return
	case t.name.short != "" && !p.own[t.name]:
		p.b = appendString(p.b, t.name.within(space))
		return
	case t.name.short == "" && len(t.types) == 0 && !hasOther(t.other, avroTypeKeys):
		p.b = appendString(p.b, t.kind)
		return
	}
	delete(p.own, t.name)
	p.b = append(p.b, `{"type":`...)
	p.b = appendString(p.b, t.kind)
	if t.name.short != "" {
		p.string("name", t.name.short)
		if t.name.space != space {
			p.string("namespace", t.name.space)
		}
		if t.doc != nil && t.doc.kind == text {
			p.string("doc", t.doc.text)
		}
		space = t.name.space
	}
	p.content(t, space)
	keys := avroTypeKeys
	if t.kind == "enum" {
		keys = append(slices.Clip(keys), "default")
	}
	p.other(t.other, keys)
	if len(t.aliases) > 0 {
		names := make([]string, len(t.aliases))
		for i, a := range t.aliases {
			names[i] = a.within(space)
		}
		p.strings("aliases", names)
	}
	p.b = append(p.b, '}')
}

func (p *avroPrinter) content(t *avroType, space string) {
	switch t.kind {
	case "record", "error":
		p.key("fields")
		p.b = append(p.b, '[')
		for i, f := range t.fields {
			p.b = comma(p.b, i)
			p.field(f, space)
		}
		p.b = append(p.b, ']')
	case "enum":
		p.strings("symbols", t.symbols)
		if t.fallback != nil {
			p.string("default", t.fallback.text)
		}
	case "fixed":
		p.key("size")
		p.b = strconv.AppendInt(p.b, int64(t.size), 10)
	case "array":
		p.key("items")
		p.print(t.types[0], space)
	case "map":
		p.key("values")
		p.print(t.types[0], space)
	}
}

func (p *avroPrinter) field(f avroField, space string) {
	p.b = append(p.b, `{"name":`...)
	p.b = appendString(p.b, f.name)
	p.key("type")
	p.print(f.typ, space)
	if doc, ok := f.other.str("doc"); ok {
		p.string("doc", doc)
	}
	if d := f.other.get("default"); d != nil {
		p.key("default")
		if p.normal {
			d = p.defaults.normal(f.typ, d)
		}
		p.b = d.appendTo(p.b, p.normal)
	}
	if order, ok := f.other.str("order"); ok && !strings.EqualFold(order, "ascending") {
		p.string("order", strings.ToLower(order))
	}
	if len(f.aliases) > 0 {
		p.strings("aliases", f.aliases)
	}
	p.other(f.other, avroFieldKeys)
	p.b = append(p.b, '}')
}

func (p *avroPrinter) key(name string) { p.b = appendKey(append(p.b, ','), name) }

func (p *avroPrinter) string(key, s string) {
	p.key(key)
	p.b = appendString(p.b, s)
}

func (p *avroPrinter) strings(key string, all []string) {
	p.key(key)
	p.b = append(p.b, '[')
	for i, s := range all {
		p.b = appendString(comma(p.b, i), s)
	}
	p.b = append(p.b, ']')
}

// The properties that Avro defines for types and for fields. Like the Java library, avroPrinter drops them where they
// have no meaning, such as the symbols of a record.
var (
	avroTypeKeys  = []string{"doc", "fields", "items", "name", "namespace", "size", "symbols", "values", "type", "aliases"}
	avroFieldKeys = []string{"default", "doc", "name", "order", "type", "aliases"}
)

// other prints the properties that Avro does not define.
func (p *avroPrinter) other(v *value, defined []string) {
	for _, i := range v.order(p.normal) {
		if !slices.Contains(defined, v.keys[i]) {
			p.key(v.keys[i])
			p.b = v.items[i].appendTo(p.b, p.normal)
		}
	}
}

func hasOther(v *value, defined []string) bool {
	return v != nil && slices.ContainsFunc(v.keys, func(key string) bool { return !slices.Contains(defined, key) })
}
