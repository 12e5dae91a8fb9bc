package apply

// The YAML library could fill the structs itself. But it reads 010 as 8 and 1.9 as 1, takes a missing value for an empty
// one, forgets the lines, and quotes values, which may be secrets, in its errors. So it only parses, and this file walks
// its nodes. A field is required unless its tag has omitempty.

import (
	"cmp"
	"reflect"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// decoder fills a Spec from the nodes of one file.
type decoder struct {
	*problems
	file   string
	getenv func(name string) string
}

func (d decoder) at(n *yaml.Node) position { return position{file: d.file, line: n.Line} }

func target(n *yaml.Node) *yaml.Node { return cmp.Or(n.Alias, n) }

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

// decode fills a value. It appends to a list, so that several files add up.
func (d decoder) decode(name string, n *yaml.Node, into reflect.Value) {
	n = target(n)
	switch {
	case into.Type() == reflect.TypeFor[value]():
		into.Set(reflect.ValueOf(d.value(name, n)))
	case into.Kind() == reflect.Struct:
		d.fields(name, n, into)
	case into.Kind() == reflect.Slice:
		d.items(name, n, into)
	case into.Kind() == reflect.Map:
		all := settings{}
		for _, p := range d.pairs(name, n) {
			all[p.key.Value] = d.value(p.key.Value, target(p.value))
		}
		into.Set(reflect.ValueOf(all))
	case d.isScalar(name, n):
		d.scalar(name, n, into)
	}
}

func (d decoder) isScalar(name string, n *yaml.Node) bool {
	switch {
	case n.Kind != yaml.ScalarNode:
		d.fail(d.at(n), "%s must be a single value; put quotes around a text that starts with { or [", name)
	case isNull(n):
		d.fail(d.at(n), "%s has no value: give it one, put it in quotes, or remove it", name)
	case n.Style&yaml.TaggedStyle != 0 && n.Tag != "!!str":
		d.fail(d.at(n), "%s has a YAML tag, which is not supported; put quotes around a text that starts with !", name)
	default:
		return true
	}
	return false
}

func (d decoder) scalar(name string, n *yaml.Node, into reflect.Value) {
	switch into.Kind() {
	case reflect.String:
		if n.Value == "" {
			d.fail(d.at(n), "%s is empty", name)
		}
		into.SetString(n.Value)
	case reflect.Bool:
		into.SetBool(strings.EqualFold(n.Value, "true"))
		if !into.Bool() && !strings.EqualFold(n.Value, "false") {
			d.fail(d.at(n), "invalid %s %.40q: use true or false", name, n.Value)
		}
	default:
		bits := into.Type().Bits()
		number, err := strconv.ParseInt(n.Value, 10, bits)
		if err != nil || number < 1 || !unambiguous.MatchString(n.Value) {
			d.fail(d.at(n), "invalid %s %.40q: use a number from 1 to %d, in digits and without leading zeros",
				name, n.Value, 1<<(bits-1)-1)
		}
		into.SetInt(number)
	}
}

func (d decoder) value(name string, n *yaml.Node) value {
	v := value{position: d.at(n)}
	switch {
	case n.Kind == yaml.SequenceNode && name != "schema":
		var items []string
		d.items(name, n, reflect.ValueOf(&items).Elem())
		v.text = strings.Join(items, ",")
	case n.Kind == yaml.MappingNode:
		fields := map[string]*string{"env": &v.env, "file": &v.path}
		if len(n.Content) != 2 || fields[n.Content[0].Value] == nil {
			d.fail(v.position, "%s must be a text, {env: VARIABLE} or {file: PATH}; put quotes around JSON", name)
			break
		}
		d.decode(name, n.Content[1], reflect.ValueOf(fields[n.Content[0].Value]).Elem())
		if v.env != "" {
			v.envText = d.getenv(v.env)
		}
	case d.isScalar(name, n):
		v.text = n.Value
	}
	return v
}

func (d decoder) items(name string, n *yaml.Node, into reflect.Value) {
	if n.Kind != yaml.SequenceNode {
		d.fail(d.at(n), "%s must be a list: start each item with a dash, or write [] for none", name)
		return
	}
	if into.IsNil() {
		into.Set(reflect.MakeSlice(into.Type(), 0, 0))
	}
	for _, item := range n.Content {
		one := reflect.New(into.Type().Elem()).Elem()
		d.decode("an item of "+name, item, one)
		if d.count == 0 {
			into.Set(reflect.Append(into, one))
		}
	}
}

func (d decoder) fields(name string, n *yaml.Node, into reflect.Value) {
	fields, required := fieldsOf(into)
	at, before := d.at(n), d.count
	at.fields = map[string]int{}
	for _, p := range d.pairs(name, n) {
		key := p.key.Value
		at.fields[key] = p.key.Line
		if field, known := fields[key]; known {
			d.decode(key, p.value, field)
		} else if !strings.HasPrefix(key, "x-") { // such fields hold anchors, or notes for other tools
			d.fail(d.at(p.key), "unknown field %.40q: %s", key, suggest(key, sortedKeys(fields)))
		}
	}
	for _, key := range required {
		if at.fields[key] == 0 && d.count == before {
			d.fail(at, "%s needs the field %s", name, key)
		}
	}
	into.Addr().Interface().(interface{ locate(position) }).locate(at)
}

func fieldsOf(v reflect.Value) (fields map[string]reflect.Value, required []string) {
	fields = map[string]reflect.Value{}
	for i := range v.NumField() {
		name, options, _ := strings.Cut(v.Type().Field(i).Tag.Get("yaml"), ",")
		if name == "-" {
			continue
		}
		fields[name] = v.Field(i)
		if !strings.Contains(options, "omitempty") {
			required = append(required, name)
		}
	}
	return fields, required
}

func suggest(word string, choices []string) string {
	if near := config.Nearest(word[:min(len(word), 100)], choices); near != "" {
		return "did you mean " + strconv.Quote(near) + "?"
	}
	return "use one of " + strings.Join(choices, ", ")
}

type pair struct{ key, value *yaml.Node }

// pairs returns the entries of a mapping, with those that "<<" merges into it.
func (d decoder) pairs(name string, n *yaml.Node) (all []pair) {
	if n.Kind != yaml.MappingNode {
		d.fail(d.at(n), "%s must have the form KEY: VALUE, or be {} for none", name)
		return nil
	}
	var merged []pair
	lines := map[string]int{}
	for i := 0; i < len(n.Content); i += 2 {
		key, content := target(n.Content[i]), target(n.Content[i+1])
		switch {
		case !d.isScalar("a key", key):
		case isNull(content) && strings.ContainsAny(key.Value, ":="): // the key includes what was meant as its value
			d.fail(d.at(key), "put a colon and a space between the key and its value")
		case lines[key.Value] > 0:
			d.fail(d.at(key), "%q is also on line %d: remove one of them", key.Value, lines[key.Value])
		case key.Tag == "!!merge":
			merged = d.merged(content)
		default:
			all = append(all, pair{key, content})
		}
		lines[key.Value] = key.Line
	}
	for _, p := range merged {
		if lines[p.key.Value] == 0 {
			lines[p.key.Value] = p.key.Line
			all = append(all, p)
		}
	}
	return all
}

func (d decoder) merged(n *yaml.Node) (all []pair) {
	if n.Kind != yaml.SequenceNode {
		return d.pairs("<<", n)
	}
	for _, item := range n.Content {
		all = append(all, d.pairs("<<", target(item))...)
	}
	return all
}
