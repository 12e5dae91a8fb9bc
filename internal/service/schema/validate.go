package schema

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/base/pattern"
)

func (s *jsonSchema) encode(text []byte, _ Form) ([]byte, error) {
	data, err := parseData(text)
	if err != nil {
		return nil, err
	}
	c := &validation{steps: -10 * len(text)} // allow more steps for longer data
	if err := c.check(place{s, s.document}, data, nil); err != nil {
		return nil, err
	}
	return data.appendTo(nil, false), nil
}

// place is a subschema, together with the schema document that contains it.
type place struct {
	in     *jsonSchema
	schema *value
}

// validation checks data against a JSON Schema. A schema can require the same data to be checked many times, so
// validation counts its steps. A step takes at most about a microsecond.
type validation struct {
	steps, depth int
	matching     int // steps spent matching regular expressions
}

var errValidation = fmt.Errorf("%w: checking the data takes too long", ErrTooLarge)

// check returns an error that names the first field that does not match a schema.
func (c *validation) check(p place, data *value, at *path) error {
	c.steps += 1 + len(data.items) + len(data.text)/1024
	c.depth++
	defer func() { c.depth-- }()
	if c.steps > maxSteps || c.depth > maxRecursion {
		return errValidation
	}
	s := p.schema
	if s.kind == no {
		return failure(at, " is not allowed")
	}
	if ref := s.get("$ref"); ref != nil {
		c.steps += len(ref.text) / 64
		target, ok, err := p.follow(ref.text)
		if err == nil && ok {
			err = c.check(target, data, at)
		}
		if err != nil || !p.in.newer {
			return err
		}
	}
	if err := c.checkType(s, data, at); err != nil {
		return err
	}
	if err := c.checkCombinations(p, data, at); err != nil {
		return err
	}
	switch data.kind {
	case number:
		return checkNumber(s, data, at)
	case text:
		return c.checkString(p, data, at)
	case array:
		return c.checkArray(p, data, at)
	case object:
		return c.checkObject(p, data, at)
	}
	return nil
}

// follow returns the subschema that a $ref points to. It reports false if the target accepts any data.
func (p place) follow(ref string) (place, bool, error) {
	in, schema, err := p.in.place(ref)
	return place{in, schema}, in != nil, err
}

// checkType checks the type, const and enum keywords.
func (c *validation) checkType(s, data *value, at *path) error {
	if types := s.get("type"); types != nil {
		names, ok := types.texts()
		if !ok {
			names = []string{types.text}
		}
		c.steps += len(names) / 16
		if !slices.ContainsFunc(names, data.hasType) {
			return mismatch(at, strings.Join(names[:min(len(names), 10)], " or "), data)
		}
	}
	if constant := s.get("const"); constant != nil && !c.equal(constant, data) {
		return mismatch(at, preview{constant}, data)
	}
	if enum := s.get("enum"); enum != nil && !slices.ContainsFunc(enum.items, func(one *value) bool { return c.equal(one, data) }) {
		return failure(at, ": expected one of %v, got %v", preview{enum}, preview{data})
	}
	return nil
}

func (v *value) hasType(name string) bool {
	if name == "integer" {
		return v.kind == number && v.float() == math.Trunc(v.float())
	}
	return name == map[kind]string{null: "null", yes: "boolean", no: "boolean", number: "number", text: "string", array: "array", object: "object"}[v.kind]
}

// equal reports whether two values are the same. It ignores member order and how numbers are written.
func (c *validation) equal(v, other *value) bool {
	c.steps += 1 + (len(v.text)+len(other.text))/1024
	if v.kind != other.kind || len(v.items) != len(other.items) {
		return false
	}
	switch v.kind {
	case number:
		return v.text == other.text || v.float() == other.float()
	case text:
		return v.text == other.text
	}
	for i, item := range v.items {
		same := other.items[i]
		if v.kind == object {
			same = other.get(v.keys[i])
		}
		if same == nil || !c.equal(item, same) {
			return false
		}
	}
	return true
}

// valid reports whether data matches a schema. It returns an error if the check takes too long.
func (c *validation) valid(p place, data *value) (bool, error) {
	err := c.check(p, data, nil)
	if errors.Is(err, errValidation) {
		return false, err
	}
	return err == nil, nil
}

