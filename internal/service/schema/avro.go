package schema

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// avroType is a type in an Avro schema. Types can be recursive.
type avroType struct {
	kind     string // "record", "error", "enum", "fixed", "array", "map", "union", or the name of a primitive type
	name     avroName
	aliases  []avroName
	doc      *value
	fields   []avroField // of a record
	types    []*avroType // the branches of a union, or the elements of an array or map
	symbols  []string    // of an enum
	fallback *value      // the default of an enum
	size     int         // of a fixed type
	logical  Logical
	other    *value // an object with all properties, including those that Avro does not define
}

type avroField struct {
	name    string
	aliases []string
	typ     *avroType
	other   *value
}

// avroName is the name of a record, enum or fixed type.
type avroName struct{ space, short string }

func (n avroName) String() string { return n.within("") }

// within returns the short name if n belongs to the given namespace, and the full name otherwise.
func (n avroName) within(space string) string {
	if n.space == space || n.space == "" {
		return n.short
	}
	return n.space + "." + n.short
}

func newAvroName(name, space string) avroName {
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		space, name = name[:i], name[i+1:]
	}
	return avroName{space, name}
}

// check returns an error if a new type must not have the name n.
func (n avroName) check() error {
	if !validAvroName(n.short) {
		return fmt.Errorf("invalid name %q: use letters, digits and '_'", n.short)
	}
	if n.space != "" && !slicesAll(strings.Split(n.space, "."), validAvroName) {
		return fmt.Errorf("invalid namespace %q: use letters, digits, '_' and '.'", n.space)
	}
	return nil
}

func slicesAll(all []string, ok func(string) bool) bool {
	return !slices.ContainsFunc(all, func(s string) bool { return !ok(s) })
}

func validAvroName(name string) bool {
	for i, r := range name {
		if r != '_' && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z') && (i == 0 || r < '0' || r > '9') {
			return false
		}
	}
	return name != ""
}

var avroPrimitives = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}

// avroSchema implements the rules interface.
type avroSchema struct {
	root     *avroType
	defaults defaults
	own      map[avroName]bool      // the names that the schema defines itself
	names    map[avroName]*avroType // includes the names from its imports
	flaws

	// A schema may use a type before it defines it. Until then, the type is in names, but has no kind.
	early     []*avroType // the types that were used in this way
	unchecked []*avroType // the records whose defaults may depend on such types
}

func parseAvro(source Source) (string, rules, error) {
	v, err := jsonParser{java: true}.parse(source.Text)
	if err != nil {
		return "", nil, err
	}
	s := &avroSchema{own: map[avroName]bool{}, names: map[avroName]*avroType{}}
	for _, i := range source.Imports {
		maps.Copy(s.names, i.rules.(*avroSchema).names)
	}
	if s.root, err = s.parse(v, ""); err != nil {
		return "", nil, err
	}
	for _, t := range s.early {
		if t.kind == "" {
			return "", nil, fmt.Errorf("unknown type %q: define it, or add the schema that defines it to the references", t.name)
		}
	}
	for _, t := range s.unchecked {
		s.checkDefaults(t)
	}
	canonical := s.print(false)
	if len(s.early) > 0 { // the canonical text defines each type where it is first used, so it can have more levels
		if _, err := (jsonParser{}).parse(canonical); err != nil {
			return "", nil, err
		}
	}
	return canonical, s, nil
}

// parse parses a type. Unqualified names belong to the given namespace.
func (s *avroSchema) parse(v *value, space string) (*avroType, error) {
	switch v.kind {
	case text:
		return s.find(v.text, space), nil
	case array:
		return s.parseUnion(v, space)
	case object:
	default:
		return nil, fmt.Errorf("invalid type %s", v.appendTo(nil, false))
	}
	inner := v.get("type")
	if inner == nil {
		return nil, fmt.Errorf("missing \"type\" in %.100s", v.appendTo(nil, false))
	}
	t := &avroType{kind: inner.text, doc: v.get("doc"), other: v}
	switch {
	case inner.kind != text:
		return s.parse(inner, space)
	case slices.Contains(avroPrimitives, t.kind):
		t.logical = logicalOf(t)
		return t, nil
	case t.kind == "array" || t.kind == "map":
		key := map[string]string{"array": "items", "map": "values"}[t.kind]
		elements := v.get(key)
		if elements == nil {
			return nil, fmt.Errorf("missing %q in type %q", key, t.kind)
		}
		of, err := s.parse(elements, space)
		t.types = []*avroType{of}
		return t, err
	case t.kind == "record" || t.kind == "error" || t.kind == "enum" || t.kind == "fixed":
		return s.parseNamed(t, v, space)
	}
	return s.find(t.kind, space), nil
}

// find returns the type with this name, even if the schema has not defined it yet.
func (s *avroSchema) find(name, space string) *avroType {
	if slices.Contains(avroPrimitives, name) {
		return &avroType{kind: name}
	}
	full := newAvroName(name, space)
	t := cmp.Or(s.names[full], s.names[avroName{"", name}])
	if t == nil {
		t = &avroType{name: full}
		s.names[full], s.early = t, append(s.early, t)
	}
	return t
}

