package tables

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// part collects the keys or the values of a sample.
type part struct {
	objects, others    shape
	schemas            map[*connect.Schema]bool
	hasText, hasBinary bool // some content is no JSON
	flaw               error
}

type inference struct {
	survey
	keys, values           part
	isEnvelope, hasPayload bool
	format                 schema.Format
	history                history
	types                  TypeMix
}

// Infer returns the table that suits a sample of a topic's records.
func Infer(ctx context.Context, topic string, sample []Record, schemas browse.Schemas) (*Table, error) {
	in := &inference{survey: survey{notes: map[string]Note{}}}
	u := newUnpacker(schemas)
	sample = slices.Clone(sample)
	for i := range sample {
		if len(sample[i].Value) == 0 { // an empty value says nothing about the format
			sample[i].Value = nil
		}
	}
	keys := surveyBytes(sample, func(r Record) []byte { return r.Key })
	values := surveyBytes(sample, func(r Record) []byte { return r.Value })
	in.keys.hasBinary, in.values.hasBinary = keys.hasNoSchema, values.hasNoSchema
	types, keySchema := sampleTypes(topic, sample)
	if keySchema != nil {
		in.addSchema(&in.keys, keySchema)
	} else if !keys.hasNoSchema {
		in.addKeys(ctx, u, topic, sample)
	}
	var unread error
	if types != nil {
		in.addTyped(sample, types)
	} else if !values.hasNoSchema {
		unread = in.addValues(ctx, u, topic, sample)
	}
	if mayBeNumbers := values.likely != ""; unread != nil && !mayBeNumbers {
		return nil, unread
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	t := in.table(topic, len(sample))
	t.hasTypes, t.keySchema = types != nil, keySchema
	t.reconcile()
	t.noteBytes(KeyColumn, keys)
	t.noteBytes(ValueColumn, values)
	if unread != nil {
		t.unreadValues = fmt.Errorf("%w; %s", unread, t.formatRemedy(ValueColumn, values.likely))
	}
	if in.keys.flaw != nil {
		t.unreadKeys = surveyUnreadKeys(sample, in.keys.flaw)
	}
	return t, nil
}

// addValues fails only if the registry does not answer.
func (in *inference) addValues(ctx context.Context, u *unpacker, topic string, sample []Record) error {
	types := typeFinder{}
	for _, r := range sample {
		if r.Value == nil {
			continue
		}
		c, err := u.unpack(ctx, browse.ValuesOf(topic), r.Value)
		if _, isRegistry := errors.AsType[*RegistryError](err); isRegistry {
			return fmt.Errorf("the values of %s have a schema id: %w", topic, err)
		}
		in.history.mark(&r, c)
		if in.addValue(c, err); c.format == "" {
			continue
		}
		if t, err := types.find(ctx, &u.registry, topic, r.Value); err == nil {
			in.types.add(t)
		}
	}
	return nil
}

// addKeys stops at the first error. Many binary keys look as if they had a schema id. Without a registry, they stay bytes.
func (in *inference) addKeys(ctx context.Context, u *unpacker, topic string, sample []Record) {
	for _, r := range sample {
		if r.Key == nil {
			continue
		}
		c, err := u.unpack(ctx, browse.KeysOf(topic), r.Key)
		if in.add(&in.keys, c, err); err != nil {
			return
		}
	}
}

func (in *inference) addValue(c content, flaw error) {
	in.format = cmp.Or(in.format, c.format)
	in.history.add(c)
	if c.schema != nil {
		var isChange bool
		c.schema, isChange = c.rowSchema()
		in.isEnvelope = in.isEnvelope || isChange
	} else if event, isChange := parseChange(jsonscan.Trim(c.text)); isChange && event.source != nil {
		if in.isEnvelope, c.text = true, event.after; c.text == nil {
			return
		}
	}
	in.add(&in.values, c, flaw)
}

func (in *inference) add(p *part, c content, flaw error) {
	in.hasPayload = in.hasPayload || c.hasPayload
	switch json := jsonscan.Trim(c.text); {
	case flaw != nil:
		p.hasBinary, p.flaw = true, flaw
	case c.schema != nil:
		in.addSchema(p, c.schema)
	case !jsonscan.Valid(json):
		p.hasText = true
		p.hasBinary = p.hasBinary || !rows.IsText(c.text)
	case json[0] == '{':
		in.addJSON(&p.objects, json, 0)
	default:
		in.addJSON(&p.others, json, 1)
	}
}

func (in *inference) addSchema(p *part, s *connect.Schema) {
	if p.schemas[s] {
		return
	}
	if p.schemas == nil {
		p.schemas = map[*connect.Schema]bool{}
	}
	p.schemas[s] = true
	if t := typeOfSchema(s, 0); t.Kind == value.Row {
		in.addType(&p.objects, t, 0)
	} else {
		in.addType(&p.others, t, 0)
	}
}

// whole returns the type of all of a key or value.
func (in *inference) whole(p *part, column string) value.Type {
	hasObjects, hasOthers := p.objects.kinds != 0, p.others.kinds != 0
	t := value.Of(value.String)
	switch {
	case p.hasBinary:
		return value.Of(value.Bytes)
	case p.hasText || hasObjects == hasOthers:
	case hasObjects:
		t = in.typeOf(&p.objects, []string{column})
	default:
		t = in.typeOf(&p.others, []string{column})
	}
	if t.Kind == value.JSON {
		return value.Of(value.String)
	}
	return t
}

// hasNoFields is in the caveat of a table whose sampled values cannot be read.
const hasNoFields = " has no fields, because a value "

func (in *inference) table(topic string, sampled int) *Table {
	whole := value.Of(value.String)
	if in.values.objects.kinds == 0 {
		whole = in.whole(&in.values, ValueColumn)
	}
	t := newTable(topic, in.fieldsOf(&in.values.objects, nil), in.whole(&in.keys, KeyColumn), whole)
	t.IsEnvelope, t.HasPayload, t.SchemaFormat = in.isEnvelope, in.hasPayload, in.format
	t.Sampled, t.notes, t.history = sampled, in.notes, in.history
	if t.IsEnvelope {
		t.Read, t.isTableByEvents = CurrentRows, true
	}
	if names := in.types.Names(); names != "" && t.Column(TypeColumn) == nil {
		t.notes[TypeColumn] = Note{types: names}
	}
	if in.values.flaw != nil && in.values.objects.kinds == 0 {
		t.Caveats = append(t.Caveats, fmt.Sprint(topic, hasNoFields, in.values.flaw))
	}
	return t
}