// noMatch is the error format for data that matches none of the alternatives in an anyOf or oneOf.
const noMatch = " matches no schema in %s; last error: %v"

// checkCombinations checks the keywords that apply subschemas to the same data: allOf, anyOf, oneOf, not and if.
func (c *validation) checkCombinations(p place, data *value, at *path) error {
	s := p.schema
	if all := s.get("allOf"); all != nil {
		for _, one := range all.items {
			if err := c.check(place{p.in, one}, data, at); err != nil {
				return err
			}
		}
	}
	for _, key := range []string{"anyOf", "oneOf"} {
		options := s.get(key)
		if options == nil {
			continue
		}
		matches, last := 0, error(nil)
		for _, one := range options.items {
			err := c.check(place{p.in, one}, data, at)
			if errors.Is(err, errValidation) {
				return err
			}
			if err != nil {
				last = err
			} else if matches++; key == "anyOf" {
				break
			}
		}
		if matches == 0 {
			if nested, ok := last.(*fieldError); ok && nested.format == noMatch { // report the root cause
				last = nested.args[1].(error)
			}
			return failure(at, noMatch, key, last)
		} else if matches > 1 {
			return failure(at, " matches %d schemas in oneOf", matches)
		}
	}
	if not := s.get("not"); not != nil {
		if ok, err := c.valid(place{p.in, not}, data); err != nil {
			return err
		} else if ok {
			return failure(at, ` must not match the "not" schema`)
		}
	}
	if condition := s.get("if"); condition != nil {
		ok, err := c.valid(place{p.in, condition}, data)
		if err != nil {
			return err
		}
		if branch := s.get(map[bool]string{true: "then", false: "else"}[ok]); branch != nil {
			return c.check(place{p.in, branch}, data, at)
		}
	}
	return nil
}

// checkNumber checks the numeric constraints.
func checkNumber(s, data *value, at *path) error {
	n := data.float()
	for _, l := range []struct {
		key, flag string
		broken    func(limit float64, exclusive bool) bool
	}{
		{"minimum", "exclusiveMinimum", func(l float64, exclusive bool) bool { return n < l || exclusive && n == l }},
		{"maximum", "exclusiveMaximum", func(l float64, exclusive bool) bool { return n > l || exclusive && n == l }},
		{"exclusiveMinimum", "", func(l float64, _ bool) bool { return n <= l }},
		{"exclusiveMaximum", "", func(l float64, _ bool) bool { return n >= l }},
		{"multipleOf", "", func(l float64, _ bool) bool { return math.Abs(n/l-math.Round(n/l)) > 1e-9*max(1, math.Abs(n/l)) }},
	} {
		flag := s.get(l.flag) // in draft 4, exclusiveMinimum and exclusiveMaximum are flags
		if limit := s.get(l.key); limit != nil && limit.kind == number && l.broken(limit.float(), flag != nil && flag.kind == yes) {
			return failure(at, " is %s, but %s is %s", data.text, l.key, limit.text)
		}
	}
	return nil
}

// checkSize checks a length or count against the keywords named by lowest and highest. The what argument describes the
// quantity in the error message.
func checkSize(s *value, what string, size int, lowest, highest string, at *path) error {
	for _, key := range []string{lowest, highest} {
		limit := s.get(key)
		if limit != nil && limit.kind == number && (key == lowest && float64(size) < limit.float() || key == highest && float64(size) > limit.float()) {
			return failure(at, ": the %s is %d, but %s is %s", what, size, key, limit.text)
		}
	}
	return nil
}

func (c *validation) checkString(p place, data *value, at *path) error {
	if err := checkSize(p.schema, "length", utf8.RuneCountInString(data.text), "minLength", "maxLength", at); err != nil {
		return err
	}
	if expression := p.schema.get("pattern"); expression != nil {
		if matches, err := c.matches(p.in, expression.text, data.text); err != nil {
			return err
		} else if !matches {
			return failure(at, " does not match the pattern %s", expression.text)
		}
	}
	return nil
}

