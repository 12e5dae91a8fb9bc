// Package pipeline turns a connector's records into Kafka's and back. It owns the connector's converters and its chain of
// transformations, and says at which stage a record has failed. The caller decides what to do with such a record.
package pipeline

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transform"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// The stages at which processing a record can fail. They use Kafka Connect's names, which tools recognize.
const (
	Transforming     = "TRANSFORMATION"
	ConvertingKey    = "KEY_CONVERTER"
	ConvertingValue  = "VALUE_CONVERTER"
	ConvertingHeader = "HEADER_CONVERTER"
	Putting          = "TASK_PUT"
	Producing        = "KAFKA_PRODUCE"
)

// Error is an error that concerns a single record.
type Error struct {
	Stage string
	Class string // the Java class that does this work in Kafka Connect
	Err   error
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// Pipeline converts and transforms the records of a task. It is not safe for concurrent use.
type Pipeline struct {
	// OnSkip gets each record that a transformation leaves out with a transform.Skip. It can be nil.
	OnSkip func(topic string, reason error)

	key, value, header convert.Converter
	classes            map[string]string // the converter classes, by stage
	chain              transform.Chain
	lastHeaders        [4]encodedHeader
	types              types
}

// New returns the pipeline of a connector's complete configuration.
func New(config connect.Config, registry convert.Registry) (*Pipeline, error) {
	p := &Pipeline{classes: map[string]string{
		ConvertingKey:    convert.Class(config["key.converter"]),
		ConvertingValue:  convert.Class(config["value.converter"]),
		ConvertingHeader: convert.Class(config["header.converter"]),
	}}
	var err error
	if p.key, err = NewConverter(config, "key.converter", registry); err != nil {
		return nil, err
	}
	if p.value, err = NewConverter(config, "value.converter", registry); err != nil {
		return nil, err
	}
	if p.header, err = NewConverter(config, "header.converter", registry); err != nil {
		return nil, err
	}
	p.types.read, p.types.keys = config.List(host.TypesOptionName), map[string]*connect.Schema{}
	p.chain, err = transform.New(config)
	return p, err
}

// NewConverter returns the converter that an option such as key.converter names. The converter's own options begin with
// "key.converter.".
func NewConverter(config connect.Config, option string, registry convert.Registry) (convert.Converter, error) {
	own := converterOptions(config, option)
	c, err := convert.New(config[option], own, convert.Options{Key: option == "key.converter", Registry: registry})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", option, err)
	}
	return c, nil
}

func converterOptions(config connect.Config, option string) map[string]string {
	own := map[string]string{}
	for key, value := range config {
		if name, ok := strings.CutPrefix(key, option+"."); ok {
			own[name] = value
		}
	}
	return own
}

// UseUpsertKeys sets the default converter for the keys of upserts. Bytes do not identify a row if they contain a schema or its id.
func (p *Pipeline) UseUpsertKeys(config connect.Config, registry convert.Registry) (err error) {
	p.key, err = NewUpsertKeyConverter(config, registry)
	return err
}

// NewUpsertKeyConverter returns the converter that UseUpsertKeys sets.
func NewUpsertKeyConverter(config connect.Config, registry convert.Registry) (convert.Converter, error) {
	own := converterOptions(config, "value.converter")
	if exact, isSet := config["key.converter."+convert.ExactOption]; isSet {
		own[convert.ExactOption] = exact
	}
	return convert.NewForAnyKey(config["value.converter"], own, registry)
}

// ToKafka transforms and encodes a record. It returns nil if a transformation has dropped the record.
func (p *Pipeline) ToKafka(r *connect.Record) (*kgo.Record, error) {
	r, err := p.Transform(r)
	if r == nil || err != nil {
		return nil, err
	}
	result := &kgo.Record{Topic: r.Topic, Partition: AnyPartition, Timestamp: r.Timestamp}
	if r.Partition != nil {
		result.Partition = *r.Partition
	}
	if result.Key, err = convert.ForTopic(p.key, r.Topic).Encode(r.KeySchema, r.Key); err != nil {
		return nil, p.failed(ConvertingKey, err)
	}
	if result.Value, err = convert.ForTopic(p.value, r.Topic).Encode(r.ValueSchema, r.Value); err != nil {
		return nil, p.failed(ConvertingValue, err)
	}
	result.Headers = slices.Grow(result.Headers, len(r.Headers)+1)
	for i, h := range r.Headers {
		value, err := p.encodeHeader(i, h)
		if err != nil {
			return nil, p.failed(ConvertingHeader, err)
		}
		result.Headers = append(result.Headers, kgo.RecordHeader{Key: h.Name, Value: value})
	}
	p.addTypes(r, result)
	return result, nil
}

