package records

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/textfile"
)

// recordSource reads records. Its next method reads the next record into r, which must be empty, or returns io.EOF if
// there are no more records. It sets Partition to -1 if the input does not name a partition.
type recordSource interface {
	next(r *kgo.Record) error
}

// valueSource makes a record from each argument.
type valueSource struct {
	values []string
	keys   keySplitter
	taken  int
}

func (s *valueSource) next(r *kgo.Record) error {
	if s.taken == len(s.values) {
		return io.EOF
	}
	s.taken++
	return s.keys.split(r, []byte(s.values[s.taken-1]), "record", s.taken)
}

// wholeSource makes one record from the entire contents of each file, or of standard input.
type wholeSource struct {
	parts []io.Reader
	limit int
}

func (s *wholeSource) next(r *kgo.Record) error {
	if len(s.parts) == 0 {
		return io.EOF
	}
	value, err := io.ReadAll(io.LimitReader(s.parts[0], int64(s.limit)+1))
	if err == nil && len(value) > s.limit {
		err = errTooLong
	}
	r.Partition, r.Value = -1, value
	s.parts = s.parts[1:]
	return err
}

// lineSource makes a record from each line: a value, or a key and a value.
type lineSource struct {
	*scanner
	keys      keySplitter
	skipBlank bool // a blank line is not JSON, so --value-schema skips it, as --json does
	line      int  // of the last record
}

var newline = []byte{'\n'}

func (s *lineSource) next(r *kgo.Record) error {
	for {
		line, found, err := s.until(newline)
		if err != nil {
			return err
		}
		if !found && len(line) == 0 {
			return io.EOF
		}
		s.line++
		skipped := s.skipBlank && len(bytes.TrimSpace(line)) == 0 && !s.keys.hasKey(line)
		if !skipped {
			return s.keys.split(r, line, "line", s.line)
		}
	}
}

// keySplitter applies --key-delimiter.
type keySplitter struct {
	delimiter []byte
	optional  bool // --key gives the key of text without the delimiter
	lenient   bool
}

func (k *keySplitter) hasKey(text []byte) bool {
	return len(k.delimiter) > 0 && bytes.Contains(text, k.delimiter)
}

// split splits text into a key and a value at the first delimiter. The unit and the number name the text in an error.
func (k *keySplitter) split(r *kgo.Record, text []byte, unit string, number int) error {
	r.Partition, r.Value = -1, text
	if len(k.delimiter) == 0 {
		return nil
	}
	if what := misfit(text, k.delimiter, k.optional); what != "" && !k.lenient {
		return &misfitError{fmt.Sprint(unit, " ", number), what}
	}
	if key, value, ok := bytes.Cut(text, k.delimiter); ok {
		r.Key, r.Value = key[:len(key):len(key)], value
	}
	return nil
}

// formatSource reads records in the format given by --format, such as '%k\t%v\n'.
type formatSource struct {
	*scanner
	steps   []step
	line    int  // of the next field; 0 unless lines are checked
	lenient bool // accept timestamps that look like seconds
}

// step reads one field of a record, and the text that follows it.
type step struct {
	verb  byte   // 0 for the text at the start of a record
	sized bool   // %K or %V gave the length
	after []byte // the text that follows; a field without a length ends there
	last  bool   // the last step: at the end of the input, the text after it may be missing
}

// newFormatSource compiles a format for reading. Each field must be delimited, either by the literal text after it or
// by a length before it.
func newFormatSource(s *scanner, format string) (*formatSource, error) {
	pieces, err := parseFormat(format)
	if err != nil {
		return nil, err
	}
	if len(pieces) == 0 || len(pieces) == 1 && pieces[0].verb == 0 {
		return nil, errors.New("the format has no field: use %v for the value")
	}
	f := &formatSource{scanner: s}
	sized := map[byte]bool{}
	for i := 0; i < len(pieces); i++ {
		one := step{verb: pieces[i].verb}
		if one.verb == 0 {
			one.after = pieces[i].literal
			f.steps = append(f.steps, one)
			continue
		}
		one.sized = sized[one.verb]
		if i+1 < len(pieces) && pieces[i+1].verb == 0 {
			i++
			one.after = pieces[i].literal
		} else if i+1 == len(pieces) && !one.sized {
			one.after = newline
		}
		if len(one.after) == 0 && !one.sized {
			return nil, fmt.Errorf("the format does not define where %%%c ends: put text after it, or its length (%%K or %%V) before it", one.verb)
		}
		switch one.verb {
		case 'K':
			sized['k'] = true
		case 'V':
			sized['v'] = true
		}
		f.steps = append(f.steps, one)
	}
	f.steps[len(f.steps)-1].last = true
	return f, nil
}