// matches reports whether a regular expression from the schema matches anywhere in the given string. Expressions that
// use JavaScript-only syntax match every string.
func (c *validation) matches(s *jsonSchema, expression, in string) (bool, error) {
	if c.steps++; c.steps > maxSteps {
		return false, errValidation
	}
	p, err := s.compile(expression)
	if p == nil || err != nil {
		return true, err
	}
	if c.matching += p.Steps(in); c.matching > 10*pattern.MaxSteps {
		return false, errValidation
	}
	return p.Match(in), nil
}

// compile returns the compiled regular expression, or nil if it is too large or uses JavaScript-only syntax.
func (s *jsonSchema) compile(expression string) (*pattern.Pattern, error) {
	s.compiling.Lock()
	defer s.compiling.Unlock()
	p, known := s.compiled[expression]
	if known {
		return p, nil
	}
	p, err := compileSearch(expression)
	if err != nil {
		p = nil
	} else if s.compiledSteps += p.CompileSteps(); s.compiledSteps > pattern.MaxSteps {
		return nil, fmt.Errorf("%w: it has too many regular expressions", ErrTooLarge)
	}
	if s.compiled == nil {
		s.compiled = map[string]*pattern.Pattern{}
	}
	s.compiled[expression] = p
	return p, nil
}

// compileSearch compiles an unanchored regular expression, which can match any substring.
func compileSearch(expression string) (*pattern.Pattern, error) {
	return pattern.Compile(`(?s:.*)(?:` + expression + `)(?s:.*)`)
}

func (c *validation) checkArray(p place, data *value, at *path) error {
	s := p.schema
	if err := checkSize(s, "length", len(data.items), "minItems", "maxItems", at); err != nil {
		return err
	}
	if unique := s.get("uniqueItems"); unique != nil && unique.kind == yes {
		seen := map[string]bool{}
		for i, item := range data.items {
			text := string(item.appendTo(nil, true))
			if item.kind == number && strings.ContainsAny(text, ".eE") { // 1.0 is the same number as 1
				text = strconv.FormatFloat(item.float(), 'f', -1, 64)
			}
			c.steps += len(text) / 16
			if seen[text] {
				return failure(at.at(strconv.Itoa(i)), " occurs twice")
			}
			seen[text] = true
		}
	}
	for i, item := range data.items {
		if own := itemSchema(s, i); own != nil {
			if err := c.check(place{p.in, own}, item, at.at(strconv.Itoa(i))); err != nil {
				return err
			}
		}
	}
	if contains := s.get("contains"); contains != nil {
		count := 0
		for _, item := range data.items {
			ok, err := c.valid(place{p.in, contains}, item)
			if err != nil {
				return err
			} else if ok {
				count++
			}
		}
		if s.get("minContains") == nil && count == 0 {
			return failure(at, ` has no item that matches the "contains" schema`)
		}
		if err := checkSize(s, `number of items matching "contains"`, count, "minContains", "maxContains", at); err != nil {
			return err
		}
	}
	return c.checkRest(p, "unevaluatedItems", data, at)
}

// itemSchema returns the schema for an item of an array, or nil.
func itemSchema(s *value, i int) *value {
	tuple, rest := s.get("prefixItems"), s.get("items")
	if rest != nil && rest.kind == array { // before draft 2020-12
		tuple, rest = rest, s.get("additionalItems")
	}
	if tuple != nil && i < len(tuple.items) {
		return tuple.items[i]
	}
	return rest
}

func (c *validation) checkObject(p place, data *value, at *path) error {
	s := p.schema
	if err := checkSize(s, "number of properties", len(data.items), "minProperties", "maxProperties", at); err != nil {
		return err
	}
	if err := c.checkRequired(s.get("required"), data, at); err != nil {
		return err
	}
	for i, name := range data.keys {
		own, err := c.propertySchemas(p, name)
		if err != nil {
			return err
		}
		for _, one := range own {
			if err := c.check(place{p.in, one}, data.items[i], at.at(name)); err != nil {
				return err
			}
		}
		if names := s.get("propertyNames"); names != nil {
			if err := c.check(place{p.in, names}, &value{kind: text, text: name}, at.at(name)); err != nil {
				return err
			}
		}
		for _, key := range []string{"dependencies", "dependentRequired", "dependentSchemas"} {
			needed := s.get(key)
			if needed == nil || needed.get(name) == nil {
				continue
			}
			if needed = needed.get(name); needed.kind == array {
				err = c.checkRequired(needed, data, at)
			} else {
				err = c.check(place{p.in, needed}, data, at)
			}
			if err != nil {
				return err
			}
		}
	}
	return c.checkRest(p, "unevaluatedProperties", data, at)
}

