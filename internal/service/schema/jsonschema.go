package schema

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/base/pattern"
)

// jsonNode is a JSON Schema or subschema in a form that can be compared: each node has exactly one kind. A schema that
// combines several kinds of constraint becomes an allOf with one node for each kind.
type jsonNode struct {
	kind  string      // "any", "never", "ref", "enum", "const", "not", "if", "allOf", "anyOf", "oneOf", or the name of a type
	value *value      // the whole schema; for "enum" and "const", only the value of the keyword
	parts []*jsonNode // the subschemas of a combination; "not" and "ref" have one; "if" has if, then and else

	conditional  bool // the node is an allOf, and one of its parts is an "if"
	properties   map[string]*jsonNode
	patterns     []jsonPattern
	additional   *jsonNode // for undeclared properties, or items after the tuple; nil allows anything
	tuple        []*jsonNode
	items        *jsonNode // the schema that every item must match
	contains     *jsonNode
	dependencies map[string]*jsonNode // by property; excludes dependencies that are lists of names
}

type jsonPattern struct {
	names *pattern.Pattern // nil if the expression is too large or uses JavaScript-only syntax
	node  *jsonNode
}

// jsonSchema implements the rules interface.
type jsonSchema struct {
	document *value
	root     *jsonNode
	newer    bool // whether the document uses a draft in which $ref can have siblings
	base     *url.URL
	places   map[string]*value // the schemas in the document that a $ref can name, by URI
	nodes    map[*value]*jsonNode
	refs     []*jsonNode // nodes that refer to another node
	external map[string]*jsonSchema

	flaws

	patternSteps int // the estimated cost of compiling the regular expressions

	compiling     sync.Mutex // guards the fields below, which Encode uses
	compiled      map[string]*pattern.Pattern
	compiledSteps int
}

func parseJSONSchema(source Source) (string, rules, error) {
	v, err := jsonParser{}.parse(source.Text)
	flaw := err
	if err != nil { // older registries accepted duplicate keys
		if v, err = (jsonParser{java: true}).parse(source.Text); err != nil {
			return "", nil, flaw
		}
	}
	draft, _ := v.str("$schema")
	s := &jsonSchema{document: v, places: map[string]*value{}, nodes: map[*value]*jsonNode{}, external: map[string]*jsonSchema{}, base: &url.URL{},
		newer: strings.Contains(draft, "2019-09") || strings.Contains(draft, "2020-12")}
	s.note(flaw)
	if id, ok := v.str("$id"); ok {
		if s.base, err = url.Parse(id); err != nil {
			return "", nil, fmt.Errorf("invalid $id: %w", err)
		}
	}
	for _, i := range source.Imports {
		s.external[i.name] = i.rules.(*jsonSchema)
	}
	if s.root, err = s.node(v); err != nil {
		return "", nil, err
	}
	for i := 0; i < len(s.refs); i++ { // no range loop: resolve may parse more of the document and append to s.refs
		if ref := s.refs[i]; ref.parts == nil {
			target, err := s.resolve(ref.value.get("$ref").text)
			if err != nil { // older registries loaded references from the network
				s.note(err)
				target = &jsonNode{kind: "any", value: ref.value}
			}
			ref.parts = []*jsonNode{target}
		}
	}
	s.shorten()
	return string(v.appendTo(nil, false)), s, nil
}

func (s *jsonSchema) normal() string { return string(s.document.appendTo(nil, true)) }

// shorten collapses reference chains, so that every reference points directly to a node that is not a reference. A
// cycle of references is treated as a schema that accepts any data.
func (s *jsonSchema) shorten() {
	final := map[*jsonNode]*jsonNode{}
	for _, n := range s.refs {
		var chain []*jsonNode
		for n.kind == "ref" && final[n] == nil {
			final[n] = &jsonNode{kind: "any", value: n.value}
			chain = append(chain, n)
			n = n.parts[0]
		}
		if n.kind == "ref" {
			n = final[n]
		}
		for _, ref := range chain {
			final[ref] = n
		}
	}
	for ref, n := range final { // any order
		ref.parts = []*jsonNode{n}
	}
}

