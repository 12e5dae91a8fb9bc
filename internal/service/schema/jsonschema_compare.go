package schema

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

type jsonComparison struct{ comparison[jsonNode] }

func (s *jsonSchema) compare(newer rules, c *collector) {
	(&jsonComparison{newComparison[jsonNode](c)}).accepts(s.root, newer.(*jsonSchema).root, nil)
}

// lenientTypes are the problem types that the lenient policy ignores.
var lenientTypes = []string{
	"ADDITIONAL_PROPERTIES_NARROWED", "ADDITIONAL_PROPERTIES_REMOVED", "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
	"REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL", "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
	"PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
}

// refuse reports a problem and returns false. If the lenient policy ignores the problem, refuse reports nothing and
// returns true.
func (c *jsonComparison) refuse(kind string, at *path) bool {
	return c.lenient && slices.Contains(lenientTypes, kind) || c.report(kind, at, "")
}

// target returns the node that n refers to, or n itself if it is not a reference.
func (n *jsonNode) target() *jsonNode {
	if n.kind == "ref" {
		return n.parts[0]
	}
	return n
}

func (n *jsonNode) isAny() bool { return n == nil || n.target().kind == "any" }

// optional is like accepts, but allows either schema to be nil. A nil schema accepts any data.
func (c *jsonComparison) optional(o, n *jsonNode, at *path) bool {
	switch {
	case n == nil:
		return true
	case o == nil:
		return n.isAny() || c.refuse("SCHEMA_ADDED", at)
	}
	return c.accepts(o, n, at)
}

// accepts reports whether the new schema accepts all data that the old one accepts.
func (c *jsonComparison) accepts(o, n *jsonNode, at *path) bool {
	o, n = o.target(), n.target()
	if n.kind == "any" || o.kind == "never" {
		return true
	}
	return c.once(o, n, at, func() bool {
		oldCombined, newCombined := strings.HasSuffix(o.kind, "Of"), strings.HasSuffix(n.kind, "Of")
		switch {
		case o.kind == "allOf" && (o.conditional || n.kind == "anyOf" && n.value.get("anyOf") == nil) && // the latter is a list of types
			c.any(o.parts, func(part *jsonNode) bool { return c.accepts(part, n, at) }):
			return true
		case n.conditional && !oldCombined && o.kind != "if":
			return c.refuse("CONDITION_ADDED", at)
		case oldCombined && newCombined:
			return c.combinations(o, n, at)
		case newCombined && n.kind != "allOf" && c.any(n.parts, func(part *jsonNode) bool { return c.accepts(o, part, at) }):
			return true
		case o.kind == "allOf" && c.any(o.parts, func(part *jsonNode) bool { return c.accepts(part, n, at) }):
			return true
		case o.kind == "integer" && n.kind == "number":
			return c.limits("number", o, n, at)
		case o.kind == "number" && n.kind == "integer":
			return c.refuse("TYPE_NARROWED", at)
		case o.kind != n.kind:
			return c.refuse("TYPE_CHANGED", at)
		}
		return c.same(o, n, at)
	})
}

// conditions compares two schemas of the kind "if". Data that both conditions send to the same branch must fit the new
// version of that branch. Data that changes sides must fit the other branch.
func (c *jsonComparison) conditions(o, n *jsonNode, at *path) bool {
	within := func(o, n *jsonNode) bool { return c.try(func() bool { return c.accepts(o, n, at) }) }
	ok := c.accepts(o.parts[1], n.parts[1], at.at("then"))
	ok = c.accepts(o.parts[2], n.parts[2], at.at("else")) && ok
	if !within(n.parts[0], o.parts[0]) && !within(o.parts[2], n.parts[1]) || !within(o.parts[0], n.parts[0]) && !within(o.parts[1], n.parts[2]) {
		return c.refuse("CONDITION_CHANGED", at.at("if"))
	}
	return ok
}

func (c *jsonComparison) any(parts []*jsonNode, ok func(*jsonNode) bool) bool {
	return slices.ContainsFunc(parts, func(part *jsonNode) bool { return c.try(func() bool { return ok(part) }) })
}