func (c *validation) checkRequired(names, data *value, at *path) error {
	if names == nil {
		return nil
	}
	c.steps += len(names.items) / 4
	for _, name := range names.items {
		if data.get(name.text) == nil {
			return failure(at.at(name.text), " is missing")
		}
	}
	return nil
}

// propertySchemas returns the schemas for a member of an object.
func (c *validation) propertySchemas(p place, name string) (all []*value, err error) {
	if properties := p.schema.get("properties"); properties != nil && properties.get(name) != nil {
		all = append(all, properties.get(name))
	}
	if patterns := p.schema.get("patternProperties"); patterns != nil {
		for i, expression := range patterns.keys {
			matches, err := c.matches(p.in, expression, name)
			if err != nil {
				return nil, err
			} else if matches {
				all = append(all, patterns.items[i])
			}
		}
	}
	if additional := p.schema.get("additionalProperties"); additional != nil && len(all) == 0 {
		all = append(all, additional)
	}
	return all, nil
}

// checkRest checks the items or members that no other keyword has evaluated. The key argument is unevaluatedItems or
// unevaluatedProperties.
func (c *validation) checkRest(p place, key string, data *value, at *path) error {
	rest := p.schema.get(key)
	if rest == nil {
		return nil
	}
	seen := make([]bool, len(data.items))
	if err := c.mark(p, data, seen); err != nil {
		return err
	}
	for i, item := range data.items {
		if seen[i] {
			continue
		}
		name := strconv.Itoa(i)
		if data.kind == object {
			name = data.keys[i]
		}
		if err := c.check(place{p.in, rest}, item, at.at(name)); err != nil {
			return err
		}
	}
	return nil
}

// mark sets seen[i] for each item or member that the schema p evaluates, either directly or through a subschema that
// applies to the same data.
func (c *validation) mark(p place, data *value, seen []bool) error {
	c.steps += len(data.items)
	for i := range data.items {
		if data.kind == array {
			seen[i] = seen[i] || itemSchema(p.schema, i) != nil
			continue
		}
		own, err := c.propertySchemas(p, data.keys[i])
		if err != nil {
			return err
		}
		seen[i] = seen[i] || len(own) > 0
	}
	var others []place
	if ref := p.schema.get("$ref"); ref != nil {
		if target, ok, err := p.follow(ref.text); err == nil && ok {
			others = append(others, target)
		}
	}
	for _, key := range []string{"allOf", "anyOf", "oneOf"} {
		if all := p.schema.get(key); all != nil {
			for _, one := range all.items {
				others = append(others, place{p.in, one})
			}
		}
	}
	if condition := p.schema.get("if"); condition != nil {
		ok, err := c.valid(place{p.in, condition}, data)
		if err != nil {
			return err
		}
		others = append(others, place{p.in, condition})
		if branch := p.schema.get(map[bool]string{true: "then", false: "else"}[ok]); branch != nil {
			others = append(others, place{p.in, branch})
		}
	}
	if dependent := p.schema.get("dependentSchemas"); dependent != nil && data.kind == object {
		for i, name := range dependent.keys {
			if data.get(name) != nil {
				others = append(others, place{p.in, dependent.items[i]})
			}
		}
	}
	if contains := p.schema.get("contains"); contains != nil && data.kind == array {
		for i, item := range data.items {
			ok, err := c.valid(place{p.in, contains}, item)
			if err != nil {
				return err
			}
			seen[i] = seen[i] || ok
		}
	}
	for _, other := range others {
		ok, err := c.valid(other, data)
		if err == nil && ok {
			err = c.mark(other, data, seen)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
