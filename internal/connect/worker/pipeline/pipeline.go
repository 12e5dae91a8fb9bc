package worker

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/transform"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// The stages at which processing a record can fail. They use Kafka Connect's names, which tools recognize.
const (
	transforming     = "TRANSFORMATION"
	convertingKey    = "KEY_CONVERTER"
	convertingValue  = "VALUE_CONVERTER"
	convertingHeader = "HEADER_CONVERTER"
	putting          = "TASK_PUT"
	producing        = "KAFKA_PRODUCE"
)

// recordError is an error that concerns a single record.
type recordError struct {
	stage string
	class string // the Java class that does this work in Kafka Connect
	err   error
}

func (e *recordError) Error() string { return e.err.Error() }
func (e *recordError) Unwrap() error { return e.err }

// pipeline converts and transforms the records of a task.
type pipeline struct {
	key, value, header    convert.Converter
	classes               map[string]string // the converter classes, by stage
	chain                 transform.Chain
	tolerant              bool // bad records are skipped
	logErrors, logRecords bool
	logger                *slog.Logger
	activity              *Activity
	skipped               *skipLog
	lastHeaders           [4]encodedHeader
}

func newPipeline(config connect.Config, registry convert.Registry, logger *slog.Logger, activity *Activity) (*pipeline, error) {
	p := &pipeline{
		classes: map[string]string{convertingKey: convert.Class(config["key.converter"]), convertingValue: convert.Class(config["value.converter"]),
			convertingHeader: convert.Class(config["header.converter"])},
		tolerant: config["errors.tolerance"] == "all", logErrors: config.Bool("errors.log.enable"), logRecords: config.Bool("errors.log.include.messages"), logger: logger, activity: activity,
	}
	var err error
	if p.key, err = newConverter(config, "key.converter", registry); err != nil {
		return nil, err
	}
	if p.value, err = newConverter(config, "value.converter", registry); err != nil {
		return nil, err
	}
	if p.header, err = newConverter(config, "header.converter", registry); err != nil {
		return nil, err
	}
	p.chain, err = transform.New(config)
	return p, err
}