// checkLines makes a field end within its line, if the format describes lines of text. Only a field before a line end of
// the format can span lines. Otherwise, a line without a delimiter would become a part of the next record.
func (f *formatSource) checkLines() {
	counted := slices.ContainsFunc(f.steps, func(s step) bool { return s.sized || bytes.IndexByte(s.after, 0) >= 0 })
	if !counted && bytes.HasSuffix(f.steps[len(f.steps)-1].after, newline) {
		f.line = 1
	}
}

// checkedField is like field, for a format whose lines are checked.
func (f *formatSource) checkedField(s step) ([]byte, error) {
	refuse := func(what string) error { return &misfitError{fmt.Sprint("line ", f.line), what} }
	if s.verb != 0 && !bytes.Contains(s.after, newline) {
		if rest, err := f.peekLine(); err != nil {
			return nil, err
		} else if !bytes.Contains(rest, s.after) {
			return nil, refuse(lacks(rest, s.after))
		}
	}
	field, err := f.field(s, nil)
	if err == nil && endsInQuotedCell(field, f.steps[0].after) {
		return nil, refuse(splitsCell)
	}
	f.line += bytes.Count(field, newline) + bytes.Count(s.after, newline)
	return field, err
}

func (f *formatSource) next(r *kgo.Record) error {
	r.Partition = -1
	if f.finished() {
		if err := f.failure(); err != nil {
			return err
		}
		return io.EOF
	}
	lengths := map[byte]int{}
	for _, s := range f.steps {
		var field []byte
		var err error
		if f.line > 0 {
			field, err = f.checkedField(s)
		} else {
			field, err = f.field(s, lengths)
		}
		if err != nil {
			return err
		}
		if s.verb != 0 {
			if err := assign(r, s.verb, field, lengths); err != nil {
				return err
			}
		}
		if s.verb == 'T' && !f.lenient {
			if err := checkTimestamp(r.Timestamp.UnixMilli()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f *formatSource) field(s step, lengths map[byte]int) ([]byte, error) {
	if s.verb != 0 && !s.sized {
		field, found, err := f.until(s.after)
		if err == nil && !found && !s.last {
			err = fmt.Errorf("the input ends in the middle of a record: missing %q after %%%c", s.after, s.verb)
		}
		return field, err
	}
	var field []byte
	var err error
	if s.sized {
		if field, err = f.take(lengths[s.verb]); err != nil {
			return nil, fmt.Errorf("%%%c of %d bytes: %w", s.verb, lengths[s.verb], err)
		}
	}
	if s.last && f.finished() {
		return field, nil
	}
	text, err := f.take(len(s.after))
	if err == nil && !bytes.Equal(text, s.after) {
		err = fmt.Errorf("the input does not match the format: got %q, want %q", text, s.after)
	}
	return field, err
}

// assign sets a field of a record. For %K and %V, it stores the number in the lengths map, under the keys 'k' and 'v'.
// It ignores %t and %o, the topic and offset of the original record, so that the output of consume can be produced to
// another topic.
func assign(r *kgo.Record, verb byte, field []byte, lengths map[byte]int) error {
	switch verb {
	case 'k':
		r.Key = field
	case 'v':
		r.Value = field
	case 'h':
		return parseHeaders(r, string(field))
	case 'd':
		if len(field) == 0 { // consume prints an empty timestamp for a record that has none
			r.Timestamp = time.UnixMilli(-1)
			return nil
		}
		t, err := time.Parse(time.RFC3339Nano, string(field))
		r.Timestamp = t
		return err
	case 'p', 'T', 'K', 'V':
		n, err := strconv.ParseInt(string(field), 10, 63)
		if err != nil || verb != 'T' && (n < 0 || n > 1<<31-1) {
			return fmt.Errorf("invalid number %[2]q for %%%[1]c", verb, field)
		}
		switch verb {
		case 'p':
			r.Partition = int32(n)
		case 'T':
			r.Timestamp = time.UnixMilli(n)
		default:
			lengths[verb|0x20] = int(n)
		}
	}
	return nil
}

func parseHeaders(r *kgo.Record, text string) error {
	if text == "" {
		return nil
	}
	for pair := range strings.SplitSeq(text, ",") {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return fmt.Errorf("invalid headers %q: use a=b,c=d", text)
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}
	return nil
}

// jsonSource reads records as "consume -o json" writes them. All fields are optional. A JSON null becomes a null key or
// value. Numbers, booleans, objects and arrays are sent as their JSON text. Strings are sent unquoted, unless the key
// or value has a schema.
type jsonSource struct {
	decoder                *json.Decoder
	keySchema, valueSchema bool
	lenient                bool
	copied                 bool // the last record had an offset, so it comes from a topic
}

type jsonInput struct {
	Topic       string          `json:"topic"`
	Partition   *int32          `json:"partition"`
	Offset      *int64          `json:"offset"`
	Timestamp   *int64          `json:"timestamp"`
	Key         json.RawMessage `json:"key"`
	KeyBase64   string          `json:"key_base64"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 string          `json:"value_base64"`
	Headers     []struct {
		Key         string          `json:"key"`
		Value       json.RawMessage `json:"value"`
		ValueBase64 string          `json:"value_base64"`
	} `json:"headers"`
}

func newJSONSource(in io.Reader, keySchema, valueSchema, lenient bool) *jsonSource {
	d := json.NewDecoder(in)
	d.DisallowUnknownFields()
	return &jsonSource{decoder: d, keySchema: keySchema, valueSchema: valueSchema, lenient: lenient}
}

func (s *jsonSource) next(r *kgo.Record) error {
	var in jsonInput
	if err := s.decoder.Decode(&in); err != nil {
		var invalid *textfile.Error
		if err == io.EOF || errors.As(err, &invalid) || errors.Is(err, textfile.ErrWorkbook) {
			return err
		}
		if kind, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && kind.Value == "array" && kind.Field == "" {
			return errors.New("the input is a JSON array; write one record after the other, as jq '.[]' does")
		}
		return fmt.Errorf("%w; a record is {\"key\": …, \"value\": …, \"headers\": [{\"key\": …, \"value\": …}], \"partition\": …, \"timestamp\": …}", err)
	}
	var err error
	if r.Key, err = fromJSON(in.Key, in.KeyBase64, s.keySchema); err != nil {
		return err
	}
	if r.Value, err = fromJSON(in.Value, in.ValueBase64, s.valueSchema); err != nil {
		return err
	}
	for _, h := range in.Headers {
		value, err := fromJSON(h.Value, h.ValueBase64, false)
		if err != nil {
			return err
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: value})
	}
	r.Partition, s.copied = -1, in.Offset != nil
	if in.Partition != nil {
		r.Partition = *in.Partition
	}
	if in.Timestamp != nil {
		r.Timestamp = time.UnixMilli(*in.Timestamp)
		if !s.copied && !s.lenient {
			return checkTimestamp(*in.Timestamp)
		}
	}
	return nil
}

// fromJSON decodes a key or value, given either as JSON (text) or as base64 (base). If quoted is true, strings keep
// their JSON encoding.
func fromJSON(text json.RawMessage, base string, quoted bool) ([]byte, error) {
	switch {
	case base != "":
		b, err := base64.StdEncoding.DecodeString(base)
		if err != nil {
			return nil, fmt.Errorf("invalid base64 %q: %w", base, err)
		}
		return b, nil
	case len(text) == 0 || string(text) == "null":
		return nil, nil
	case text[0] != '"' || quoted:
		return text, nil
	}
	var s string
	if err := cmp.Or(json.Unmarshal(text, &s), textfile.CheckEscapes(text)); err != nil {
		return nil, err
	}
	return []byte(s), nil
}