// resolve returns the schema that a $ref names. It never loads anything from the network.
func (s *jsonSchema) resolve(ref string) (*jsonNode, error) {
	in, place, err := s.place(ref)
	switch {
	case err != nil:
		return nil, err
	case in == nil:
		return &jsonNode{kind: "any", value: place}, nil
	case in == s:
		return s.node(place)
	}
	if n := in.nodes[place]; n != nil {
		return n, nil
	}
	return nil, unknownRef(ref)
}

func unknownRef(ref string) error {
	return fmt.Errorf("unknown $ref %q: define it in the schema, or add a reference with this name", ref)
}

// place returns the part of a document that a $ref points to, and the schema that owns that document. The schema is nil
// if the target accepts any data.
func (s *jsonSchema) place(ref string) (in *jsonSchema, place *value, err error) {
	name, fragment, _ := strings.Cut(ref, "#")
	in, place = s, s.document
	if name != "" {
		u, err := s.base.Parse(name)
		if err != nil {
			return nil, nil, fmt.Errorf("invalid $ref: %w", err)
		}
		full := u.String()
		if in = s.external[name]; in == nil {
			in = s.external[full]
		}
		switch {
		case in != nil:
			place = in.document
		case s.places[full] != nil:
			in, place = s, s.places[full]
		case u.Host == "json-schema.org": // a meta-schema
			return nil, &value{kind: yes}, nil
		default:
			return nil, nil, unknownRef(ref)
		}
	}
	if path, err := url.PathUnescape(fragment); err == nil {
		fragment = path
	}
	if fragment != "" && fragment[0] != '/' {
		place = in.places["#"+fragment]
	} else {
		place = place.follow(fragment)
	}
	if place == nil {
		return nil, nil, unknownRef(ref)
	}
	return in, place, nil
}

// follow returns the part of v that a JSON pointer refers to, or nil.
func (v *value) follow(pointer string) *value {
	for _, step := range strings.Split(pointer, "/")[1:] {
		if i, err := strconv.Atoi(step); v.kind == array && err == nil && i >= 0 && i < len(v.items) {
			v = v.items[i]
		} else {
			v = v.get(strings.ReplaceAll(strings.ReplaceAll(step, "~1", "/"), "~0", "~"))
		}
		if v == nil {
			return nil
		}
	}
	return v
}

// jsonKeywords lists the type-specific keywords for each JSON type.
var jsonKeywords = []struct {
	kind string
	keys []string
}{
	{"object", []string{"properties", "patternProperties", "additionalProperties", "required", "minProperties", "maxProperties", "dependencies", "dependentRequired", "dependentSchemas", "propertyNames"}},
	{"array", []string{"items", "prefixItems", "additionalItems", "minItems", "maxItems", "uniqueItems", "contains"}},
	{"string", []string{"minLength", "maxLength", "pattern"}},
	{"number", []string{"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"}},
}

var jsonTypes = []string{"object", "array", "string", "number", "integer", "boolean", "null"}

// node returns the node for a schema. Nodes are memoized, so schemas can be recursive.
func (s *jsonSchema) node(v *value) (*jsonNode, error) {
	if n := s.nodes[v]; n != nil {
		return n, nil
	}
	n := &jsonNode{kind: "any", value: v}
	s.nodes[v] = n
	switch v.kind {
	case yes:
		return n, nil
	case no:
		n.kind = "never"
		return n, nil
	case object:
	default:
		return nil, fmt.Errorf("invalid schema %.100s: use an object, true or false", v.appendTo(nil, false))
	}
	if err := s.names(v); err != nil {
		return nil, err
	}
	parts, err := s.parts(v)
	if err != nil {
		return nil, err
	}
	switch len(parts) {
	case 0:
	case 1:
		n.kind, n.parts = "ref", parts
		s.refs = append(s.refs, n)
	default:
		n.kind, n.parts = "allOf", parts
		n.conditional = slices.ContainsFunc(parts, func(part *jsonNode) bool { return part.kind == "if" })
	}
	return n, nil
}