func (s *avroSchema) parseUnion(v *value, space string) (*avroType, error) {
	t, seen := &avroType{kind: "union"}, map[string]bool{}
	for _, item := range v.items {
		branch, err := s.parse(item, space)
		if err != nil {
			return nil, err
		}
		name := branch.tag()
		if branch.kind == "union" {
			return nil, fmt.Errorf("a union contains a union")
		}
		if seen[name] {
			return nil, fmt.Errorf("a union contains %s twice", name)
		}
		seen[name] = true
		t.types = append(t.types, branch)
	}
	return t, nil
}

func (s *avroSchema) parseNamed(t *avroType, v *value, space string) (*avroType, error) {
	name, _ := v.str("name")
	if own, ok := v.str("namespace"); ok {
		space = own
	}
	if t.name = newAvroName(name, space); t.name.short == "" {
		return nil, fmt.Errorf("missing \"name\" in type %q", t.kind)
	} else if slices.Contains(avroPrimitives, t.name.String()) {
		return nil, fmt.Errorf("invalid name %q: it is the name of a primitive type", name)
	}
	s.note(t.name.check())
	aliases, err := avroAliases(v)
	for _, a := range aliases {
		t.aliases = append(t.aliases, newAvroName(a, t.name.space))
		s.note(t.aliases[len(t.aliases)-1].check())
	}
	switch {
	case err != nil:
	case t.kind == "enum":
		err = s.parseEnum(t, v)
	case t.kind == "fixed":
		err = t.parseFixed(v)
	}
	if err != nil {
		return nil, err
	}
	isRecord := t.Kind() == "record"
	switch before := s.names[t.name]; {
	case s.own[t.name] && !isRecord && before.kind == t.kind && before.size == t.size && before.logical == t.logical &&
		slices.Equal(before.symbols, t.symbols):
		return before, nil
	case s.own[t.name]:
		return nil, fmt.Errorf("type %q is defined twice", t.name)
	case before != nil && before.kind == "":
		*before = *t
		t = before
	}
	if s.own[t.name], s.names[t.name] = true, t; isRecord {
		err = s.parseFields(t, v)
	}
	return t, err
}

func (t *avroType) parseFixed(v *value) error {
	size := v.get("size")
	if size == nil || size.kind != number {
		return fmt.Errorf("missing \"size\" in fixed %q", t.name.short)
	}
	n, err := strconv.ParseInt(size.text, 10, 32)
	if err != nil || n < 0 {
		return fmt.Errorf("invalid size %s in fixed %q", size.text, t.name.short)
	}
	t.size = int(n)
	t.logical = logicalOf(t)
	return nil
}

func avroAliases(v *value) ([]string, error) {
	a := v.get("aliases")
	if a == nil {
		return nil, nil
	}
	names, ok := a.texts()
	if !ok {
		return nil, fmt.Errorf("invalid \"aliases\": use an array of strings")
	}
	return names, nil
}

func (s *avroSchema) parseEnum(t *avroType, v *value) error {
	symbols := v.get("symbols")
	ok := symbols != nil
	if ok {
		t.symbols, ok = symbols.texts()
	}
	if !ok {
		return fmt.Errorf("missing \"symbols\" in enum %q", t.name)
	}
	seen := map[string]bool{}
	for _, symbol := range t.symbols {
		if seen[symbol] {
			return fmt.Errorf("duplicate symbol %q in enum %q", symbol, t.name)
		} else if !validAvroName(symbol) {
			s.note(fmt.Errorf("invalid symbol %q in enum %q: use letters, digits and '_'", symbol, t.name))
		}
		seen[symbol] = true
	}
	if fallback, ok := v.str("default"); seen[fallback] && ok {
		t.fallback = v.get("default")
	} else if ok {
		s.note(fmt.Errorf("the default of enum %q is not one of its symbols", t.name))
	}
	return nil
}

func (s *avroSchema) parseFields(t *avroType, v *value) error {
	fields := v.get("fields")
	if fields == nil || fields.kind != array {
		return fmt.Errorf("missing \"fields\" in record %q", t.name)
	}
	seen := map[string]bool{}
	for _, f := range fields.items {
		name, ok := f.str("name")
		if !ok {
			return fmt.Errorf("missing \"name\" for a field in record %q", t.name)
		} else if !validAvroName(name) {
			s.note(fmt.Errorf("invalid field name %q in record %q", name, t.name))
		}
		if seen[name] {
			return fmt.Errorf("record %q has two fields named %q", t.name, name)
		}
		seen[name] = true
		inner := f.get("type")
		if inner == nil {
			return fmt.Errorf("missing \"type\" for field %q in record %q", name, t.name)
		}
		typ, err := s.parse(inner, t.name.space)
		if err != nil {
			return err
		}
		aliases, err := avroAliases(f)
		if err != nil {
			return err
		}
		if order := f.get("order"); order != nil && !slices.Contains([]string{"ascending", "descending", "ignore"}, strings.ToLower(order.textOr(""))) {
			s.note(fmt.Errorf("invalid order for field %q in record %q: use ascending, descending or ignore", name, t.name))
		}
		if d := f.get("default"); d != nil && d.kind == text && (typ.kind == "float" || typ.kind == "double") {
			*d = quotedFloat(d.text)
		}
		t.fields = append(t.fields, avroField{name, aliases, typ, f})
	}
	if len(s.early) > 0 {
		s.unchecked = append(s.unchecked, t)
	} else {
		s.checkDefaults(t)
	}
	return nil
}
