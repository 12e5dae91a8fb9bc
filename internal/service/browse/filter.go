package browse

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	batch "github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// FilterHelp describes filters, for help texts.
const FilterHelp = `A filter is either words, which must all occur in the key, the value or the headers, or an
expression in CEL, such as: value.status == "DECLINED" && value.amount > 500. Expressions can use key, value, headers,
partition, offset, time, now, size and schema (the id of the value's schema, or 0). Words match in any case, and
whatever their JSON escapes. Put several words in double quotes to find them as a phrase.`

// maxFilter is the maximum length of a filter in bytes.
const maxFilter = 1024

// Record is a record that was read. Its bytes are valid only until the function that receives it returns.
type Record struct {
	batch.Record
	Topic     string
	Partition int32
	// Transaction is Aborted or Open if consumers that read only committed records do not see this one.
	Transaction string
	Masked      bool // a Mask has changed it
	// ProducerID and Codec are those of the record's batch. Only a Source without OnlyKey sets them.
	ProducerID int64
	Codec      batch.Codec

	headers []batch.Header // if the record comes from a kgo.Record, or a Mask has changed its headers

	keyMeaning, valueMeaning *schema.Meaning // a Mask sets them, because it removes the schema's id
}

// Values of Record.Transaction.
const (
	Aborted = "aborted"
	Open    = "open"
)

// maxHeaders limits the number of headers in a record. A small compressed batch can expand to millions of headers.
const maxHeaders = 10_000

// HeaderCount returns the number of headers.
func (r *Record) HeaderCount() int { return max(len(r.headers), r.Record.HeaderCount()) }

// Headers returns the record's headers, or none if there are too many.
func (r *Record) Headers() []batch.Header {
	if r.headers != nil || r.HeaderCount() > maxHeaders {
		return r.headers
	}
	return r.Record.Headers()
}

// Header returns the value of the first header with a key.
func (r *Record) Header(key string) (value []byte, found bool) {
	if r.headers == nil {
		return r.Record.Header(key)
	}
	for _, h := range r.headers {
		if h.Key == key {
			return h.Value, true
		}
	}
	return nil, false
}

// Kafka returns the record as the Kafka client represents it. The result shares the record's bytes.
func (r *Record) Kafka(topic string) (*kgo.Record, error) {
	if r.HeaderCount() > maxHeaders {
		return nil, fmt.Errorf("record %s/%d/%d has more than %d headers", topic, r.Partition, r.Offset, maxHeaders)
	}
	k := &kgo.Record{Topic: topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Time(), Key: r.Key,
		Value: r.Value}
	for _, h := range r.Headers() {
		k.Headers = append(k.Headers, kgo.RecordHeader(h))
	}
	return k, nil
}

// FilterError is a mistake in a filter.
type FilterError struct {
	Message  string
	Position int // 1-based character position; 0 if the error is not at a particular position
}

func (e *FilterError) Error() string {
	if e.Position == 0 {
		return "invalid filter: " + e.Message
	}
	return fmt.Sprintf("invalid filter at character %d: %s", e.Position, e.Message)
}

// Filter selects records. A nil filter selects all. A Filter is not safe for concurrent use.
type Filter struct {
	words      words
	expression *expression
	decoder    Decoder
	check      wordCheck
	matched    bool // a record had the words
}

// ParseFilter parses a filter as described in FilterHelp, or returns nil if text is blank. The error is a *FilterError.
// If schemas is not nil, the filter sees keys and values that have a schema as JSON.
func ParseFilter(text string, schemas Schemas) (*Filter, error) {
	if len(text) > maxFilter {
		return nil, &FilterError{Message: fmt.Sprintf("it has %d bytes, but the limit is %d", len(text), maxFilter)}
	}
	f := &Filter{}
	if schemas != nil {
		f.decoder = Decoder{Format: Schema, Schemas: schemas, Form: schema.Bare}
	}
	trimmed := strings.TrimSpace(text)
	var err error
	switch {
	case trimmed == "":
		return nil, nil
	case len(trimmed) > 2 && trimmed[0] == '"' && strings.IndexByte(trimmed[1:], '"') == len(trimmed)-2:
		f.words = newWords([]byte(trimmed[1 : len(trimmed)-1]))
	default:
		if f.expression, err = compile(text); err != nil {
			return nil, err
		} else if f.expression == nil {
			f.words = newWords(bytes.Fields([]byte(text))...)
			f.check.conditions = findConditions(text)
		} else {
			f.expression.lacksRegistry = schemas == nil
		}
	}
	return f, nil
}

// Kind returns "none", "text" or "expression".
func (f *Filter) Kind() string {
	switch {
	case f == nil:
		return "none"
	case f.expression == nil:
		return "text"
	}
	return "expression"
}

// Failures counts the records for which the expression could not be evaluated. Such records do not match. The first map
// counts the records that lacked a field, by field name. The second map counts all other failures, by error message.
// Later calls to Match update both maps.
func (f *Filter) Failures() (missing, other map[string]int64) {
	if f == nil || f.expression == nil {
		return nil, nil
	}
	return f.expression.missing, f.expression.failures
}

// Match reports whether the filter selects a record. An error means that the schema registry did not respond, or is a
// *FilterError for a comparison that does not suit the record's schema.
func (f *Filter) Match(ctx context.Context, r *Record) (bool, error) {
	if f == nil {
		return true, nil
	}
	key, err := f.decoder.content(ctx, r, true)
	if err != nil {
		return false, err
	}
	value, err := f.decoder.content(ctx, r, false)
	if err != nil {
		return false, err
	}
	if f.expression != nil {
		return f.expression.match(r, key, value)
	}
	if f.check.inspected < wordSample && !f.matched {
		f.check.inspect(value)
	}
	if !f.words.match(r, key, value) {
		return false, nil
	}
	f.matched = true
	return true, nil
}

// MatchKafka is like Match, for a record from a Kafka client.
func (f *Filter) MatchKafka(ctx context.Context, k *kgo.Record) (bool, error) {
	if f == nil {
		return true, nil
	}
	return f.Match(ctx, fromKafka(k))
}

func fromKafka(k *kgo.Record) *Record {
	r := &Record{Topic: k.Topic, Partition: k.Partition,
		Record: batch.Record{Offset: k.Offset, Timestamp: k.Timestamp.UnixMilli(), Key: k.Key, Value: k.Value}}
	for _, h := range k.Headers {
		r.headers = append(r.headers, batch.Header(h))
	}
	return r
}
