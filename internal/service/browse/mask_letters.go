package browse

// A dead letter is a copy of a record, so it has the masks of that record's topic. The letter itself names the topic, which is
// therefore known after its query has been dropped, and in a topic that several queries share.

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// originHeaders have the topic that a dead letter comes from: that of a stream application (KIP-1034), of a share group (KIP-1191), and
// of a sink (KIP-298) or of schema validation. All end in originSuffix.
var originHeaders = []string{"__streams.errors.topic", kafka.DeadLetterTopic, "__connect.errors.topic"}

// errorHeaders say why a record has become a dead letter. They can quote it.
var errorHeaders = fields{{"__streams.errors.message"}, {"__streams.errors.stacktrace"},
	{"__connect.errors.exception.message"}, {"__connect.errors.exception.stacktrace"}}

const originSuffix = ".errors.topic"

// Origin returns the name of the topic that a dead letter comes from, or nil if the record's headers name none.
func (r *Record) Origin() []byte {
	if r.headers == nil && !bytes.Contains(r.EncodedHeaders(), []byte(originSuffix)) { // Headers would allocate
		return nil
	}
	for _, h := range slices.Backward(r.Headers()) {
		if slices.Contains(originHeaders, h.Key) {
			return h.Value
		}
	}
	return nil
}

// MaskedLetterError is the error of a Mask with RefusesLetters.
type MaskedLetterError struct{ Topic, Origin string }

func (e *MaskedLetterError) Error() string {
	return fmt.Sprintf("%s has dead letters with masked fields of %s; browse them, or ask an administrator for the role unmasked", e.Topic, e.Origin)
}

// NewGuard returns a mask that changes no record, and has RefusesLetters. It is for a caller that applies the MaskedFields itself.
func NewGuard(rules []MaskRule, topic string) *Mask {
	m := NewMask(rules, topic, nil)
	if m != nil {
		m.RefusesLetters, m.onlyLooks = true, true
	}
	return m
}

// InheritedFields returns the masked fields of an origin that a topic with its dead letters lacks.
func InheritedFields(rules []MaskRule, topic, origin string) [][]string {
	return fields(MaskedFields(rules, topic)).lacking(MaskedFields(rules, origin))
}

// lacking returns those of some paths that f does not hide.
func (f fields) lacking(paths fields) (rest fields) {
	for _, path := range paths {
		covers := func(own []string) bool { return len(own) <= len(path) && slices.Equal(own, path[:len(own)]) }
		if !slices.ContainsFunc(f, covers) {
			rest = append(rest, path)
		}
	}
	return rest
}

// inheritedBy returns the fields to hide in a record because it is a dead letter, or nil.
func (m *Mask) inheritedBy(r *Record) fields {
	origin := r.Origin()
	if origin == nil {
		return nil
	}
	if string(origin) != m.origin {
		m.origin = string(origin)
		m.inherited = m.fields.lacking(MaskedFields(m.rules, m.origin))
	}
	return m.inherited
}

// MayHideKey reports whether a key without its record must be hidden. It could be that of a dead letter. The mask may be nil.
func (m *Mask) MayHideKey() bool {
	return m.HidesFields() || m != nil && slices.ContainsFunc(m.rules, func(r MaskRule) bool { return r.field[0] == "key" })
}
