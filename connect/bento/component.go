package bento

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/warpstreamlabs/bento/public/service"

	"github.com/gregorhq/gregor/connect"
)

// component is Bento's description of an input or output.
type component struct {
	Categories []string `json:"categories"`
	Config     field    `json:"config"`
}

// field describes a part of a component's configuration.
type field struct {
	Name        string          `json:"name"`
	Type        string          `json:"type"` // string, int, float, bool, object, or a component type
	Kind        string          `json:"kind"` // scalar, array, 2darray or map; empty for some objects
	Description string          `json:"description"`
	Advanced    bool            `json:"is_advanced"`
	Deprecated  bool            `json:"is_deprecated"`
	Optional    bool            `json:"is_optional"`
	Secret      bool            `json:"is_secret"`
	Default     json.RawMessage `json:"default"`
	Allowed     []string        `json:"options"`
	Children    []field         `json:"children"`
}

func describe(view *service.ConfigView) (*component, error) {
	text, err := view.FormatJSON()
	if err != nil {
		return nil, err
	}
	c := &component{}
	return c, json.Unmarshal(text, c)
}

// child returns the child field with the given name, or nil.
func (f *field) child(name string) *field {
	for i := range f.Children {
		if f.Children[i].Name == name {
			return &f.Children[i]
		}
	}
	return nil
}

// isObject reports whether f is a single object with child fields. Each child then gets its own connector option.
func (f *field) isObject() bool { return (f.Kind == "scalar" || f.Kind == "") && len(f.Children) > 0 }

// options returns the connector options for a component. The options have no default values, because Bento fills in the
// defaults itself.
func (c *component) options(prefix string) []connect.Option {
	if !c.Config.isObject() {
		return []connect.Option{c.Config.option(prefix)}
	}
	return c.Config.options(prefix, true)
}

// options returns the options for the children of an object. If the object is not required, neither are its children.
func (f *field) options(prefix string, required bool) (all []connect.Option) {
	for i := range f.Children {
		child := &f.Children[i]
		name := prefix + "." + child.Name
		switch {
		case child.Deprecated:
		case child.isObject():
			all = append(all, child.options(name, false)...)
		default:
			o := child.option(name)
			o.Required = required && child.Default == nil && !child.Optional
			if o.Required {
				o.Importance = "HIGH"
			}
			all = append(all, o)
		}
	}
	return all
}

var optionTypes = map[string]connect.OptionType{"int": connect.LongOption, "float": connect.DoubleOption, "bool": connect.BoolOption}

func (f *field) option(name string) connect.Option {
	doc, _, _ := strings.Cut(strings.TrimSpace(f.Description), "\n")
	if text := string(f.Default); len(text) < 100 && !slices.Contains([]string{"", "null", `""`, "[]", "{}"}, text) {
		doc = strings.TrimSpace(strings.TrimSuffix(doc, ".") + ". The default is " + text + ".")
	}
	o := connect.Option{Name: name, DisplayName: strings.ReplaceAll(f.Name, "_", " "), Doc: doc}
	if f.Kind == "scalar" {
		o.Type, o.Allowed = optionTypes[f.Type], f.Allowed
	}
	if f.Secret {
		o.Type = connect.PasswordOption
	}
	if f.Advanced {
		o.Importance = "LOW"
	}
	return o
}