// encodedHeader is a header's text, and its encoding.
type encodedHeader struct {
	schema *connect.Schema
	text   string
	bytes  []byte
}

// encodeHeader encodes a record's ith header. Sources often give all records the same headers, which then share their bytes.
func (p *Pipeline) encodeHeader(i int, h connect.Header) ([]byte, error) {
	text, isText := h.Value.(string)
	if !isText || i >= len(p.lastHeaders) {
		return p.header.Encode(h.Schema, h.Value)
	}
	if last := &p.lastHeaders[i]; last.bytes == nil || last.schema != h.Schema || last.text != text {
		bytes, err := p.header.Encode(h.Schema, h.Value)
		if err != nil {
			return nil, err
		}
		*last = encodedHeader{h.Schema, text, bytes}
	}
	return p.lastHeaders[i].bytes, nil
}

// FromKafka decodes and transforms a record. It returns nil if a transformation has dropped the record.
func (p *Pipeline) FromKafka(r *kgo.Record) (*connect.Record, error) {
	result := &connect.Record{Topic: r.Topic, Partition: &r.Partition, Offset: &r.Offset, Origin: r.Topic, Timestamp: r.Timestamp}
	types, isResult := p.typesOf(r)
	var err error
	if result.KeySchema, result.Key, err = decode(p.key, r.Topic, types.Key, r.Key); err != nil {
		return nil, p.failed(ConvertingKey, err)
	}
	if _, isRaw := result.Key.([]byte); isRaw && isResult {
		result.KeySchema = resultKey
	}
	if result.ValueSchema, result.Value, err = decode(p.value, r.Topic, types.Value, r.Value); err != nil {
		return nil, p.failed(ConvertingValue, err)
	}
	for _, h := range r.Headers {
		if h.Key == record.TypesHeader || h.Key == record.SupersededHeader { // no part of a sink's output
			continue
		}
		schema, value, err := p.header.Decode(h.Value)
		if err != nil {
			return nil, p.failed(ConvertingHeader, err)
		}
		result.Headers = append(result.Headers, connect.Header{Name: h.Key, Schema: schema, Value: value})
	}
	return p.Transform(result)
}

// Transform applies the transformations. It returns nil if one has dropped the record.
func (p *Pipeline) Transform(r *connect.Record) (*connect.Record, error) {
	result, err := p.chain.Apply(r)
	failed, ok := errors.AsType[*transform.Error](err)
	if !ok {
		return result, err
	}
	if _, skip := failed.Err.(transform.Skip); skip {
		if p.OnSkip != nil {
			p.OnSkip(r.Topic, err)
		}
		return nil, nil
	}
	return nil, &Error{Transforming, failed.Class, err}
}

// Route is like Transform for a record that only probes where those of its topic go. It does not call OnSkip.
func (p *Pipeline) Route(probe *connect.Record) (*connect.Record, error) { return p.chain.Apply(probe) }

// Observe is transform.Chain.Observed for the pipeline's transformations.
func (p *Pipeline) Observe(observe func(step int, r *connect.Record)) {
	p.chain = p.chain.Observed(observe)
}

// EncodeKey encodes a key without transforming it.
func (p *Pipeline) EncodeKey(topic string, schema *connect.Schema, key any) ([]byte, error) {
	return convert.ForTopic(p.key, topic).Encode(schema, key)
}

// Decode decodes a key and a value without transforming them.
func (p *Pipeline) Decode(topic string, key, value []byte) (r *connect.Record, err error) {
	r = &connect.Record{Topic: topic}
	if r.KeySchema, r.Key, err = convert.ForTopic(p.key, topic).Decode(key); err != nil {
		return nil, err
	}
	r.ValueSchema, r.Value, err = convert.ForTopic(p.value, topic).Decode(value)
	return r, err
}

func (p *Pipeline) failed(stage string, err error) error {
	return &Error{stage, p.classes[stage], err}
}

// AnyPartition lets the partitioner choose the partition of a record.
const AnyPartition = -1
