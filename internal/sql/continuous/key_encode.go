package continuous

import (
	"context"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// KeyEncoder writes the keys that have a registered schema. It is not safe for concurrent use.
type KeyEncoder struct {
	plan     *Plan
	registry convert.Registry
	write    keyWriter // nil before the first key
}

// NewKeyEncoder returns nil if the keys have no schema. Output.AppendKey writes those.
func (p *Plan) NewKeyEncoder(registry convert.Registry) *KeyEncoder {
	if p.keySchema == 0 {
		return nil
	}
	return &KeyEncoder{plan: p, registry: registry}
}

// Append takes an empty buffer, and the result of Output.KeyParts. The error is a *connect.RetryError if the registry does not answer.
func (e *KeyEncoder) Append(ctx context.Context, b []byte, parts []value.Value) ([]byte, error) {
	if e.write == nil {
		write, err := e.plan.newKeyWriter(ctx, e.plan.keySchema, e.registry)
		if err != nil {
			return nil, err
		}
		e.write = write
	}
	return e.write(ctx, b, parts)
}

// newKeyConverter returns an encoder for Protobuf or JSON Schema. It either follows the latest schema of the keys, or registers one.
func (p *Plan) newKeyConverter(columns []value.Field, of schema.Format, follows bool, registry convert.Registry) (_ *Encoder, err error) {
	e := &Encoder{plan: p, format: followPrefix + string(of), row: value.Type{Kind: value.Row, Fields: columns}, isPrepared: !follows}
	if e.schema, err = (connectDesign{allowsUnscaled: follows}).structSchema(wire.QueryKeyType, columns); err != nil {
		return nil, p.unfitForSchemas(err)
	}
	return e, e.openConverter(follows, convert.Options{Key: true, Registry: registry})
}

// keyWriter appends a key with its schema id.
type keyWriter func(ctx context.Context, b []byte, parts []value.Value) ([]byte, error)

// newKeyWriter fails if the keys cannot have the schema with an id.
func (p *Plan) newKeyWriter(ctx context.Context, id int, registry convert.Registry) (keyWriter, error) {
	subjects, err := openSubjects(registry)
	if err != nil {
		return nil, err
	} else if subjects == nil {
		return nil, fmt.Errorf("its keys have the schema %d, but the worker has no schema registry", id)
	}
	s, _, err := subjects.Schema(ctx, schema.IdentityIn(p.Output.Topic, true, id))
	if err != nil {
		return nil, fmt.Errorf("read the schema %d of its keys: %w", id, err)
	}
	if s.Avro() == nil {
		return p.convertedKeyWriter(ctx, id, s.Format(), registry)
	}
	row := value.Type{Kind: value.Row, Fields: p.keyPlan().Columns}
	for _, f := range s.Avro().Fields() {
		if !slices.Contains(value.Names(row.Fields), f.Name()) {
			return nil, fmt.Errorf("its field %s is no part of the key", value.QuoteName(f.Name()))
		}
	}
	write, err := avroPlace{from: row, to: s.Avro()}.writer()
	return func(_ context.Context, b []byte, parts []value.Value) ([]byte, error) {
		return write(schema.AppendID(b, id), value.NewNested(value.Row, parts))
	}, err
}

func (p *Plan) convertedKeyWriter(ctx context.Context, id int, format schema.Format, registry convert.Registry) (keyWriter, error) {
	keys, err := p.newKeyConverter(p.keyColumnsWithRoom(), format, true, registry)
	if err == nil {
		err = keys.prepare(ctx)
	}
	if err != nil {
		return nil, err
	}
	keys.isPrepared = true
	return func(ctx context.Context, b []byte, parts []value.Value) ([]byte, error) {
		key, err := keys.Append(ctx, b, parts)
		if err == nil && browse.SchemaID(key) != id {
			return nil, fmt.Errorf("the latest version of %s is no longer the schema %d, so equal keys would differ; delete the later versions",
				keySubject(p.Output.Topic), id)
		}
		return key, err
	}, nil
}
