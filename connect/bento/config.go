package bento

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/gregorhq/gregor/connect"
)

// configOption is the option that holds a YAML configuration.
const configOption = "bento.config"

// configuration is the part of a Bento configuration that describes a component.
type configuration struct {
	side      side
	name      string         // of the component
	component *component     // its description
	fields    map[string]any // its configuration; nil if it is not an object
	tree      map[string]any // the component's configuration under its name, plus options common to all components
	resources map[string]any // for example caches and rate limits
}

// optionError is an error in an option.
type optionError struct {
	option string
	err    error
}

func (e *optionError) Error() string { return e.option + ": " + e.err.Error() }
func (e *optionError) Unwrap() error { return e.err }

// invalid wraps err as an error in the component's configuration.
func (c *configuration) invalid(err error) error { return &optionError{c.side.prefix() + c.name, err} }

// check validates a configuration and returns the errors by option name, as connect.Plugin.Check requires. It does not
// create the component, because an input would start reading messages.
func check(s side, name string, config connect.Config) map[string]string {
	c, err := read(s, name, config)
	if err == nil {
		_, err = c.stream(nil)
	}
	var of *optionError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &of):
		return map[string]string{of.option: of.err.Error()}
	}
	return map[string]string{"connector.class": err.Error()}
}

// unknownComponent returns the error for an unknown component name.
func unknownComponent(s side, name string) error {
	var names []string
	for known := range s.components() {
		names = append(names, known)
	}
	slices.Sort(names)
	return &optionError{strings.TrimSuffix(s.prefix(), "."), fmt.Errorf("there is no %s %q; use one of %s", s, name, strings.Join(names, ", "))}
}

// read returns the configuration of the named component. If name is empty, the configuration must contain exactly one
// component.
func read(s side, name string, config connect.Config) (*configuration, error) {
	c := &configuration{side: s, name: name}
	var err error
	if text := config[configOption]; text != "" {
		err = c.parse(text)
	} else {
		err = c.build(config)
	}
	if err != nil {
		return nil, err
	}
	if c.component, err = s.lookup(c.name); err != nil {
		return nil, err
	}
	c.fields, _ = c.tree[c.name].(map[string]any)
	return c, nil
}

// general lists the options that Bento allows alongside a component's name.
var general = []string{"label", "processors"}

// setName determines which component the tree configures.
func (c *configuration) setName(option string) error {
	s := c.side
	var names []string
	for _, key := range slices.Sorted(maps.Keys(c.tree)) {
		if !slices.Contains(general, key) {
			names = append(names, key)
		}
	}
	switch {
	case len(names) == 0 && c.name != "":
		c.tree[c.name] = map[string]any{} // all its options have defaults
	case len(names) == 0:
		text := fmt.Sprintf("the %s type is missing; set options such as %sTYPE.NAME, or %s", s, s.prefix(), configOption)
		if s == input {
			text += ". If the connector writes to another system, set topics"
		}
		return &optionError{option, errors.New(text)}
	case len(names) > 1:
		return &optionError{option, fmt.Errorf("expected only one %s, got %s", s, strings.Join(names, " and "))}
	case c.name != "" && c.name != names[0]:
		return &optionError{option, fmt.Errorf("this connector uses the %s %s, not %s", c.name, s, names[0])}
	default:
		c.name = names[0]
	}
	return nil
}

// parse reads the value of configOption.
func (c *configuration) parse(text string) error {
	s := c.side
	whole, err := decode(text)
	if err != nil {
		return &optionError{configOption, err}
	}
	c.resources, _ = whole.(map[string]any)
	tree, ok := c.resources[string(s)].(map[string]any)
	if !ok {
		return &optionError{configOption, fmt.Errorf("it must contain the object %q", s)}
	}
	delete(c.resources, string(s))
	for key := range c.resources {
		if !strings.HasSuffix(key, "_resources") {
			return &optionError{configOption, fmt.Errorf("remove %q: only resources are allowed alongside the %s; put processors inside the %[2]s", key, s)}
		}
	}
	c.tree = tree
	return c.setName(configOption)
}

