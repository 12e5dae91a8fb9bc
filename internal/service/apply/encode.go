package apply

// This file builds the nodes of an export itself, because the YAML library writes any text with a line break as a block,
// and cannot read the block back if the text starts with a tab.

import (
	"bytes"
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

var (
	// unambiguous matches the numbers and booleans that every YAML tool reads and writes unchanged.
	unambiguous = regexp.MustCompile(`^(0|-?[1-9]\d{0,14}|true|false)$`)
	// needsQuotes matches texts that a block would change, and those that are no texts in YAML 1.1.
	needsQuotes = regexp.MustCompile(`(?i)^\s|\s\n$|[\x{85}\x{2028}\x{2029}]|^(y|n|yes|no|on|off|<<|=|[\d:]+)$`)
)

// YAML returns the text of an export.
func (s *Spec) YAML() ([]byte, error) {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := encoder.Encode(encode(reflect.ValueOf(*s))); err != nil {
		return nil, err
	}
	err := encoder.Close()
	return out.Bytes(), err
}

func encode(v reflect.Value) *yaml.Node {
	switch one := v.Interface().(type) {
	case string:
		return textNode(one)
	case value:
		return one.node()
	case settings:
		n := &yaml.Node{Kind: yaml.MappingNode}
		for _, key := range sortedKeys(one) {
			n.Content = append(n.Content, textNode(key), one[key].node())
		}
		return n
	}
	switch v.Kind() {
	case reflect.Struct:
		return encodeFields(v)
	case reflect.Slice:
		n := &yaml.Node{Kind: yaml.SequenceNode}
		for i := range v.Len() {
			n.Content = append(n.Content, encode(v.Index(i)))
		}
		return n
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(v.Interface())}
}

// encodeFields omits a nil list, but not an empty one.
func encodeFields(v reflect.Value) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	for i := range v.NumField() {
		name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("yaml"), ",")
		field := v.Field(i)
		absent := field.IsZero() || field.Kind() == reflect.Map && field.Len() == 0
		if name != "-" && !absent {
			n.Content = append(n.Content, textNode(name), encode(field))
		}
	}
	return n
}

func textNode(text string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	if needsQuotes.MatchString(text) {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

func (v value) node() *yaml.Node {
	switch {
	case v.env != "":
		return &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle, Content: []*yaml.Node{textNode("env"), textNode(v.env)}}
	case unambiguous.MatchString(v.text):
		return &yaml.Node{Kind: yaml.ScalarNode, Value: v.text}
	}
	return textNode(v.text)
}
