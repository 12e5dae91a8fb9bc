package schema

import (
	"fmt"
	"slices"
	"strings"
)

type avroComparison struct{ comparison[avroType] }

func (s *avroSchema) compare(newer rules, c *collector) {
	(&avroComparison{newComparison[avroType](c)}).read(newer.(*avroSchema).root, s.root, nil)
}

// avroPromotions maps a reader's type to the other types that it can read. For example, a reader that expects a long
// can read an int.
var avroPromotions = map[string][]string{
	"long": {"int"}, "float": {"int", "long"}, "double": {"int", "long", "float"}, "bytes": {"string"}, "string": {"bytes"},
}

// read reports whether reader schema r can read data written with writer schema w.
func (c *avroComparison) read(r, w *avroType, at *path) bool {
	return c.once(w, r, at, func() bool {
		switch {
		case r.kind == "union" && w.kind == "union":
			ok := true
			for i, branch := range w.types {
				if !c.readUnion(r, branch, at.at(fmt.Sprint(i))) {
					ok = false
				}
			}
			return ok
		case w.kind == "union":
			ok := true
			for _, branch := range w.types {
				ok = c.read(r, branch, at) && ok
			}
			return ok
		case r.kind == "union":
			return c.readUnion(r, w, at)
		case r.kind != w.kind && !slices.Contains(avroPromotions[r.kind], w.kind):
			return c.report("TYPE_MISMATCH", at, fmt.Sprintf("the reader expects %s, but the writer uses %s", r.kind, w.kind))
		}
		return c.readSame(r, w, at)
	})
}

func (c *avroComparison) readUnion(r, w *avroType, at *path) bool {
	if slices.ContainsFunc(r.types, func(branch *avroType) bool { return c.try(func() bool { return c.read(branch, w, at) }) }) {
		return true
	}
	return c.report("MISSING_UNION_BRANCH", at, fmt.Sprintf("the reader's union has no branch for %s", w.tag()))
}

// readSame compares types of the same kind, or of kinds that avroPromotions allows.
func (c *avroComparison) readSame(r, w *avroType, at *path) bool {
	ok := true
	// Namespaces don't matter: different languages or teams often use different namespaces for the same type.
	if r.name.short != w.name.short && !slices.Contains(r.aliases, w.name) {
		ok = c.report("NAME_MISMATCH", at, fmt.Sprintf("the reader expects %s, but the writer uses %s", r.name, w.name))
	}
	switch r.kind {
	case "array":
		return c.read(r.types[0], w.types[0], at.at("items"))
	case "map":
		return c.read(r.types[0], w.types[0], at.at("values"))
	case "fixed":
		if r.size != w.size {
			ok = c.report("FIXED_SIZE_MISMATCH", at, fmt.Sprintf("the reader expects %d bytes, but the writer uses %d", r.size, w.size))
		}
	case "enum":
		known := map[string]bool{}
		for _, symbol := range r.symbols {
			known[symbol] = true
		}
		missing := slices.DeleteFunc(slices.Clone(w.symbols), func(symbol string) bool { return known[symbol] })
		c.steps += len(r.symbols) + len(w.symbols)
		if len(missing) > 0 && r.fallback == nil {
			ok = c.report("MISSING_ENUM_SYMBOLS", at, fmt.Sprintf("the reader's enum has no default, and lacks the symbols %.200s", strings.Join(missing, ", ")))
		}
	case "record", "error":
		return c.readFields(r, w, at) && ok
	}
	return ok
}

func (c *avroComparison) readFields(r, w *avroType, at *path) bool {
	written := make(map[string]*avroType, len(w.fields))
	for _, f := range w.fields {
		written[f.name] = f.typ
	}
	c.steps += len(r.fields) + len(w.fields)
	ok := true
	for _, f := range r.fields {
		typ := written[f.name]
		for _, alias := range f.aliases {
			if typ == nil {
				typ = written[alias]
			}
		}
		here := at.at("fields").at(f.name)
		switch {
		case typ != nil:
			ok = c.read(f.typ, typ, here) && ok
		case f.other.get("default") == nil:
			ok = c.report("READER_FIELD_MISSING_DEFAULT_VALUE", here, fmt.Sprintf("the reader's field %s has no default, and the writer has no such field", f.name))
		}
	}
	return ok
}
