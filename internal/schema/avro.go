package schema

import (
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
	size     string      // of a fixed type
	other    *value      // an object with all properties, including those that Avro does not define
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

func newAvroName(name, space string) (avroName, error) {
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		space, name = name[:i], name[i+1:]
	}
	if !validAvroName(name) {
		return avroName{}, fmt.Errorf("invalid name %q: use letters, digits and '_'", name)
	}
	if space != "" && !slicesAll(strings.Split(space, "."), validAvroName) {
		return avroName{}, fmt.Errorf("invalid namespace %q", space)
	}
	return avroName{space, name}, nil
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
}

func parseAvro(source Source) (string, rules, error) {
	v, err := parseJSON(source.Text)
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
	return s.print(false), s, nil
}

// parse parses a type. Unqualified names belong to the given namespace.
func (s *avroSchema) parse(v *value, space string) (*avroType, error) {
	switch v.kind {
	case text:
		return s.find(v.text, space)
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
		return t, s.parseNamed(t, v, space)
	}
	return s.find(t.kind, space)
}

// find returns the type with this name.
func (s *avroSchema) find(name, space string) (*avroType, error) {
	if slices.Contains(avroPrimitives, name) {
		return &avroType{kind: name}, nil
	}
	full, err := newAvroName(name, space)
	if err != nil {
		return nil, err
	}
	if t := s.names[full]; t != nil {
		return t, nil
	}
	if t := s.names[avroName{"", name}]; t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("unknown type %q: define it first, or add the schema that defines it to the references", full)
}

func (s *avroSchema) parseUnion(v *value, space string) (*avroType, error) {
	t, seen := &avroType{kind: "union"}, map[string]bool{}
	for _, item := range v.items {
		branch, err := s.parse(item, space)
		if err != nil {
			return nil, err
		}
		name := branch.kind
		if branch.name.short != "" {
			name = branch.name.String()
		}
		if name == "union" {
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

func (s *avroSchema) parseNamed(t *avroType, v *value, space string) error {
	name, ok := v.str("name")
	if !ok {
		return fmt.Errorf("missing \"name\" in type %q", t.kind)
	}
	if own, ok := v.str("namespace"); ok {
		space = own
	}
	var err error
	if t.name, err = newAvroName(name, space); err != nil {
		return err
	}
	if slices.Contains(avroPrimitives, t.name.String()) {
		return fmt.Errorf("invalid name %q: it is the name of a primitive type", name)
	}
	if s.own[t.name] {
		return fmt.Errorf("type %q is defined twice", t.name)
	}
	s.own[t.name], s.names[t.name] = true, t
	aliases, err := avroAliases(v)
	if err != nil {
		return err
	}
	for _, a := range aliases {
		alias, err := newAvroName(a, t.name.space)
		if err != nil {
			return err
		}
		t.aliases = append(t.aliases, alias)
	}
	switch t.kind {
	case "enum":
		return t.parseEnum(v)
	case "fixed":
		size := v.get("size")
		if size == nil || size.kind != number {
			return fmt.Errorf("missing \"size\" in fixed %q", name)
		}
		t.size = size.text
		if n, err := strconv.ParseInt(size.text, 10, 32); err != nil || n < 0 {
			return fmt.Errorf("invalid size %s in fixed %q", size.text, name)
		}
		return nil
	}
	return s.parseFields(t, v)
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

func (t *avroType) parseEnum(v *value) error {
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
		if !validAvroName(symbol) || seen[symbol] {
			return fmt.Errorf("invalid or duplicate symbol %q in enum %q", symbol, t.name)
		}
		seen[symbol] = true
	}
	t.fallback = v.get("default")
	if t.fallback != nil && !seen[t.fallback.textOr("")] {
		return fmt.Errorf("the default of enum %q is not one of its symbols", t.name)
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
		if !ok || !validAvroName(name) {
			return fmt.Errorf("invalid field name %q in record %q", name, t.name)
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
		if order := f.get("order"); order != nil && !slices.Contains([]string{"ascending", "descending", "ignore"}, order.textOr("")) {
			return fmt.Errorf("invalid order for field %q in record %q: use ascending, descending or ignore", name, t.name)
		}
		t.fields = append(t.fields, avroField{name, aliases, typ, f})
	}
	for _, f := range t.fields { // by now, all fields of recursive records are known
		if d := f.other.get("default"); d != nil && !s.defaults.accept(f.typ, d) {
			if s.defaults.exhausted() {
				return fmt.Errorf("%w: its defaults have too many unions", ErrTooLarge)
			}
			return fmt.Errorf("the default %.100s for field %q in record %q does not match the field's type", d.appendTo(nil, false), f.name, t.name)
		}
	}
	return nil
}

// defaults checks and normalizes default values. It counts its steps and gives up after maxSteps. The limit is needed
// because every branch of a union can contain further unions, so even a small schema can offer a huge number of
// combinations of branches to try for one default.
type defaults struct{ steps int }

func (d *defaults) exhausted() bool { return d.steps > maxSteps }

// accept reports whether v is a valid default for type t.
func (d *defaults) accept(t *avroType, v *value) bool {
	if d.steps += 1 + len(t.fields) + len(t.symbols)/16; d.exhausted() {
		return false
	}
	switch t.kind {
	case "null":
		return v.kind == null
	case "boolean":
		return v.kind == yes || v.kind == no
	case "int", "long":
		bits := map[string]int{"int": 32, "long": 64}[t.kind]
		_, err := strconv.ParseInt(v.text, 10, bits)
		return v.kind == number && err == nil
	case "float", "double":
		return v.kind == number
	case "bytes", "string", "fixed":
		return v.kind == text
	case "enum":
		return v.kind == text && slices.Contains(t.symbols, v.text)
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
