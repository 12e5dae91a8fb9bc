package rows

// A table must suit records that have yet to come, so its numbers are wide decimals, and its times stay text. An export has seen all
// its records, and can take the plain types that data frames compute with, wherever these hold every value.

import (
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// plainTypes are the candidates, the best first.
var plainTypes = []Type{{Kind: Long}, {Kind: Double}, {Kind: ZonedTimestamp}, {Kind: Timestamp}, {Kind: Date}}

// plainNumeral leaves out texts that are more likely codes: those with a leading zero, a plus sign or an exponent, and those that a
// data frame would round if their column has a null.
var plainNumeral = regexp.MustCompile(`^-?(0|[1-9]\d{0,14})(\.\d+)?$`)

// Inference finds plain types for the columns of a Survey. It passes over empty texts, which become misfits. Its zero
// value is ready.
type Inference struct {
	fields map[string]*candidates
	arena  arena
}

// candidates are the types that hold a field's values so far.
type candidates struct {
	ofNumbers, ofAll []Type

	hasNumerals bool   // in text
	obstacle    string // the text that has ruled out the last type, if the field looked like numbers or times
}

// Add includes a record that the survey has.
func (in *Inference) Add(survey *Survey, r *connect.Record) {
	switch value := r.Value.(type) {
	case *Object, map[string]any:
		for name, item := range plainFields(value) {
			in.addValue(survey, member{name: name, value: item})
		}
	case *connect.Struct:
		for i, field := range value.Schema.Fields {
			in.addValue(survey, member{ColumnName(field.Name), field.Schema, value.Values[i]})
		}
	}
}

func (in *Inference) addValue(survey *Survey, m member) {
	if m.value == nil || m.value == "" || !survey.known[m.name] {
		return
	}
	if in.fields == nil {
		in.fields = map[string]*candidates{}
	}
	c, isKnown := in.fields[m.name]
	if !isKnown {
		c = &candidates{ofNumbers: slices.Clone(plainTypes), ofAll: slices.Clone(plainTypes)}
		in.fields[m.name] = c
	}
	misses := func(t Type) bool { return !in.holds(t, m) }
	text, isText := m.value.(string)
	if len(c.ofAll) > 0 {
		c.ofAll = slices.DeleteFunc(c.ofAll, misses)
		c.hasNumerals = c.hasNumerals || plainNumeral.MatchString(text)
		if len(c.ofAll) == 0 && (isKnown || isMoment(text)) {
			c.obstacle = strings.Clone(text)
		}
	}
	_, isBoolean := m.value.(bool)
	_, isDecimal := debezium.Number(m.value)
	if isDecimal || !isText && !isBoolean && !isComposite(m.value) {
		c.ofNumbers = slices.DeleteFunc(c.ofNumbers, misses)
	}
}

func isMoment(text string) bool {
	_, isZoned := parseTime(ZonedTimestamp, text)
	_, isLocal := parseTime(Timestamp, text)
	return isZoned || isLocal
}

// Explain says whether a column has numbers in text, and which text, if any, keeps it from a plain type that its values suggest.
func (in *Inference) Explain(column string) (hasNumerals bool, obstacle string) {
	if c := in.fields[column]; c != nil {
		return c.hasNumerals, c.obstacle
	}
	return false, ""
}

func (in *Inference) holds(t Type, m member) (ok bool) {
	in.arena = in.arena[:0]
	if text, isText := m.value.(string); isText && m.schema == nil && plainNumeral.MatchString(text) {
		_, ok = in.arena.cast(&t, nil, text)
	} else {
		_, ok = in.arena.leaf(&t, m.schema, m.value)
	}
	return ok
}

// Types returns the plain types that can replace those of a schema's decimal and text columns, for Options.Types.
func (in *Inference) Types(s *Schema) map[string]Type {
	types := map[string]Type{}
	for _, column := range s.Columns {
		c, kind := in.fields[column.Name], column.Type.Kind
		switch {
		case c == nil || kind != Decimal && kind != String:
		case len(c.ofAll) > 0:
			types[column.Name] = c.ofAll[0]
		case kind == Decimal && len(c.ofNumbers) > 0: // its other values are misfits either way
			types[column.Name] = c.ofNumbers[0]
		}
	}
	return types
}
