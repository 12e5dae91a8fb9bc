// Package bento turns the inputs and outputs of Bento (https://warpstreamlabs.github.io/bento) into connectors. A
// program chooses which inputs and outputs to include by importing packages under
// github.com/warpstreamlabs/bento/public/components.
//
// Each input and output has a connector of its own, such as io.bento.NatsSource, so that user interfaces can list each
// one with its own options. In addition, the generic "bento" connector can run any input or output. It also accepts a
// YAML configuration.
//
// Bento normally connects an input to an output, and retries a batch until all of it is written. In a connector, the
// other end is always Kafka, so this package creates only the input or only the output, and calls it directly. That way
// the connector learns which records have failed, and can acknowledge messages after Kafka has stored them.
package bento

import (
	"context"
	"maps"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/warpstreamlabs/bento/public/service"

	"github.com/gregorhq/gregor/connect"
)

// anyClass is the class of the connectors that work with all components.
const anyClass = "bento"

// side is one of the two kinds of components.
type side string

const (
	input  side = "input"
	output side = "output"
)

// prefix returns the name prefix of the options that belong to a component.
func (s side) prefix() string { return "bento." + string(s) + "." }

// lookup returns the description of a component.
func (s side) lookup(name string) (*component, error) {
	environment := service.GlobalEnvironment()
	find := environment.GetInputConfig
	if s == output {
		find = environment.GetOutputConfig
	}
	view, ok := find(name)
	if !ok {
		return nil, unknownComponent(s, name)
	}
	return describe(view)
}

// components returns the descriptions of all components, by name.
func (s side) components() map[string]*component {
	all := map[string]*component{}
	add := func(name string, view *service.ConfigView) {
		if c, err := describe(view); err == nil && !view.IsDeprecated() {
			all[name] = c
		}
	}
	if s == input {
		service.GlobalEnvironment().WalkInputs(add)
	} else {
		service.GlobalEnvironment().WalkOutputs(add)
	}
	return all
}

// Connectors returns the connectors for all components that the program has imported. Components that mainly combine
// other components have no connector of their own, but the "bento" connector supports them.
func Connectors() []*connect.Plugin {
	var all []*connect.Plugin
	for _, s := range []side{input, output} {
		all = append(all, connector(s, "", []connect.Option{{
			Name: configOption, Importance: "HIGH", DisplayName: "Configuration",
			Doc: "The configuration in YAML: an " + string(s) + " and the resources that it uses. " +
				"Alternatively, set options that begin with " + s.prefix() + "TYPE.",
		}}))
		components := s.components()
		for _, name := range slices.Sorted(maps.Keys(components)) {
			if c := components[name]; name == "generate" || !slices.Contains(c.Categories, "Utility") && name != "stdin" && name != "stdout" {
				all = append(all, connector(s, name, c.options(s.prefix()+name)))
			}
		}
	}
	return all
}

// connector returns the connector for a component. If name is empty, it returns the generic "bento" connector.
func connector(s side, name string, options []connect.Option) *connect.Plugin {
	p := &connect.Plugin{Class: className(s, name), Version: version()}
	// Bento decodes messages itself, so the worker passes the raw bytes through.
	for _, converter := range []string{"key.converter", "value.converter", "header.converter"} {
		p.Options = append(p.Options, connect.Option{Name: converter, Type: connect.ClassOption, Default: "org.apache.kafka.connect.converters.ByteArrayConverter",
			Importance: "LOW", Doc: "The converter for this part of each record."})
	}
	if s == input {
		p.Options = append(p.Options, sourceOptions...)
		p.Source = func(_ context.Context, config connect.Config, _ func(map[string]any) map[string]any) (connect.Source, error) {
			return newSource(name, config)
		}
		p.Check = func(_ context.Context, config connect.Config) (map[string]string, error) {
			return checkSource(name, config), nil
		}
	} else {
		p.Sink = func(_ context.Context, config connect.Config) (connect.Sink, error) { return newSink(name, config) }
		p.Check = func(_ context.Context, config connect.Config) (map[string]string, error) {
			return check(output, name, config), nil
		}
	}
	p.Options = append(p.Options, options...)
	return p
}

// className returns the class of the connector for a component: io.bento.AwsS3Sink for the aws_s3 output.
func className(s side, name string) string {
	if name == "" {
		return anyClass
	}
	class := "io.bento."
	for word := range strings.SplitSeq(name, "_") {
		class += strings.ToUpper(word[:1]) + word[1:]
	}
	if s == input {
		return class + "Source"
	}
	return class + "Sink"
}

// version returns the version of Bento.
func version() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == "github.com/warpstreamlabs/bento" {
				return strings.TrimPrefix(module.Version, "v")
			}
		}
	}
	return "unknown"
}
