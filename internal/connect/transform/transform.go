// Package transform implements Kafka Connect's single message transformations, which modify records one at a time as
// they pass between a connector and Kafka.
package transform

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// A function is one transformation. It returns a changed copy of a record, or nil to drop the record. It does not
// modify its argument: if a later step fails, the original record may go to a dead letter queue.
type function func(*connect.Record) (*connect.Record, error)

type predicate func(*connect.Record) bool

const javaPackage = "org.apache.kafka.connect.transforms."

// functions contains the constructors for transformations that have a single class, keyed by class name.
var functions = map[string]func(*options) function{
	"DropHeaders":     newDropHeaders,
	"Filter":          newFilter,
	"InsertHeader":    newInsertHeader,
	"RegexRouter":     newRegexRouter,
	"TimestampRouter": newTimestampRouter,
	"ValueToKey":      newValueToKey,
}

// partFunctions contains the constructors for transformations that have one class for keys and one for values, such as
// Cast$Key and Cast$Value.
var partFunctions = map[string]func(*options, part) function{
	"Cast":               newCast,
	"ExtractField":       newExtractField,
	"Flatten":            newFlatten,
	"HeaderFrom":         newHeaderFrom,
	"HoistField":         newHoistField,
	"InsertField":        newInsertField,
	"MaskField":          newMaskField,
	"ReplaceField":       newReplaceField,
	"SetSchemaMetadata":  newSetSchemaMetadata,
	"TimestampConverter": newTimestampConverter,
}

var predicates = map[string]func(*options) predicate{
	"TopicNameMatches":  newTopicNameMatches,
	"HasHeaderKey":      newHasHeaderKey,
	"RecordIsTombstone": func(*options) predicate { return func(r *connect.Record) bool { return r.Value == nil } },
}

// Chain is the list of a connector's transformations. It must not be used concurrently.
type Chain []step

type step struct {
	class  string
	apply  function
	only   predicate // nil if the transformation applies to all records
	negate bool
}

// Error is an error returned by a transformation.
type Error struct {
	Class string // the Java class of the transformation
	Err   error
}