// combinations compares two schemas, each of which is an allOf, an anyOf or a oneOf.
func (c *jsonComparison) combinations(o, n *jsonNode, at *path) bool {
	if o.kind != n.kind && n.kind != "anyOf" {
		return c.refuse("COMBINED_TYPE_CHANGED", at)
	}
	ok := true
	switch all := n.kind == "allOf"; {
	case all && len(n.parts) > len(o.parts):
		ok = c.refuse("PRODUCT_TYPE_EXTENDED", at)
	case !all && len(n.parts) < len(o.parts):
		ok = c.refuse("SUM_TYPE_NARROWED", at)
	}
	if c.match(o.parts, n.parts, at) < min(len(o.parts), len(n.parts)) {
		return c.refuse("COMBINED_TYPE_SUBSCHEMAS_CHANGED", at)
	}
	return ok
}

// match returns how many old schemas can each be paired with a distinct new schema that accepts their data. This is the
// size of a maximum bipartite matching, which match finds using augmenting paths.
func (c *jsonComparison) match(o, n []*jsonNode, at *path) int {
	taken := make([]int, len(n)) // for each new schema, the index of the old schema paired with it, plus 1
	var tried []bool
	var assign func(i int) bool
	assign = func(i int) bool {
		for k := range n {
			j := (i + k) % len(n) // try the same position first: most schemas have not moved
			if !tried[j] && c.steps <= maxSteps && c.try(func() bool { return c.accepts(o[i], n[j], at) }) {
				tried[j] = true
				if taken[j] == 0 || assign(taken[j]-1) {
					taken[j] = i + 1
					return true
				}
			}
		}
		return false
	}
	count := 0
	for i := range o {
		if c.steps += len(n) / 16; c.steps > maxSteps {
			break
		}
		tried = make([]bool, len(n))
		if assign(i) {
			count++
		}
	}
	return count
}

// same compares schemas of the same kind.
func (c *jsonComparison) same(o, n *jsonNode, at *path) bool {
	switch n.kind {
	case "not":
		return c.try(func() bool { return c.accepts(n.parts[0], o.parts[0], at) }) || c.refuse("NOT_TYPE_EXTENDED", at)
	case "if":
		return c.conditions(o, n, at)
	case "const":
		return string(o.value.appendTo(nil, true)) == string(n.value.appendTo(nil, true)) || c.refuse("CONST_CHANGED", at)
	case "enum":
		return c.enums(o, n, at)
	}
	ok := c.limits(n.kind, o, n, at)
	switch n.kind {
	case "string":
		before, _ := o.value.str("pattern")
		after, _ := n.value.str("pattern")
		if after != "" && before == "" {
			return c.refuse("PATTERN_ADDED", at)
		} else if after != "" && before != after {
			return c.refuse("PATTERN_CHANGED", at)
		}
	case "object":
		return c.objects(o, n, at) && ok
	case "array":
		return c.arrays(o, n, at) && ok
	}
	return ok
}

func (c *jsonComparison) enums(o, n *jsonNode, at *path) bool {
	c.steps += len(o.value.items) + len(n.value.items)
	known := map[string]bool{}
	for _, v := range n.value.items {
		known[string(v.appendTo(nil, true))] = true
	}
	common := 0
	for _, v := range o.value.items {
		if known[string(v.appendTo(nil, true))] {
			common++
		}
	}
	switch {
	case common == len(o.value.items):
		return true
	case common == len(known):
		return c.refuse("ENUM_ARRAY_NARROWED", at)
	}
	return c.refuse("ENUM_ARRAY_CHANGED", at)
}

// jsonLimit is a keyword that sets a numeric limit. In older drafts of JSON Schema, some of these keywords are
// booleans.
type jsonLimit struct {
	key, name   string
	upper, flag bool
}

var numberLimits = []jsonLimit{{"maximum", "MAXIMUM", true, false}, {"minimum", "MINIMUM", false, false},
	{"exclusiveMaximum", "EXCLUSIVE_MAXIMUM", true, true}, {"exclusiveMinimum", "EXCLUSIVE_MINIMUM", false, true}, {"multipleOf", "MULTIPLE_OF", false, false}}