// newConverter returns the converter that an option such as key.converter names. The converter's own options begin with
// "key.converter.".
func newConverter(config connect.Config, option string, registry convert.Registry) (convert.Converter, error) {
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

// newUpsertKeys returns the default converter for the keys of upserts. Bytes do not identify a row if they contain a schema or its id.
func newUpsertKeys(config connect.Config, registry convert.Registry) (convert.Converter, error) {
	own := converterOptions(config, "value.converter")
	if exact, isSet := config["key.converter."+convert.ExactOption]; isSet {
		own[convert.ExactOption] = exact
	}
	return convert.NewForAnyKey(config["value.converter"], own, registry)
}

// toKafka transforms and encodes a record. It returns nil if a transformation has dropped the record.
func (p *pipeline) toKafka(r *connect.Record) (*kgo.Record, error) {
	r, err := p.transform(r)
	if r == nil || err != nil {
		return nil, err
	}
	result := &kgo.Record{Topic: r.Topic, Partition: anyPartition, Timestamp: r.Timestamp}
	if r.Partition != nil {
		result.Partition = *r.Partition
	}
	if result.Key, err = convert.ForTopic(p.key, r.Topic).Encode(r.KeySchema, r.Key); err != nil {
		return nil, p.failed(convertingKey, err)
	}
	if result.Value, err = convert.ForTopic(p.value, r.Topic).Encode(r.ValueSchema, r.Value); err != nil {
		return nil, p.failed(convertingValue, err)
	}
	result.Headers = slices.Grow(result.Headers, len(r.Headers))
	for i, h := range r.Headers {
		value, err := p.encodeHeader(i, h)
		if err != nil {
			return nil, p.failed(convertingHeader, err)
		}
		result.Headers = append(result.Headers, kgo.RecordHeader{Key: h.Name, Value: value})
	}
	return result, nil
}

// encodedHeader is a header's text, and its encoding.
type encodedHeader struct {
	schema *connect.Schema
	text   string
	bytes  []byte
}

// encodeHeader encodes a record's ith header. Sources often give all records the same headers, which then share their bytes.
func (p *pipeline) encodeHeader(i int, h connect.Header) ([]byte, error) {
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

// fromKafka decodes and transforms a record. It returns nil if a transformation has dropped the record.
func (p *pipeline) fromKafka(r *kgo.Record) (*connect.Record, error) {
	result := &connect.Record{Topic: r.Topic, Partition: &r.Partition, Offset: &r.Offset, Origin: r.Topic, Timestamp: r.Timestamp}
	var err error
	if result.KeySchema, result.Key, err = convert.ForTopic(p.key, r.Topic).Decode(r.Key); err != nil {
		return nil, p.failed(convertingKey, err)
	}
	if result.ValueSchema, result.Value, err = convert.ForTopic(p.value, r.Topic).Decode(r.Value); err != nil {
		return nil, p.failed(convertingValue, err)
	}
	for _, h := range r.Headers {
		schema, value, err := p.header.Decode(h.Value)
		if err != nil {
			return nil, p.failed(convertingHeader, err)
		}
		result.Headers = append(result.Headers, connect.Header{Name: h.Key, Schema: schema, Value: value})
	}
	return p.transform(result)
}

func (p *pipeline) transform(r *connect.Record) (*connect.Record, error) {
	result, err := p.chain.Apply(r)
	failed, ok := errors.AsType[*transform.Error](err)
	if !ok {
		return result, err
	}
	if _, skip := failed.Err.(transform.Skip); skip {
		p.activity.Skipped.Add(1)
		p.skipped.add(r.Topic, err)
		return nil, nil
	}
	return nil, &recordError{transforming, failed.Class, err}
}

func (p *pipeline) failed(stage string, err error) error {
	return &recordError{stage, p.classes[stage], err}
}

// tolerate counts and logs a record's error, and reports whether the task can skip the record. For a
// *connect.RetryError, it just returns false, because the record may be valid.
func (p *pipeline) tolerate(err error, topic string, record any) bool {
	var temporary *connect.RetryError
	if errors.As(err, &temporary) {
		return false
	}
	p.activity.Errors.Add(1)
	p.activity.LastError.Store(time.Now().UnixMilli())
	if p.tolerant {
		p.activity.Skipped.Add(1)
	}
	if p.logErrors {
		p.activity.Logged.Add(1)
		attributes := []any{"topic", topic, "error", err}
		if p.logRecords {
			attributes = append(attributes, "record", excerpt(record))
		}
		p.logger.Error("cannot process a record", attributes...)
	} else if p.tolerant {
		p.skipped.add(topic, err)
	}
	return p.tolerant
}

// excerpt returns the beginning of a record as text.
func excerpt(record any) string {
	if r, ok := record.(*kgo.Record); ok {
		return fmt.Sprintf("key %.1000q, value %.1000q", r.Key, r.Value)
	}
	text := fmt.Sprint(record)
	return text[:min(len(text), 1000)]
}

// anyPartition lets the partitioner choose the partition of a record.
const anyPartition = -1

// newPartitioner returns a partitioner that respects a partition that is already set on a record. For all other
// records, it chooses a partition the way Java clients do.
func newPartitioner() kgo.Partitioner {
	return kit.ExplicitPartitioner{Partitioner: kgo.StickyKeyPartitioner(nil)}
}

// deadLetter returns the record for the dead letter queue: a copy of the original. If withContext is set, deadLetter
// adds headers that describe the error.
func deadLetter(r *kgo.Record, topic, connector string, task int, cause *recordError, withContext bool) *kgo.Record {
	letter := &kgo.Record{Topic: topic, Partition: anyPartition, Key: r.Key, Value: r.Value, Headers: r.Headers[:len(r.Headers):len(r.Headers)], Timestamp: time.Now()}
	if !withContext {
		return letter
	}
	for _, h := range [][2]string{
		{"topic", r.Topic},
		{"partition", strconv.Itoa(int(r.Partition))},
		{"offset", strconv.FormatInt(r.Offset, 10)},
		{"connector.name", connector},
		{"task.id", strconv.Itoa(task)},
		{"stage", cause.stage},
		{"class.name", cause.class},
		{"exception.class.name", "org.apache.kafka.connect.errors.DataException"},
		{"exception.message", cause.Error()},
		{"exception.stacktrace", trace(cause)},
	} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__connect.errors." + h[0], Value: []byte(h[1])})
	}
	return letter
}