// names records the names that a $ref can use for the schema v. It also creates the nodes for the schemas in v's
// definitions.
func (s *jsonSchema) names(v *value) error {
	if id, ok := v.str("$id"); ok {
		if u, err := s.base.Parse(id); err == nil {
			s.places[strings.TrimSuffix(u.String(), "#")] = v
		}
		if strings.HasPrefix(id, "#") {
			s.places[id] = v
		}
	}
	if anchor, ok := v.str("$anchor"); ok {
		s.places["#"+anchor] = v
	}
	for _, key := range []string{"definitions", "$defs"} {
		if _, err := s.schemas(v, key); err != nil {
			return err
		}
	}
	return nil
}

// schemas parses the value of the given keyword in v as an object of schemas, and returns them by name.
func (s *jsonSchema) schemas(v *value, key string) (map[string]*jsonNode, error) {
	all := v.get(key)
	if all == nil {
		return nil, nil
	}
	if all.kind != object {
		return nil, fmt.Errorf("invalid %q: use an object", key)
	}
	nodes := make(map[string]*jsonNode, len(all.keys))
	for i, name := range all.keys {
		n, err := s.node(all.items[i])
		if err != nil {
			return nil, fmt.Errorf("%s/%s: %w", key, name, err)
		}
		nodes[name] = n
	}
	return nodes, nil
}

func (s *jsonSchema) list(v *value, key string) ([]*jsonNode, error) {
	all := v.get(key)
	if all == nil {
		return nil, nil
	}
	if all.kind != array {
		return nil, fmt.Errorf("invalid %q: use an array of schemas", key)
	}
	nodes := make([]*jsonNode, len(all.items))
	for i, item := range all.items {
		var err error
		if nodes[i], err = s.node(item); err != nil {
			return nil, fmt.Errorf("%s/%d: %w", key, i, err)
		}
	}
	return nodes, nil
}

// one parses the value of the given keyword in v as a single schema. It returns nil if the keyword is absent.
func (s *jsonSchema) one(v *value, key string) (*jsonNode, error) {
	m := v.get(key)
	if m == nil {
		return nil, nil
	}
	n, err := s.node(m)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	return n, nil
}

// parts splits a schema into nodes of one kind each.
func (s *jsonSchema) parts(v *value) (parts []*jsonNode, err error) {
	if ref := v.get("$ref"); ref != nil {
		if ref.kind != text {
			return nil, fmt.Errorf("invalid $ref: use a string")
		}
		n := &jsonNode{kind: "ref", value: v}
		s.refs = append(s.refs, n)
		parts = append(parts, n)
		if !s.newer {
			return parts, nil
		}
	}
	for _, kind := range []string{"allOf", "anyOf", "oneOf"} {
		all, err := s.list(v, kind)
		if err != nil {
			return nil, err
		}
		switch {
		case len(all) == 1:
			parts = append(parts, all[0])
		case v.get(kind) != nil && len(all) == 0:
			return nil, fmt.Errorf("invalid %q: the array must not be empty", kind)
		case len(all) > 1:
			parts = append(parts, &jsonNode{kind: kind, value: v, parts: all})
		}
	}
	if not, err := s.one(v, "not"); err != nil {
		return nil, err
	} else if not != nil {
		parts = append(parts, &jsonNode{kind: "not", value: v, parts: []*jsonNode{not}})
	}
	if condition := s.condition(v); condition != nil {
		parts = append(parts, condition)
	}
	if enum := v.get("enum"); enum != nil {
		if enum.kind != array {
			return nil, fmt.Errorf("invalid \"enum\": use an array")
		}
		parts = append(parts, &jsonNode{kind: "enum", value: enum})
	}
	if constant := v.get("const"); constant != nil {
		parts = append(parts, &jsonNode{kind: "const", value: constant})
	}
	typed, err := s.typed(v)
	if err != nil || typed == nil {
		return parts, err
	}
	return append(parts, typed), nil
}

// condition returns the node for the keywords if, then and else, or nil if they do not constrain the data.
func (s *jsonSchema) condition(v *value) *jsonNode {
	if v.get("if") == nil {
		return nil
	}
	n := &jsonNode{kind: "if", value: v}
	for _, key := range []string{"if", "then", "else"} {
		part, err := s.one(v, key)
		if err != nil { // earlier releases did not parse these keywords
			s.note(err)
			return nil
		}
		n.parts = append(n.parts, cmp.Or(part, &jsonNode{kind: "any", value: v}))
	}
	if n.parts[1].kind == "any" && n.parts[2].kind == "any" {
		return nil
	}
	return n
}

