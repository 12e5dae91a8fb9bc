// Package avro provides serdes for Avro with a schema registry, in Confluent's wire format.
//
// A serde writes one schema, which it derives from the Go type unless you give it one. It reads data of any schema whose
// values fit the Go type, and matches fields by name:
//
//	type Order struct {
//		ID     int64           `avro:"id"`
//		Total  decimal.Decimal `avro:"total,precision=12,scale=2"`
//		Placed time.Time       `avro:"placed,timestamp-millis"`
//		Status string          `avro:"status,alias=state" default:"new"`
//		Note   *string         `avro:"note"` // can be null or missing
//	}
//
// Decimals are those of github.com/shopspring/decimal. docs/use/streams-schemas.md lists all types and tags.
package avro

import (
	"fmt"
	"reflect"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/internal/remote"
	"github.com/gregorhq/gregor/streams/serde/registry"
)

// An Option configures a serde.
type Option func(*options)

type options struct {
	schema *string
	name   string
}

// WithSchema sets the schema that the serde writes, and takes its defaults and aliases from. Each field of the Go type
// must be in the schema. A field that only the schema has needs a default.
func WithSchema(text string) Option { return func(o *options) { o.schema = &text } }

// WithName sets the full name of the derived record, such as "com.example.Order". The default is the Go type's name.
func WithName(name string) Option { return func(o *options) { o.name = name } }

// New returns a [serde.Remote] for T, which is safe for concurrent use. It does not contact the registry, and fails if
// T has no Avro schema or does not match the given one.
func New[T any](client *registry.Client, opts ...Option) (serde.Serde[T], error) {
	var o options
	for _, apply := range opts {
		apply(&o)
	}
	s, err := newSerde[T](client, o)
	if err != nil {
		return nil, fmt.Errorf("avro: serde for %v: %w", reflect.TypeFor[T](), err)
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

func (o options) source(t reflect.Type) (*remote.Source, error) {
	if o.schema != nil {
		return remote.Parse(schema.Avro, "", *o.schema)
	}
	text, err := derive(t, o.name)
	if err != nil {
		return nil, err
	}
	source, err := remote.Parse(schema.Avro, "", text)
	if err != nil {
		return nil, err
	}
	return source, source.Schema.Flaw()
}

func newSerde[T any](client *registry.Client, o options) (serde.Serde[T], error) {
	source, err := o.source(reflect.TypeFor[T]())
	if err != nil {
		return nil, err
	}
	own := source.Schema.Avro()
	encode, err := encoders{}.compile(own, reflect.TypeFor[T]())
	if err != nil {
		return nil, err
	}
	return remote.NewSerde((*remote.Client)(client), remote.Codec[T]{
		Name:   "avro",
		Fields: fieldsOf(own, "", map[*schema.AvroType]bool{}),
		Traits: traitsOf(own, "", map[*schema.AvroType]bool{}),
		Source: source,
		Encode: func(dst []byte, v T) ([]byte, error) {
			out, err := encode(dst, reflect.ValueOf(&v).Elem(), 0)
			if err != nil || !omitsLength(own) {
				return out, err
			}
			written := schema.AvroReader{Rest: out[len(dst):]}
			content, err := written.Bytes()
			return append(dst, content...), err
		},
		Resolve: func(writer *schema.Schema) (remote.Decoder[T], error) { return resolve[T](writer.Avro(), own), nil },
	})
}

func resolve[T any](writer, own *schema.AvroType) remote.Decoder[T] {
	decode := decoders{}.compile(writer, own, reflect.TypeFor[T]())
	return func(data []byte) (v T, err error) {
		if omitsLength(writer) {
			data = schema.AppendBytes(nil, data)
		}
		r := newReader(data)
		err = decode(r, reflect.ValueOf(&v).Elem())
		if err == nil && len(r.Rest) > 0 {
			err = schema.ErrMismatch
		}
		return v, err
	}
}

// omitsLength reports whether Confluent's serializers write the values of a schema without their length.
func omitsLength(root *schema.AvroType) bool { return root.Kind() == "bytes" }