var jsonLimits = map[string][]jsonLimit{
	"string":  {{"maxLength", "MAX_LENGTH", true, false}, {"minLength", "MIN_LENGTH", false, false}},
	"object":  {{"maxProperties", "MAX_PROPERTIES", true, false}, {"minProperties", "MIN_PROPERTIES", false, false}},
	"array":   {{"maxItems", "MAX_ITEMS", true, false}, {"minItems", "MIN_ITEMS", false, false}},
	"number":  numberLimits,
	"integer": numberLimits,
}

func (c *jsonComparison) limits(kind string, o, n *jsonNode, at *path) bool {
	ok := true
	for _, l := range jsonLimits[kind] {
		before, after := o.value.get(l.key), n.value.get(l.key)
		switch {
		case after == nil || after.kind == no:
		case before == nil || before.kind == no:
			ok = c.refuse(l.name+"_ADDED", at)
		case l.key == "multipleOf":
			if b, a := before.float(), after.float(); math.Mod(b, a) != 0 {
				name := "_CHANGED"
				if math.Mod(a, b) == 0 {
					name = "_EXPANDED"
				}
				ok = c.refuse(l.name+name, at)
			}
		case l.upper && after.float() < before.float():
			ok = c.refuse(l.name+"_DECREASED", at)
		case !l.upper && after.float() > before.float():
			ok = c.refuse(l.name+"_INCREASED", at)
		}
	}
	return ok
}

// rest compares how two schemas treat undeclared properties or items.
func (c *jsonComparison) rest(name string, o, n *jsonNode, at *path) bool {
	switch {
	case n.additional.isAny() || o.additional != nil && o.additional.target().kind == "never":
		return true
	case n.additional.target().kind == "never":
		return c.refuse(name+"_REMOVED", at)
	case o.additional.isAny():
		return c.refuse(name+"_NARROWED", at)
	}
	return c.accepts(o.additional, n.additional, at)
}