// typed returns a node for the types that a schema allows. If the schema names no types, they are inferred from its
// keywords.
func (s *jsonSchema) typed(v *value) (*jsonNode, error) {
	var types []string
	combination := "anyOf"
	switch t := v.get("type"); {
	case t == nil:
		combination = "allOf"
		for _, k := range jsonKeywords {
			if slices.ContainsFunc(k.keys, func(key string) bool { return v.get(key) != nil }) {
				types = append(types, k.kind)
			}
		}
	case t.kind == text:
		types = []string{t.text}
	default:
		var ok bool
		if types, ok = t.texts(); !ok || len(types) == 0 {
			return nil, fmt.Errorf("invalid \"type\": use a string, or an array of strings")
		}
	}
	var nodes []*jsonNode
	for _, kind := range types {
		if !slices.Contains(jsonTypes, kind) {
			return nil, fmt.Errorf("unknown type %q: use one of %s", kind, strings.Join(jsonTypes, ", "))
		}
		n := &jsonNode{kind: kind, value: v}
		if err := s.fill(n); err != nil {
			return nil, err
		}
		nodes = append(nodes, n)
	}
	switch len(nodes) {
	case 0:
		return nil, nil
	case 1:
		return nodes[0], nil
	}
	return &jsonNode{kind: combination, value: v, parts: nodes}, nil
}

// fill parses the subschemas of a node whose kind is a JSON type, and validates its other keywords.
func (s *jsonSchema) fill(n *jsonNode) (err error) {
	v := n.value
	for _, l := range jsonLimits[n.kind] {
		if limit := v.get(l.key); limit != nil && limit.kind != number && (limit.kind != yes && limit.kind != no || !l.flag) {
			return fmt.Errorf("invalid %q: use a number", l.key)
		}
	}
	switch n.kind {
	case "object":
		return s.fillObject(n)
	case "array":
		return s.fillArray(n)
	case "string":
		if p := v.get("pattern"); p != nil && p.kind != text {
			return fmt.Errorf("invalid \"pattern\": use a string")
		}
	}
	return nil
}

func (s *jsonSchema) fillObject(n *jsonNode) (err error) {
	v := n.value
	if n.properties, err = s.schemas(v, "properties"); err != nil {
		return err
	}
	patterns, err := s.schemas(v, "patternProperties")
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(patterns)) {
		names, err := compileSearch(name)
		if err == nil {
			s.patternSteps += names.CompileSteps()
		} else if names = nil; errors.Is(err, pattern.ErrTooLarge) {
			s.patternSteps += pattern.MaxSteps / 10
		}
		if s.patternSteps > pattern.MaxSteps {
			return fmt.Errorf("%w: it has too many regular expressions", ErrTooLarge)
		}
		n.patterns = append(n.patterns, jsonPattern{names, patterns[name]})
	}
	if n.additional, err = s.one(v, "additionalProperties"); err != nil {
		return err
	}
	if _, err = s.one(v, "propertyNames"); err != nil {
		return err
	}
	if required := v.get("required"); required != nil && required.kind != yes && required.kind != no { // draft 3: bool
		if _, ok := required.texts(); !ok {
			return fmt.Errorf("invalid \"required\": use an array of strings")
		}
	}
	n.dependencies = map[string]*jsonNode{}
	for _, key := range []string{"dependencies", "dependentSchemas"} {
		all := v.get(key)
		if all == nil {
			continue
		}
		for i, name := range all.keys {
			if all.items[i].kind != array {
				if n.dependencies[name], err = s.node(all.items[i]); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (s *jsonSchema) fillArray(n *jsonNode) (err error) {
	v := n.value
	if n.contains, err = s.one(v, "contains"); err != nil {
		return err
	}
	tuple, rest := "prefixItems", "items"
	if items := v.get("items"); items != nil && items.kind == array {
		tuple, rest = "items", "additionalItems"
	} else if v.get("prefixItems") == nil {
		n.items, err = s.one(v, "items")
		return err
	}
	if n.tuple, err = s.list(v, tuple); err != nil {
		return err
	}
	n.additional, err = s.one(v, rest)
	return err
}
