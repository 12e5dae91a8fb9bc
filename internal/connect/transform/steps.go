package transform

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// Step describes a transformation in a connector's configuration.
type Step struct {
	Alias  string
	Name   string   // the class without its package and part, such as Cast
	Part   string   // Key, Value, or empty
	Fields []string // those that it looks for
}

// Option returns the full name of one of the step's options.
func (s Step) Option(name string) string { return "transforms." + s.Alias + "." + name }

// Unwraps reports whether the step replaces a change event with its row.
func (s Step) Unwraps() bool { return s.Name == "ExtractNewRecordState" }

// fieldOptions list fields. A colon can follow each.
var fieldOptions = []string{
	"field", "fields", "include", "whitelist", "exclude", "blacklist", "renames", "spec", "route.by.field",
}

// Steps describes the elements of a configuration's Chain.
func Steps(config map[string]string) (steps []Step) {
	for _, alias := range splitList(config["transforms"]) {
		s := Step{Alias: alias}
		class := config[s.Option("type")]
		s.Name, s.Part, _ = strings.Cut(class[strings.LastIndexByte(class, '.')+1:], "$")
		for _, option := range fieldOptions {
			for _, item := range splitList(config[s.Option(option)]) {
				name, _, isPair := strings.Cut(item, ":")
				if isInput := s.Name != "HoistField" && (isPair || option != "spec"); isInput {
					s.Fields = append(s.Fields, name)
				}
			}
		}
		steps = append(steps, s)
	}
	return steps
}

// Observed returns a chain that calls observe before a step changes a record.
func (c Chain) Observed(observe func(step int, r *connect.Record)) Chain {
	observed := slices.Clone(c)
	for i, s := range c {
		observed[i].apply = func(r *connect.Record) (*connect.Record, error) {
			observe(i, r)
			return s.apply(r)
		}
	}
	return observed
}

// Matches returns what the chain's predicates say of a topic. The chain treats topics with equal results alike.
func (c Chain) Matches(topic string) (results []bool) {
	for _, s := range c {
		if s.only != nil {
			results = append(results, s.only(&connect.Record{Topic: topic}))
		}
	}
	return results
}
