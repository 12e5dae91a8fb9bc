// Package jsonschema provides serdes for JSON Schema with a schema registry, in Confluent's wire format.
//
// A serde writes values with encoding/json, and derives their schema from the Go type unless you give it one. It reads
// more strictly than encoding/json. Names must match exactly. A null needs a pointer, a slice, a map or an interface. A
// missing field needs a pointer, a default, omitempty or omitzero:
//
//	type Order struct {
//		ID     int64   `json:"id"`
//		Status string  `json:"status" default:"new"`
//		Note   *string `json:"note"`
//	}
//
// It reads the decimals and times of connectors into decimal.Decimal (github.com/shopspring/decimal), time.Time and
// time.Duration.
package jsonschema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/internal/remote"
	"github.com/gregorhq/gregor/streams/serde/registry"
)

// An Option configures a serde.
type Option func(*options)

type options struct{ schema *string }

// WithSchema sets the schema that the serde writes. Encode fails for a value that does not match it. Decode still takes
// its defaults from the Go type's tags.
func WithSchema(text string) Option { return func(o *options) { o.schema = &text } }

// New returns a [serde.Remote] for T, which is safe for concurrent use. It does not contact the registry, and fails if
// T cannot be written as JSON, or the given schema is invalid.
func New[T any](client *registry.Client, opts ...Option) (serde.Serde[T], error) {
	var o options
	for _, apply := range opts {
		apply(&o)
	}
	s, err := newSerde[T](client, o)
	if err != nil {
		return nil, fmt.Errorf("jsonschema: serde for %v: %w", reflect.TypeFor[T](), err)
	}
	return s, nil
}

// Must is like [New], but panics if it fails.
func Must[T any](client *registry.Client, opts ...Option) serde.Serde[T] {
	s, err := New[T](client, opts...)
	if err != nil {
		panic(err)
	}
	return s
}

func newSerde[T any](client *registry.Client, o options) (serde.Serde[T], error) {
	text, known, err := derive(reflect.TypeFor[T]())
	if err != nil {
		return nil, err
	}
	if o.schema != nil {
		text = *o.schema
	}
	source, err := remote.Parse(schema.JSON, "", text)
	if err != nil {
		return nil, err
	}
	return remote.NewSerde((*remote.Client)(client), remote.Codec[T]{
		Name:   "jsonschema",
		Fields: serde.FormatOf(serde.JSON[T]()).Fields,
		Traits: known.traits(reflect.TypeFor[T](), "", nil),
		Source: source,
		Encode: func(dst []byte, v T) ([]byte, error) {
			data, err := json.Marshal(&v)
			if err == nil && o.schema != nil {
				_, err = source.Schema.Encode(data, schema.Standard)
			}
			return append(dst, data...), err
		},
		Resolve: func(writer *schema.Schema) (remote.Decoder[T], error) { return resolve[T](writer, known) },
	})
}

func resolve[T any](writer *schema.Schema, known structs) (remote.Decoder[T], error) {
	root, err := parseSubschema(writer.Canonical())
	return func(data []byte) (v T, err error) {
		if !utf8.Valid(data) || !json.Valid(data) {
			return v, errors.New("the data is not JSON in UTF-8")
		}
		err = known.decode(bytes.TrimSpace(data), root, reflect.ValueOf(&v).Elem(), 0)
		return v, err
	}, err
}
