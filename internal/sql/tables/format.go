package tables

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/planversion"
)

// maxConverters limits the schemas for which an unpacker keeps a converter.
const maxConverters = 64

type convertFunc = func([]byte) (*connect.Schema, any, error)

// RegistryError means that the schema registry did not answer. It says nothing about the record.
type RegistryError struct{ Err error }

func (e *RegistryError) Error() string { return e.Err.Error() }
func (e *RegistryError) Unwrap() error { return e.Err }

// content is a key or a value without its framing. It has either a schema and a typed value, or text that may be JSON.
type content struct {
	schema     *connect.Schema
	typed      any
	text       []byte
	format     schema.Format // of its registered schema, if it had one
	hasPayload bool

	registered *schema.Schema // set if that has decoded it
	id         int

	// These are set by a convert.Reader.
	outline *convert.Outline
	unknown []int
	encoded []byte
}

// unpacker recognizes the format of each key and value. It is not safe for concurrent use.
type unpacker struct {
	registry   browse.Decoder
	version    planversion.Version
	isLiteral  bool // the fields schema and payload are data, as they are for Flink's format json
	converters map[*schema.Schema]convertFunc
	readers    map[*schema.Schema]*convert.Reader
	payloads   convert.Converter
	writer     jsonWriter

	// projection applies to the values, and not the keys, with the schema id projected. A Decoder sets both.
	projection *convert.Projection
	projected  int
}

func newUnpacker(schemas browse.Schemas) *unpacker {
	return &unpacker{registry: browse.Decoder{Schemas: schemas}, converters: map[*schema.Schema]convertFunc{}}
}

// isPlain reports whether the start of some data rules out any framing.
func isPlain(data []byte) bool {
	const wrapper = `{"schema":`
	return len(data) > len(wrapper) && data[0] != 0 && string(data[:len(wrapper)]) != wrapper
}

// unpack takes data that is not nil. An error other than a *RegistryError completes the sentence "the value …".
func (u *unpacker) unpack(ctx context.Context, of browse.Part, data []byte) (content, error) {
	if len(data) > 0 && data[0] == 0 && browse.SchemaID(data) != 0 {
		return u.unframe(ctx, of, data)
	}
	if u.isLiteral || !bytes.HasPrefix(data, []byte(`{"schema":`)) || !isPayloadWrapper(jsonscan.Trim(data)) {
		return content{text: data}, nil
	}
	if u.payloads == nil {
		var err error
		if u.payloads, err = convert.New("JsonConverter", map[string]string{convert.ExactOption: "true"}, convert.Options{}); err != nil {
			return content{}, err
		}
	}
	described, typed, err := u.payloads.Decode(data)
	if err != nil {
		return content{}, errors.New("does not match the schema that it carries")
	} else if described == nil {
		return content{text: jsonscan.Member(jsonscan.Trim(data), "payload"), hasPayload: true}, nil
	}
	return content{schema: described, typed: typed, hasPayload: true}, nil
}

// isPayloadWrapper reports whether JSON has only a schema and a payload, as JsonConverter writes them.
func isPayloadWrapper(json []byte) bool {
	hasPayload := false
	err := jsonscan.Members(json, func(name, member []byte) error {
		isSchema := string(name) == "schema" && (member[0] == 'n' || bytes.Contains(member, []byte(`"type"`)) && member[0] == '{')
		if hasPayload = hasPayload || string(name) == "payload"; !isSchema && string(name) != "payload" {
			return errors.ErrUnsupported
		}
		return nil
	})
	return err == nil && hasPayload
}

func (u *unpacker) unframe(ctx context.Context, of browse.Part, data []byte) (content, error) {
	id, encoded, _ := schema.CutID(data)
	if u.registry.Schemas == nil {
		return content{}, errors.New("has a schema id, but there is no schema registry")
	}
	s, err := u.registry.Schema(ctx, of, id)
	if err != nil {
		return content{}, &RegistryError{err}
	} else if s == nil {
		return content{}, errors.New("has a schema id that the registry does not know")
	}
	if s.Format() != schema.JSON && u.version.Has(planversion.SchemaResolution) {
		var projection *convert.Projection
		if !of.Key && id == u.projected {
			projection = u.projection
		}
		read, err := u.reader(s).Read(encoded, projection)
		if err != nil {
			return content{}, fmt.Errorf("does not match its schema, which has the id %d", id)
		}
		return contentOf(read, s, id, encoded), nil
	}
	described, typed, err := u.converter(s)(encoded)
	switch {
	case s.Format() == schema.JSON && (err != nil || described == nil || described.Type == connect.TypeMap):
		return content{text: encoded, format: s.Format()}, nil // the schema has no fixed structure
	case err != nil:
		return content{}, fmt.Errorf("does not match its schema, which has the id %d", id)
	}
	return content{schema: described, typed: typed, format: s.Format(), registered: s, id: id}, nil
}

func contentOf(read convert.Reading, s *schema.Schema, id int, encoded []byte) content {
	return content{schema: read.Outline.Schema, typed: read.Value, format: s.Format(), registered: s, id: id,
		outline: read.Outline, unknown: read.Unknown, encoded: encoded}
}

func (u *unpacker) reader(s *schema.Schema) *convert.Reader {
	if known := u.readers[s]; known != nil {
		return known
	}
	if u.readers == nil || len(u.readers) >= maxConverters {
		u.readers = map[*schema.Schema]*convert.Reader{}
	}
	u.readers[s] = convert.NewReader(s)
	return u.readers[s]
}

func (u *unpacker) converter(s *schema.Schema) convertFunc {
	if known := u.converters[s]; known != nil {
		return known
	}
	if len(u.converters) >= maxConverters {
		clear(u.converters)
	}
	decode, err := convert.LiteralDecoder(s)
	if err != nil {
		decode = func([]byte) (*connect.Schema, any, error) { return nil, nil, err }
	}
	u.converters[s] = decode
	return decode
}

// json returns content as text, which is valid until the next call. Of typed content, it has at least the wanted fields.
func (u *unpacker) json(c content, wanted *node) ([]byte, error) {
	if c.schema == nil {
		return c.text, nil
	}
	w := u.newWriter()
	w.write(c.schema, c.typed, wanted)
	return w.result()
}

// newWriter reuses the buffer of the last one.
func (u *unpacker) newWriter() *jsonWriter {
	u.writer = jsonWriter{b: u.writer.b[:0]}
	return &u.writer
}

// change is a change event of Debezium. The rows are nil if it has none.
type change struct {
	op                    byte
	before, after, source []byte
}

// parseChange reports false for what is no change event.
func parseChange(json []byte) (c change, isChange bool) {
	hasRow := false
	err := jsonscan.Members(json, func(name, member []byte) error {
		object := member
		if member[0] != '{' {
			object = nil
		}
		switch string(name) {
		case "op":
			if len(member) == len(`"c"`) && member[0] == '"' {
				c.op = member[1]
			}
		case "before":
			c.before, hasRow = object, true
		case "after":
			c.after, hasRow = object, true
		case "source":
			c.source = object
		}
		return nil
	})
	isKnown := hasRow && bytes.IndexByte([]byte("crud"), c.op) >= 0 || c.op == 't' || c.op == 'm'
	return c, err == nil && isKnown
}

// rowSchema returns the schema of the rows in typed content, and whether that is a change event.
func (c content) rowSchema() (_ *connect.Schema, isChange bool) {
	if debezium.IsEvent(c.typed) {
		return c.schema.Fields[c.schema.Field("after")].Schema, true
	}
	return c.schema, false
}