func (e *Error) Error() string { return e.Class + ": " + e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// Skip is the error for a record that a transformation drops although the user may expect it to arrive. It does not
// stop a task, but the worker counts and logs the record.
type Skip string

func (s Skip) Error() string { return string(s) }

// New returns the transformations that a connector's configuration describes.
func New(config map[string]string) (Chain, error) { return build(config, map[string]bool{}) }

// Unused returns the keys for transformations and predicates that have no effect.
func Unused(config map[string]string) (keys []string) {
	read := map[string]bool{}
	if _, err := build(config, read); err != nil {
		return nil // an invalid transformation may not have read all its options
	}
	for key := range config {
		if (strings.HasPrefix(key, "transforms.") || strings.HasPrefix(key, "predicates.")) && !read[key] {
			keys = append(keys, key)
		}
	}
	return keys
}

// build is like New, and adds the keys that it has used to read.
func build(config map[string]string, read map[string]bool) (Chain, error) {
	conditions := map[string]predicate{}
	var errs []error
	for _, name := range splitList(config["predicates"]) {
		o := &options{prefix: "predicates." + name + ".", config: config, read: read}
		class := o.required("type")
		create := predicates[strings.TrimPrefix(class, javaPackage+"predicates.")]
		if create == nil {
			o.invalid("type", class, "use one of "+strings.Join(slices.Sorted(maps.Keys(predicates)), ", "))
		} else {
			conditions[name] = create(o)
		}
		errs = append(errs, o.errs...)
	}
	var chain Chain
	for _, name := range splitList(config["transforms"]) {
		o := &options{prefix: "transforms." + name + ".", config: config, read: read}
		s := step{class: o.required("type"), negate: o.bool("negate", false)}
		if s.apply = create(s.class, o); s.apply == nil {
			o.invalid("type", s.class, "use one of "+strings.Join(Classes(), ", "))
		}
		if condition := o.get("predicate"); condition != "" {
			if s.only = conditions[condition]; s.only == nil {
				o.invalid("predicate", condition, "it is not one of the connector's predicates")
			}
		} else if s.negate {
			o.invalid("negate", "true", "it needs a predicate")
		}
		chain = append(chain, s)
		errs = append(errs, o.errs...)
	}
	return chain, errors.Join(errs...)
}

// create returns the transformation that a class name refers to, or nil if there is no such class.
func create(class string, o *options) function {
	if class == newStateClass || class == "ExtractNewRecordState" {
		return newExtractNewRecordState(o)
	}
	if class == outboxClass || class == "EventRouter" {
		return newOutbox(o)
	}
	name, partName, hasPart := strings.Cut(strings.TrimPrefix(class, javaPackage), "$")
	if newFunction := functions[name]; newFunction != nil && !hasPart {
		return newFunction(o)
	}
	newFunction := partFunctions[name]
	if newFunction == nil || partName != "Key" && partName != "Value" {
		return nil
	}
	return newFunction(o, part(partName == "Key"))
}

// Classes returns the names of all transformations.
func Classes() []string {
	names := slices.Collect(maps.Keys(functions))
	for name := range partFunctions {
		names = append(names, name+"$Key", name+"$Value")
	}
	for i := range names {
		names[i] = javaPackage + names[i]
	}
	slices.Sort(names)
	return append(names, newStateClass, outboxClass)
}

// Apply returns the changed record, or nil if a transformation dropped it. It does not modify its argument. All errors
// are of type *Error.
func (c Chain) Apply(r *connect.Record) (*connect.Record, error) {
	for _, s := range c {
		if s.only != nil && s.only(r) == s.negate {
			continue
		}
		var err error
		if r, err = s.apply(r); err != nil {
			return nil, &Error{s.class, err}
		}
		if r == nil {
			return nil, nil
		}
	}
	return r, nil
}

// options reads a transformation's configuration and collects errors.
type options struct {
	prefix string
	config map[string]string
	read   map[string]bool // the keys that have been looked up
	errs   []error
}

func (o *options) lookup(name string) (value string, ok bool) {
	o.read[o.prefix+name] = true
	value, ok = o.config[o.prefix+name]
	return value, ok
}

func (o *options) get(name string) string { return o.text(name, "") }

func (o *options) invalid(name, value, reason string) {
	o.errs = append(o.errs, fmt.Errorf("invalid value %q for %s%s: %s", value, o.prefix, name, reason))
}

// required returns the value of an option. If it is empty, required adds an error.
func (o *options) required(name string) string {
	value := o.get(name)
	if value == "" {
		o.errs = append(o.errs, fmt.Errorf("%s%s is missing", o.prefix, name))
	}
	return value
}

func (o *options) bool(name string, ifUnset bool) bool {
	switch value := strings.ToLower(strings.TrimSpace(o.get(name))); value {
	case "":
		return ifUnset
	case "true", "false":
		return value == "true"
	default:
		o.invalid(name, value, "use true or false")
		return false
	}
}

// oneOf returns the value of an option, or the first of the allowed values if the option is not set. It adds an error
// if the value is not allowed.
func (o *options) oneOf(name string, allowed ...string) string {
	value, ok := o.lookup(name)
	if !ok {
		return allowed[0]
	}
	if !slices.Contains(allowed, value) {
		o.invalid(name, value, "use one of "+strings.Join(allowed, ", "))
	}
	return value
}

func (o *options) requiredList(name string) []string {
	list := splitList(o.get(name))
	if len(list) == 0 {
		o.required(name)
	}
	return list
}

func splitList(s string) []string {
	var list []string
	for item := range strings.SplitSeq(s, ",") {
		if item = strings.TrimSpace(item); item != "" {
			list = append(list, item)
		}
	}
	return list
}

func (o *options) text(name, ifUnset string) string {
	if value, ok := o.lookup(name); ok {
		return value
	}
	return ifUnset
}