// build turns options such as bento.output.nats.subject into a tree.
func (c *configuration) build(config connect.Config) error {
	s := c.side
	c.tree = map[string]any{}
	options := map[string]map[string]string{} // by component, then by the rest of the option name
	for option, value := range config {
		path, ok := strings.CutPrefix(option, s.prefix())
		if !ok || value == "" {
			continue
		}
		name, rest, _ := strings.Cut(path, ".")
		if options[name] == nil {
			options[name] = map[string]string{}
		}
		options[name][rest] = value
	}
	for name, group := range options {
		of := &field{Type: "unknown"}
		if !slices.Contains(general, name) {
			described, err := s.lookup(name)
			if err != nil {
				return err
			}
			of = &described.Config
		} else if name == "label" {
			of.Type, of.Kind = "string", "scalar"
		}
		value, err := of.value(s.prefix()+name, group)
		if err != nil {
			return err
		}
		c.tree[name] = value
	}
	return c.setName(strings.TrimSuffix(s.prefix(), "."))
}

// value returns the value of the field with the given name. The options argument contains the options that set the
// field, keyed by the part that follows the field's name. For a field NAME, the key "" stands for the option NAME
// itself, and "tls.enabled" for NAME.tls.enabled.
func (f *field) value(name string, options map[string]string) (any, error) {
	text, whole := options[""]
	switch {
	case whole && len(options) > 1:
		return nil, &optionError{name, errors.New("set either this option or its sub-options, not both")}
	case whole:
		return f.parse(name, text)
	case f.Kind == "map":
		values := map[string]any{}
		for key, text := range options { // the key can contain periods
			value, err := (&field{Type: f.Type, Kind: "scalar"}).parse(name+"."+key, text)
			if err != nil {
				return nil, err
			}
			values[key] = value
		}
		return values, nil
	case !f.isObject():
		return nil, &optionError{name, errors.New("it has no sub-options; write its whole value in YAML")}
	}
	groups := map[string]map[string]string{}
	for path, text := range options {
		child, rest, _ := strings.Cut(path, ".")
		if groups[child] == nil {
			groups[child] = map[string]string{}
		}
		groups[child][rest] = text
	}
	values := map[string]any{}
	for child, group := range groups {
		known := f.child(child)
		if known == nil {
			return nil, &optionError{name + "." + child, errors.New("there is no such option")}
		}
		value, err := known.value(name+"."+child, group)
		if err != nil {
			return nil, err
		}
		values[child] = value
	}
	return values, nil
}

// parse returns the value of an option. Strings and lists of strings need no quotes. Everything else is YAML.
func (f *field) parse(name, text string) (value any, err error) {
	if f.Type == "string" && f.Kind == "scalar" {
		return text, nil
	}
	if f.Type == "string" && f.Kind == "array" && !strings.HasPrefix(strings.TrimSpace(text), "[") && !strings.Contains(text, "\n") {
		return connect.Config{"": text}.List(""), nil
	}
	if value, err = decode(text); err != nil {
		return nil, &optionError{name, fmt.Errorf("its value is not valid YAML: %w", err)}
	}
	return value, nil
}

// decode parses a YAML value.
func decode(text string) (any, error) {
	var checked any
	if err := yaml.Unmarshal([]byte(text), &checked); err != nil { // also detects recursive aliases
		return nil, err
	}
	var v exact
	err := yaml.Unmarshal([]byte(text), &v)
	return v.value, err
}

// exact is a YAML value that preserves how scalars were written. Users need not quote strings such as the version 1.10,
// the date 2023-06-01 or the password 0123. Only Bento knows which fields are strings and which are numbers, so exact
// keeps the original text.
type exact struct{ value any }

// UnmarshalYAML implements yaml.Unmarshaler.
func (e *exact) UnmarshalYAML(n *yaml.Node) error {
	switch n.Kind {
	case yaml.MappingNode:
		var fields map[string]*exact
		err := n.Decode(&fields)
		values := map[string]any{}
		for name, field := range fields {
			values[name] = field.get()
		}
		e.value = values
		return err
	case yaml.SequenceNode:
		var items []*exact
		err := n.Decode(&items)
		values := make([]any, len(items))
		for i, item := range items {
			values[i] = item.get()
		}
		e.value = values
		return err
	}
	if err := n.Decode(&e.value); err != nil {
		return err
	}
	switch tag := n.ShortTag(); {
	case tag == "!!timestamp", tag == "!!int" && strings.HasPrefix(n.Value, "0") && strings.Trim(n.Value, "0123456789") == "" && n.Value != "0":
		e.value = n.Value
	case (tag == "!!int" || tag == "!!float") && fmt.Sprint(e.value) != n.Value && json.Valid([]byte(n.Value)):
		e.value = json.Number(n.Value)
	}
	return nil
}

// get returns the value. YAML null decodes to a nil *exact, for which get returns nil.
func (e *exact) get() any {
	if e == nil {
		return nil
	}
	return e.value
}
