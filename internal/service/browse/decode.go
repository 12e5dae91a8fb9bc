package browse

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// Format defines how keys and values are shown.
type Format string

const (
	Text   Format = "text"   // unchanged
	JSON   Format = "json"   // like Text, but in JSON output, valid JSON is embedded rather than quoted
	Base64 Format = "base64" // base64-encoded
	Schema Format = "schema" // decoded to JSON using a schema registry
)

// Formats lists all formats.
var Formats = []string{string(Text), string(JSON), string(Base64), string(Schema)}

// ParseFormat returns the format with the given name. An empty name is also valid: it has the same effect as Text.
func ParseFormat(name string) (Format, error) {
	if name != "" && !slices.Contains(Formats, name) {
		return "", fmt.Errorf("invalid format %q: use text, json, base64 or schema", name)
	}
	return Format(name), nil
}

// maxSchemas limits the number of schemas that a Decoder caches.
const maxSchemas = 64

// missingTime is how long a Decoder remembers that an id has no schema.
const missingTime = 10 * time.Second

// Schemas returns the schema with an identity, or nil if there is none.
type Schemas func(context.Context, schema.Identity) (*schema.Schema, error)

// Part is the keys or the values of a topic. The same schema id can mean another schema in another part.
type Part struct {
	Topic string
	Key   bool
}

// KeysOf returns the part with a topic's keys.
func KeysOf(topic string) Part { return Part{Topic: topic, Key: true} }

// ValuesOf returns the part with a topic's values.
func ValuesOf(topic string) Part { return Part{Topic: topic} }

type idInPart struct {
	Part
	id int
}

type cachedSchema struct {
	schema *schema.Schema // nil if there was none
	asked  time.Time
}

// Decoder renders keys and values in a given format. Data that is not in that format is shown as text. A Decoder is not
// safe for concurrent use.
type Decoder struct {
	Format  Format
	Schemas Schemas     // needed only for the Schema format
	Form    schema.Form // of the JSON in the Schema format

	known map[idInPart]cachedSchema
	line  bytes.Buffer

	keyEnvelope, valueEnvelope envelope
}

// Decode returns a key or value rendered in d.Format, and whether the result is JSON. An error means that the registry
// did not respond, or is schema.ErrAmbiguous.
func (d *Decoder) Decode(ctx context.Context, of Part, data []byte) (shown []byte, isJSON bool, err error) {
	switch {
	case data == nil:
		return nil, false, nil
	case d.Format == JSON:
		return data, json.Valid(data) && utf8.Valid(data), nil
	case d.Format == Base64:
		return base64.StdEncoding.AppendEncode([]byte{}, data), false, nil
	case d.Format != Schema || SchemaID(data) == 0:
		return data, false, nil
	}
	s, err := d.Schema(ctx, of, SchemaID(data))
	if s == nil {
		return data, false, err
	}
	_, encoded, _ := schema.CutID(data)
	if decoded, err := s.Decode(encoded, d.Form); err == nil && utf8.Valid(decoded) {
		return decoded, true, nil
	}
	return data, false, nil
}

// SchemaID returns the schema id that a key or value starts with, or 0 if it has none.
func SchemaID(data []byte) int {
	id, _, _ := schema.CutID(data)
	return id
}

// Schema is like d.Schemas, but caches the result.
func (d *Decoder) Schema(ctx context.Context, of Part, id int) (*schema.Schema, error) {
	cached, known := d.known[idInPart{of, id}]
	if known && (cached.schema != nil || time.Since(cached.asked) < missingTime) {
		return cached.schema, nil
	}
	s, err := d.Schemas(ctx, schema.IdentityIn(of.Topic, of.Key, id))
	if err != nil {
		return nil, fmt.Errorf("read schema %d: %w", id, err)
	}
	if d.known == nil || len(d.known) >= maxSchemas {
		d.known = map[idInPart]cachedSchema{}
	}
	d.known[idInPart{of, id}] = cachedSchema{s, time.Now()}
	return s, nil
}

// record is the JSON form of a record. Data that is not valid UTF-8 goes in the base64 fields.
type record struct {
	Topic       string   `json:"topic"`
	Partition   int32    `json:"partition"`
	Offset      int64    `json:"offset"`
	Timestamp   int64    `json:"timestamp"`
	Key         any      `json:"key"`
	KeyBase64   string   `json:"key_base64,omitempty"`
	Value       any      `json:"value"`
	ValueBase64 string   `json:"value_base64,omitempty"`
	Headers     []header `json:"headers"`
}

type header struct {
	Key         string `json:"key"`
	Value       any    `json:"value"`
	ValueBase64 string `json:"value_base64,omitempty"`
}

// AppendJSON appends a record as one line of JSON.
func (d *Decoder) AppendJSON(ctx context.Context, to []byte, r *kgo.Record) ([]byte, error) {
	j := record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Headers: []header{}}
	var err error
	if j.Key, j.KeyBase64, err = d.field(ctx, KeysOf(r.Topic), r.Key); err != nil {
		return nil, err
	}
	if j.Value, j.ValueBase64, err = d.field(ctx, ValuesOf(r.Topic), r.Value); err != nil {
		return nil, err
	}
	for _, h := range r.Headers {
		one := header{Key: h.Key}
		one.Value, one.ValueBase64 = text(h.Value)
		j.Headers = append(j.Headers, one)
	}
	d.line.Reset()
	encoder := json.NewEncoder(&d.line)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(&j) // cannot fail: it writes only text, numbers and valid JSON to memory
	return append(to, d.line.Bytes()...), nil
}

// field converts a key or value for use in a JSON record. It sets at most one of two results: either value, which holds
// the data itself, or base, which holds the data in base64.
func (d *Decoder) field(ctx context.Context, of Part, data []byte) (value any, base string, err error) {
	shown, isJSON, err := d.Decode(ctx, of, data)
	switch {
	case err != nil:
		return nil, "", err
	case isJSON:
		return json.RawMessage(shown), "", nil
	case d.Format == Base64 && len(shown) > 0: // an empty base64 field would be omitted
		return nil, string(shown), nil
	}
	value, base = text(shown)
	return value, base, nil
}

func text(b []byte) (value any, base string) {
	switch {
	case b == nil:
		return nil, ""
	case !utf8.Valid(b):
		return nil, base64.StdEncoding.EncodeToString(b)
	}
	return string(b), ""
}
