package remote

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde"
)

// Decoder decodes the bytes after the schema id. It must not keep a reference to them.
type Decoder[T any] func(data []byte) (T, error)

// Codec is the part of a serde that depends on the format. Its functions must be safe for concurrent use.
type Codec[T any] struct {
	Name   string   // such as "avro"
	Fields []string // see serde.Format
	Traits []string // likewise
	Source *Source
	// Encode appends the bytes after the schema id.
	Encode func(dst []byte, v T) ([]byte, error)
	// Resolve returns the decoder for data that was written with the given schema.
	Resolve func(writer *schema.Schema) (Decoder[T], error)
}

// framed puts a schema id before the bytes of a codec. The results of ForTopic share its caches.
type framed[T any] struct {
	codec    *Codec[T]
	subject  string
	ids      *cache[string, int] // by subject
	decoders *cache[int, Decoder[T]]
}

// NewSerde returns a serde.Remote. It sends no request.
func NewSerde[T any](client *Client, codec Codec[T]) (serde.Serde[T], error) {
	if client == nil || client.http == nil {
		return nil, errors.New("no registry client: create one with registry.NewClient")
	}
	own, err := codec.Resolve(codec.Source.Schema)
	if err != nil {
		return nil, err
	}
	decoders := newCache(func(id int) (Decoder[T], error) {
		writer, err := client.fetch(id, codec.Source.Schema.Format())
		if err != nil {
			return nil, err
		}
		return codec.Resolve(writer)
	})
	ids := newCache(func(subject string) (int, error) {
		entry, err := client.register(codec.Source, subject, map[*Source]Reference{})
		if err == nil {
			decoders.put(entry.ID, own) // a store can read its rows back during an outage
		}
		return entry.ID, err
	})
	return &framed[T]{codec: &codec, subject: client.internalSubject(codec.Source), ids: ids, decoders: decoders}, nil
}

func (f *framed[T]) Encode(dst []byte, v T) ([]byte, error) {
	id, err := f.ids.get(f.subject)
	if err == nil {
		dst, err = f.codec.Encode(schema.AppendID(dst, id), v)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: encode %T: %w", f.codec.Name, v, err)
	}
	return dst, nil
}

func (f *framed[T]) Decode(b []byte) (T, error) {
	var zero, v T
	id, data, ok := cutID(b)
	if !ok {
		return zero, fmt.Errorf("%s: the data does not begin with a schema id: %.16q", f.codec.Name, b)
	}
	decode, err := f.decoders.get(id)
	if err == nil {
		v, err = decode(data)
	}
	if err != nil {
		return zero, fmt.Errorf("%s: decode %T from schema %d: %w", f.codec.Name, zero, id, err)
	}
	return v, nil
}

func (f *framed[T]) Ready(b []byte) bool {
	id, _, ok := cutID(b)
	return !ok || f.decoders.ready(id)
}

func (f *framed[T]) ForTopic(topic string, isKey bool) serde.Serde[T] {
	bound := *f
	bound.subject = schema.TopicName.Subject(topic, isKey, "")
	return &bound
}

func (f *framed[T]) SchemaID() (int, error) { return f.ids.get(f.subject) }

func (f *framed[T]) KnowsSchema(id int) (bool, error) {
	_, err := f.decoders.get(id)
	if errors.Is(err, serde.ErrUnavailable) {
		return false, err
	}
	return err == nil, nil
}

// Format ends with the fingerprint, because names, defaults and documentation change the schema id, too.
func (f *framed[T]) Format() serde.Format {
	fields := append(slices.Clone(f.codec.Fields), "(schema) "+f.codec.Source.fingerprint)
	return serde.Format{Name: "registry-" + f.codec.Name, Fields: fields, Traits: f.codec.Traits}
}

func cutID(b []byte) (id int, data []byte, ok bool) {
	id, data, ok = schema.CutID(b)
	return id, data, ok && id >= 0
}