func (c *jsonComparison) objects(o, n *jsonNode, at *path) bool {
	c.steps += len(o.properties) + len(n.properties)
	ok := c.rest("ADDITIONAL_PROPERTIES", o, n, at)
	was, is := o.required(), n.required()
	for _, name := range slices.Sorted(maps.Keys(o.properties)) {
		here := at.at("properties").at(name)
		p := n.properties[name]
		if p == nil {
			ok = c.removed("PROPERTY", o.properties[name], n, name, here) && ok
			continue
		}
		ok = c.accepts(o.properties[name], p, here) && ok
		if is[name] && !was[name] && p.value.get("default") == nil {
			ok = c.refuse("REQUIRED_ATTRIBUTE_ADDED", here)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(n.properties)) {
		if o.properties[name] == nil {
			ok = c.propertyAdded(name, o, n, is[name], at.at("properties").at(name)) && ok
		}
	}
	for _, name := range slices.Sorted(maps.Keys(is)) {
		if !was[name] && n.properties[name] == nil {
			ok = c.refuse("REQUIRED_ATTRIBUTE_ADDED", at.at("required").at(name))
		}
	}
	return c.dependencies(o, n, at) && ok
}

func (n *jsonNode) required() map[string]bool {
	all := map[string]bool{}
	if v := n.value.get("required"); v != nil {
		names, _ := v.texts()
		for _, name := range names {
			all[name] = true
		}
	}
	return all
}

// covering returns the schema for a property or an item that n does not declare. If n places no constraints on such a
// property or item, covering returns nil and true. If n does not allow it at all, covering returns nil and false.
func (c *jsonComparison) covering(n *jsonNode, name string) (schema *jsonNode, open bool) {
	for _, p := range n.patterns {
		if p.names == nil {
			continue
		}
		c.steps += p.names.Steps(name) / 8
		if c.steps <= maxSteps && p.names.Match(name) {
			return p.node, false
		}
	}
	if n.additional.isAny() {
		return nil, true
	} else if n.additional.target().kind == "never" {
		return nil, false
	}
	return n.additional, false
}

// removed handles a property or an item that only the old schema declares.
func (c *jsonComparison) removed(what string, was, n *jsonNode, name string, at *path) bool {
	covering, open := c.covering(n, name)
	if open {
		return true
	} else if covering == nil {
		return c.refuse(what+"_REMOVED_FROM_CLOSED_CONTENT_MODEL", at)
	}
	ok := c.accepts(was, covering, at)
	if !ok {
		c.refuse(what+"_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", at)
	}
	return ok
}

// added handles a property or an item that only the new schema declares. covering is the old subschema that applied to
// it, or nil if the old schema did not allow it.
func (c *jsonComparison) added(what string, is, covering *jsonNode, at *path) bool {
	ok := covering == nil || c.accepts(covering, is, at)
	if !ok {
		c.refuse(what+"_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", at)
	}
	return ok
}

func (c *jsonComparison) propertyAdded(name string, o, n *jsonNode, required bool, at *path) bool {
	p := n.properties[name]
	fallback := p.value.get("default") != nil
	covering, open := c.covering(o, name)
	switch {
	case open && required && fallback:
		return c.refuse("REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL", at)
	case open && required:
		return c.refuse("REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", at)
	case open:
		return p.isAny() || c.refuse("OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", at)
	}
	ok := c.added("PROPERTY", p, covering, at)
	if required && !fallback {
		return c.refuse("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", at)
	}
	return ok
}

func (c *jsonComparison) dependencies(o, n *jsonNode, at *path) bool {
	ok := true
	for _, name := range slices.Sorted(maps.Keys(n.dependencies)) {
		here := at.at("dependencies").at(name)
		if before := o.dependencies[name]; before == nil {
			ok = c.refuse("DEPENDENCY_SCHEMA_ADDED", here)
		} else {
			ok = c.accepts(before, n.dependencies[name], here) && ok
		}
	}
	for _, key := range []string{"dependencies", "dependentRequired"} {
		all := n.value.get(key)
		if all == nil {
			continue
		}
		for i, name := range all.keys {
			if names, isArray := all.items[i].texts(); isArray {
				ok = c.dependency(o.value.get(key), names, name, at.at(key).at(name)) && ok
			}
		}
	}
	return ok
}

func (c *jsonComparison) dependency(all *value, names []string, name string, at *path) bool {
	var before *value
	if all != nil {
		before = all.get(name)
	}
	if before == nil {
		return c.refuse("DEPENDENCY_ARRAY_ADDED", at)
	}
	c.steps += len(names) + len(before.items)
	known := map[string]bool{}
	for _, v := range before.items {
		known[v.text] = true
	}
	added := 0
	for _, n := range names {
		if !known[n] {
			added++
		}
	}
	switch {
	case added == 0:
		return true
	case len(names)-added == len(known):
		return c.refuse("DEPENDENCY_ARRAY_EXTENDED", at)
	}
	return c.refuse("DEPENDENCY_ARRAY_CHANGED", at)
}

func (c *jsonComparison) arrays(o, n *jsonNode, at *path) bool {
	ok := c.optional(o.items, n.items, at.at("items"))
	ok = c.optional(o.contains, n.contains, at.at("contains")) && ok
	if was, is := o.value.get("uniqueItems"), n.value.get("uniqueItems"); is != nil && is.kind == yes && (was == nil || was.kind != yes) {
		ok = c.refuse("UNIQUE_ITEMS_ADDED", at)
	}
	ok = c.rest("ADDITIONAL_ITEMS", o, n, at) && ok
	for i := range max(len(o.tuple), len(n.tuple)) {
		here := at.at("items").at(fmt.Sprint(i))
		switch {
		case i >= len(n.tuple):
			ok = c.removed("ITEM", o.tuple[i], n, "", here) && ok
		case i < len(o.tuple):
			ok = c.accepts(o.tuple[i], n.tuple[i], here) && ok
		case o.additional.isAny():
			ok = (n.tuple[i].isAny() || c.refuse("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", here)) && ok
		default:
			covering, _ := c.covering(o, "")
			ok = c.added("ITEM", n.tuple[i], covering, here) && ok
		}
	}
	return ok
}
