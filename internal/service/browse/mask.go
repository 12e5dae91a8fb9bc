package browse

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	batch "github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// masked replaces what a Mask hides.
const masked = "•••"

// MaskRule hides a field in the records of some topics.
type MaskRule struct {
	topics string   // a pattern for path.Match
	field  []string // "key", "value" or "headers", followed by nested field names; * matches any name
	// isBuiltIn means that the rule is about Gregor's own records, and not about those of users.
	isBuiltIn bool
}

// sentRule is a MaskRule on its way to another process.
type sentRule struct {
	Topics    string
	Field     []string
	IsBuiltIn bool
}

// MarshalJSON implements json.Marshaler.
func (r MaskRule) MarshalJSON() ([]byte, error) {
	return json.Marshal(sentRule{r.topics, r.field, r.isBuiltIn})
}

// UnmarshalJSON implements json.Unmarshaler.
func (r *MaskRule) UnmarshalJSON(text []byte) error {
	var sent sentRule
	err := json.Unmarshal(text, &sent)
	*r = MaskRule{sent.Topics, sent.Field, sent.IsBuiltIn}
	return err
}

// SecretRules hide the secrets in the config topic of Gregor's connectors, and in that of Kafka Connect under its usual name. Only a
// connector's plugin knows which of its options are secret, so they hide the values of all. value.key is the session key of KIP-507.
var SecretRules = []MaskRule{
	{"*connect-configs", []string{"value", "properties", "*"}, true},
	{"*connect-configs", []string{"value", "key"}, true},
}

// WholeRecord has the paths that hide all of a record.
var WholeRecord = [][]string{{"key"}, {"value"}, {"headers"}}

// AddMaskRules returns the rules together with those that hide some paths in the topics of a pattern. It leaves out each path that
// is hidden already, and does not modify rules.
func AddMaskRules(rules []MaskRule, topics string, paths [][]string) []MaskRule {
	for _, path := range paths {
		if fields(MaskedFields(rules, topics)).lacking(fields{path}) != nil {
			rules = append(slices.Clip(rules), MaskRule{topics: topics, field: path})
		}
	}
	return rules
}

// MasksUserData reports whether there is any rule beside the SecretRules.
func MasksUserData(rules []MaskRule) bool {
	return slices.ContainsFunc(rules, func(r MaskRule) bool { return !r.isBuiltIn })
}

// ParseMaskRules parses rules of the form TOPIC:FIELD, such as payments:value.card.* and *:headers.token.
func ParseMaskRules(list []string) (rules []MaskRule, err error) {
	for _, text := range list {
		topics, field, _ := strings.Cut(text, ":")
		r := MaskRule{topics: topics, field: strings.Split(field, ".")}
		if r.field[0] == "headers" {
			r.field = strings.SplitN(field, ".", 2) // header names may contain dots
		}
		if _, err := path.Match(topics, ""); err != nil || topics == "" || slices.Contains(r.field, "") ||
			!slices.Contains([]string{"key", "value", "headers"}, r.field[0]) {
			return nil, fmt.Errorf("invalid rule %q: use TOPIC:FIELD, such as payments:value.card.number", text)
		}
		if slices.ContainsFunc(r.field, func(name string) bool { return name != "*" && strings.Contains(name, "*") }) {
			return nil, fmt.Errorf("invalid rule %q: in a field, * must stand for a whole name", text)
		}
		rules = append(rules, r)
	}
	return rules, nil
}

// Mask hides fields of a topic's records, and in a dead letter those of its origin. It is not safe for concurrent use.
type Mask struct {
	// RefusesLetters makes a dead letter an error, a *MaskedLetterError, if its origin has masked fields that its topic lacks.
	RefusesLetters bool

	rules     []MaskRule
	fields    fields
	onlyLooks bool // see NewGuard
	decoder   Decoder
	origin    string // of the last dead letter
	inherited fields // from that origin
}

// NewMask returns nil if there are no rules. schemas may be nil.
func NewMask(rules []MaskRule, topic string, schemas Schemas) *Mask {
	if len(rules) == 0 {
		return nil
	}
	m := &Mask{rules: rules, fields: MaskedFields(rules, topic)}
	if schemas != nil {
		m.decoder = Decoder{Format: Schema, Schemas: schemas, Form: schema.Bare}
	}
	return m
}

// HidesFields reports whether the mask, which may be nil, applies to all records of its topic.
func (m *Mask) HidesFields() bool { return m != nil && m.fields != nil }

// MaskedFields returns the paths that rules hide in a topic. Each begins with "key", "value" or "headers", and * stands for any name.
//
// Any rule for the data of users hides all of a query's internal topics. They have no fields, and only the query, which may be gone,
// knows its inputs.
func MaskedFields(rules []MaskRule, topic string) (paths [][]string) {
	if len(rules) == 0 {
		return nil
	}
	if application, _ := wire.QueryApplicationOf(topic); application != "" && MasksUserData(rules) {
		return slices.Clone(WholeRecord)
	}
	for _, r := range rules {
		if matches, _ := path.Match(r.topics, topic); matches {
			paths = append(paths, r.field)
		}
	}
	return paths
}

// fields are the paths to hide, relative to some part of a record.
type fields [][]string

// under returns the paths relative to one of the part's members.
func (f fields) under(name string) (rest fields) {
	for _, path := range f {
		if len(path) == 0 {
			rest = append(rest, path)
		} else if path[0] == name || path[0] == "*" {
			rest = append(rest, path[1:])
		}
	}
	return rest
}

