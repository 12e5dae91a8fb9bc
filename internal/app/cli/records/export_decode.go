package records

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// maxDecoders limits the schemas that a recordDecoder caches.
const maxDecoders = 64

type decodeFunc = func([]byte) (*connect.Schema, any, error)

// recordDecoder reads each record with the converter that suits it.
type recordDecoder struct {
	*browse.Decoder
	plain, enveloped convert.Converter
	registered       map[*schema.Schema]decodeFunc
	objects          rows.ObjectReader
	asJSON           decodeFunc // readJSON, which would allocate at each use as a method value
	record           connect.Record
}

func newRecordDecoder(formats *browse.Decoder) (_ *recordDecoder, err error) {
	d := &recordDecoder{Decoder: formats, registered: map[*schema.Schema]decodeFunc{}}
	d.asJSON = d.readJSON
	config := map[string]string{convert.ExactOption: "true"}
	if d.enveloped, err = convert.New("JsonConverter", config, convert.Options{}); err != nil {
		return nil, err
	}
	config["schemas.enable"] = "false"
	d.plain, err = convert.New("JsonConverter", config, convert.Options{})
	return d, err
}

// decode returns a record with typed values. A value that it cannot decode stays text or bytes, and flaw says why. The
// record shares r's bytes, and is valid until the next call.
func (d *recordDecoder) decode(ctx context.Context, r *kgo.Record) (decoded *connect.Record, flaw, err error) {
	d.record = withoutData(r)
	decoded = &d.record
	key, keyErr := d.choose(ctx, browse.KeysOf(r.Topic), r.Key)
	value, valueErr := d.choose(ctx, browse.ValuesOf(r.Topic), r.Value)
	if err := cmp.Or(keyErr, valueErr); err != nil {
		return nil, nil, fmt.Errorf("%w; if the records have no schema, add --decode json", err)
	}
	if decoded.KeySchema, decoded.Key, flaw = key(r.Key); flaw != nil {
		decoded.KeySchema, decoded.Key = nil, r.Key
	}
	if decoded.ValueSchema, decoded.Value, flaw = value(r.Value); flaw != nil {
		decoded.ValueSchema, decoded.Value, _ = asText(r.Value)
	}
	return decoded, flaw, nil
}

// withoutData returns a record that lacks only the key, the value and the headers.
func withoutData(r *kgo.Record) connect.Record {
	return connect.Record{Topic: r.Topic, Partition: &r.Partition, Offset: &r.Offset, Timestamp: r.Timestamp}
}

// isFramed reports whether the decoder asks the registry about data.
func (d *recordDecoder) isFramed(data []byte) bool {
	return d.Format == browse.Schema && browse.SchemaID(data) != 0
}

func (d *recordDecoder) choose(ctx context.Context, of browse.Part, data []byte) (decodeFunc, error) {
	detects := d.Format == browse.Schema
	switch {
	case data == nil:
		return asNull, nil
	case d.isFramed(data):
		return d.withSchema(ctx, of, browse.SchemaID(data))
	case detects && bytes.HasPrefix(data, []byte(`{"schema":`)):
		return d.asEnvelope, nil
	case of.Key || d.Format == browse.Base64:
		return asBytes, nil
	case d.Format == browse.JSON && len(data) > 0, detects && bytes.HasPrefix(bytes.TrimSpace(data), []byte("{")):
		return d.asJSON, nil
	}
	return asText, nil
}

// decodesTo returns a function that fails with err.
func decodesTo(err error) decodeFunc {
	return func([]byte) (*connect.Schema, any, error) { return nil, nil, err }
}

func asNull([]byte) (*connect.Schema, any, error) { return nil, nil, nil }

func asBytes(data []byte) (*connect.Schema, any, error) { return nil, data, nil }

func asText(data []byte) (*connect.Schema, any, error) {
	if !rows.IsText(data) {
		return asBytes(data)
	}
	return nil, string(data), nil
}

// readJSON is only for a record's value, since a key cannot be a rows.Object.
func (d *recordDecoder) readJSON(data []byte) (*connect.Schema, any, error) {
	if object, ok := d.objects.Read(data); ok {
		return nil, object, nil
	}
	return d.plain.Decode(data)
}

func (d *recordDecoder) asEnvelope(data []byte) (*connect.Schema, any, error) {
	if described, value, err := d.enveloped.Decode(data); err == nil {
		return described, value, nil
	}
	return d.plain.Decode(data)
}

func (d *recordDecoder) withSchema(ctx context.Context, of browse.Part, id int) (decodeFunc, error) {
	s, err := d.Schema(ctx, of, id)
	if s == nil {
		return decodesTo(fmt.Errorf("the registry has no schema with the id %d", id)), err
	}
	if d.registered[s] == nil {
		if len(d.registered) >= maxDecoders {
			clear(d.registered)
		}
		d.registered[s] = d.newDecodeFunc(s)
	}
	return d.registered[s], nil
}

// newDecodeFunc falls back on a value's JSON if the converter refuses it, as for a JSON Schema without a fixed structure.
func (d *recordDecoder) newDecodeFunc(s *schema.Schema) decodeFunc {
	typed, err := convert.ExactDecoder(s)
	if err != nil {
		typed = decodesTo(err)
	}
	return func(data []byte) (*connect.Schema, any, error) {
		_, data, _ = schema.CutID(data)
		described, value, err := typed(data)
		if err != nil && s.Format() == schema.JSON {
			return d.plain.Decode(data)
		}
		return described, value, err
	}
}
