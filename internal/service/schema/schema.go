// Package schema implements the rules of a schema registry for Avro, Protobuf and JSON Schema: whether a schema is
// valid, which schemas are the same, and which changes are compatible. It gives the same answers as Confluent Schema
// Registry. It is also the codec for data with these schemas: the wire format, Avro's binary encoding, logical types, and
// the conversion to and from JSON.
//
// Schemas come from clients, so every function limits the size and depth of a schema and the work spent on a
// comparison. Without these limits, a small schema, such as one with nested unions, could take minutes to compare.
package schema

import (
	"errors"
	"fmt"
	"strings"
)

// Format is the language of a schema.
type Format string

// The supported formats, named as in the REST API.
const (
	Avro     Format = "AVRO"
	Protobuf Format = "PROTOBUF"
	JSON     Format = "JSON"
)

const (
	// MaxBytes is the maximum size of a schema. The registry stores a schema in a record together with other fields,
	// and brokers accept records of up to 1 MiB by default.
	MaxBytes = 1_000_000
	// maxDepth is the maximum bracket nesting depth in a schema.
	maxDepth = 400
)

// ErrTooLarge is returned when a schema exceeds a limit.
var ErrTooLarge = errors.New("schema is too large")

// Schema is a valid schema. Only the Protobuf method modifies it; all other methods are read-only.
type Schema struct {
	format    Format
	name      string
	canonical string
	rules     rules
	meanings  meanings
}

// rules is a parsed schema. Each format has its own implementation.
type rules interface {
	// normal implements Schema.Normal.
	normal() string
	// compare reports to c each difference that prevents a reader using the newer schema from reading data written with
	// this one. Both schemas have the same format.
	compare(newer rules, c *collector)
	// decode implements Schema.Decode.
	decode(data []byte, form Form) ([]byte, error)
	// encode implements Schema.Encode.
	encode(text []byte, form Form) ([]byte, error)
	// firstFlaw implements Schema.Flaw.
	firstFlaw() error
	// typeName implements Schema.TypeName.
	typeName() string
}

// Source is a schema as a client sends it.
type Source struct {
	Format Format
	Text   string
	// Imports are the schemas that the text refers to, directly or transitively.
	Imports []*Schema
	// Name is how other schemas refer to this one: the path of an import statement in Protobuf, and a URI in JSON
	// Schema. In Avro, schemas refer to type names instead.
	Name string
	// Lenient accepts a schema with a flaw that older registries did not check for, such as a dash in an Avro namespace or
	// a default of the wrong type. Use it for every schema that a registry already stores.
	Lenient bool
}

// flaws remembers the first flaw that a parser finds. A flaw makes a new schema invalid, but does not keep the parser
// from understanding the schema.
type flaws struct{ first error }

func (f *flaws) note(err error) {
	if f.first == nil {
		f.first = err
	}
}

func (f *flaws) firstFlaw() error { return f.first }

// Flaw returns the reason why Parse accepts the schema only if Source.Lenient is set, or nil.
func (s *Schema) Flaw() error { return s.rules.firstFlaw() }

// Parse validates a schema.
func Parse(source Source) (*Schema, error) {
	if len(source.Text) > MaxBytes {
		return nil, fmt.Errorf("%w: %d bytes exceeds the limit of %d", ErrTooLarge, len(source.Text), MaxBytes)
	}
	for _, i := range source.Imports {
		if i.format != source.Format {
			return nil, fmt.Errorf("reference %q is a schema of type %s, not %s", i.name, i.format, source.Format)
		}
	}
	s := &Schema{format: source.Format, name: source.Name}
	var err error
	switch source.Format {
	case Avro:
		s.canonical, s.rules, err = parseAvro(source)
	case Protobuf:
		s.canonical, s.rules, err = parseProtobuf(source)
	case JSON:
		s.canonical, s.rules, err = parseJSONSchema(source)
	default:
		err = fmt.Errorf("unknown schema type %q: use AVRO, PROTOBUF or JSON", source.Format)
	}
	if err == nil && !source.Lenient {
		err = s.Flaw()
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Format returns the language of the schema.
func (s *Schema) Format() Format { return s.format }

// Canonical returns the text that a registry stores. Schemas with the same canonical text are the same schema.
func (s *Schema) Canonical() string { return s.canonical }

// Normal returns the normalized text. It is unaffected by insignificant differences in order, and by whether type names
// are qualified with their package or namespace.
func (s *Schema) Normal() string { return s.rules.normal() }

// Level is a compatibility level. It specifies which versions a new schema must be compatible with, and in which
// direction.
type Level string

// Levels lists all levels.
var Levels = []Level{"NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"}

// DefaultLevel applies when no level is configured.
const DefaultLevel Level = "BACKWARD"

// Transitive reports whether a new schema must be compatible with all versions instead of only the latest one.
func (l Level) Transitive() bool { return strings.HasSuffix(string(l), "_TRANSITIVE") }

// Problem is a difference that makes two schemas incompatible. Type is one of the standard names that registry clients
// recognize.
type Problem struct{ Type, Description, Path string }

// Compare returns the problems that make the newer schema incompatible with the older one. It uses level only to
// determine the direction: callers choose the versions to compare. If lenient is set, Compare accepts most JSON Schemas
// that differ only in additionalProperties, or in which properties they declare.
func Compare(older, newer *Schema, level Level, lenient bool) ([]Problem, error) {
	if level == "NONE" {
		return nil, nil
	}
	if older.format != newer.format {
		return []Problem{{"TYPE_CHANGED", fmt.Sprintf("the type changed from %s to %s", older.format, newer.format), ""}}, nil
	}
	c := &collector{lenient: lenient}
	if !strings.HasPrefix(string(level), "FORWARD") {
		older.rules.compare(newer.rules, c)
	}
	if !strings.HasPrefix(string(level), "BACKWARD") {
		newer.rules.compare(older.rules, c)
	}
	if c.steps > maxSteps {
		return nil, fmt.Errorf("%w to compare: use fewer or smaller unions", ErrTooLarge)
	}
	return c.problems, nil
}