// all reports whether the whole part is hidden.
func (f fields) all() bool {
	return slices.ContainsFunc(f, func(path []string) bool { return len(path) == 0 })
}

// apply masks a record. It replaces the record's slices without modifying the bytes that they point to. A masked key or
// value that has a schema is converted to JSON.
func (m *Mask) apply(ctx context.Context, r *Record) (err error) {
	hidden := m.fields
	r.Masked = false
	if inherited := m.inheritedBy(r); inherited != nil && m.RefusesLetters {
		return &MaskedLetterError{Topic: r.Topic, Origin: m.origin}
	} else if inherited != nil {
		hidden = slices.Concat(hidden, inherited)
	}
	if hidden == nil || m.onlyLooks {
		return nil
	}
	f := hidden.under("headers")
	if hidden.under("key") != nil || hidden.under("value") != nil {
		f = append(f, []string{batch.TypesHeader}) // its checksum would confirm a guess of a short hidden value
		f = append(f, errorHeaders...)
	}
	if f != nil && r.HeaderCount() > 0 {
		headers := append([]batch.Header{}, r.Headers()...)
		for i, h := range headers {
			if f.under(h.Key) != nil || f.under(strings.TrimPrefix(h.Key, kafka.DeadLetterHeader)) != nil {
				headers[i].Value, r.Masked = []byte(masked), true
			}
		}
		r.headers = headers
	}
	r.keyMeaning, r.valueMeaning = nil, nil
	key, err := m.hide(ctx, KeysOf(r.Topic), r.Key, hidden.under("key"))
	r.keyMeaning = m.decoder.meaning(r, true)
	r.Key, r.Masked = key, r.Masked || !bytes.Equal(key, r.Key)
	if err != nil {
		return err
	}
	value, err := m.hide(ctx, ValuesOf(r.Topic), r.Value, hidden.under("value"))
	r.valueMeaning = m.decoder.meaning(r, false)
	r.Value, r.Masked = value, r.Masked || !bytes.Equal(value, r.Value)
	return err
}

// ApplyKafka returns a masked copy of a record. The mask may be nil.
func (m *Mask) ApplyKafka(ctx context.Context, k *kgo.Record) (*kgo.Record, error) {
	if m == nil {
		return k, nil
	}
	r := fromKafka(k)
	if err := m.apply(ctx, r); err != nil {
		return nil, err
	}
	shown := *k
	shown.Key, shown.Value, shown.Headers = r.Key, r.Value, nil
	for _, h := range r.headers {
		shown.Headers = append(shown.Headers, kgo.RecordHeader(h))
	}
	return &shown, nil
}

// HidesKeyOf reports whether the mask, which may be nil, covers any part of a record's key. That may be so only in a dead letter.
func (m *Mask) HidesKeyOf(k *kgo.Record) bool {
	return m.HidesKey() || m != nil && m.inheritedBy(fromKafka(k)).under("key") != nil
}

// HidesKey reports whether the mask, which may be nil, covers any part of the keys.
func (m *Mask) HidesKey() bool { return m != nil && m.fields.under("key") != nil }

// hide masks the given fields in data. If data is not a JSON object or array, all of it is masked, because the fields
// could be anywhere in it.
func (m *Mask) hide(ctx context.Context, of Part, data []byte, f fields) ([]byte, error) {
	if f == nil || data == nil {
		return data, nil
	}
	text, hasSchema, err := m.decoder.Decode(ctx, of, data)
	if text = skipSpace(text); err != nil || f.all() || !json.Valid(text) || text[0] != '{' && text[0] != '[' {
		return []byte(masked), err
	}
	shown := appendMasked(nil, text, f, 0)
	if !hasSchema {
		return shown, nil
	}
	s, err := m.decoder.Schema(ctx, of, SchemaID(data))
	if err != nil || s.Format() != schema.Protobuf {
		return shown, err
	}
	// A Protobuf date or decimal is shown as one value, but it is a message, and a rule can name its fields. If one does,
	// the standard form has more to hide.
	_, encoded, _ := schema.CutID(data)
	if text, err = s.Decode(encoded, schema.Standard); err != nil {
		return []byte(masked), nil
	}
	if standard := appendMasked(nil, text, f, 0); bytes.Count(standard, []byte(masked)) > bytes.Count(shown, []byte(masked)) {
		return standard, nil
	}
	return shown, nil
}

// appendMasked appends text, which must be valid JSON, to out, with the given fields masked. A path that reaches an
// array applies to each of its elements.
func appendMasked(out, text []byte, f fields, depth int) []byte {
	switch {
	case f != nil && (f.all() || depth > maxDepth):
		return append(out, `"`+masked+`"`...)
	case f == nil || text[0] != '{' && text[0] != '[':
		return append(out, text...)
	}
	out = append(out, text[0])
	for quoted, part := range jsonscan.Parts(text) {
		inner := f
		if name, isMember := unquote(quoted); isMember {
			out, inner = append(append(out, quoted...), ':'), f.under(string(name))
		}
		out = append(appendMasked(out, part, inner, depth+1), ',')
	}
	const toClosing = '}' - '{' // the same for ] and [
	return append(bytes.TrimSuffix(out, []byte(",")), text[0]+toClosing)
}
