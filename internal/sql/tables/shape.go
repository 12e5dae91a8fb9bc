package tables

import (
	"encoding/base64"
	"math/bits"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// An object with more fields, or one that is deeper, has the type JSON. So do those that come after maxShapes.
const (
	maxFields    = 200
	maxTopFields = 1000
	maxDepth     = 32
	maxShapes    = 20_000
)

// shape is what a sample has had at one place of its records. Unlike the survey of package rows, it lets no majority decide:
// values of two kinds leave the place without a type.
type shape struct {
	kinds                  uint32     // a bit for each value.Kind
	decimal                value.Type // the one type of all decimals, if they have one
	isWide                 bool
	hasWords               bool // some text is no number
	hasBase64, hasNoBase64 bool // some text is probably base64; some cannot be that of a decimal
	timesLead              int  // by how many the timestamps outnumber the other texts that are not empty
	mix                    mix

	item   *shape
	names  []string
	fields map[string]*shape
}

// survey counts the shapes of one table.
type survey struct {
	shapes int
	notes  map[string]Note
}

func (s *shape) has(k value.Kind) bool { return s.kinds&(1<<k) != 0 }

// field returns nil if the shape has no room for it.
func (v *survey) field(s *shape, name string, depth int) *shape {
	if f := s.fields[name]; f != nil {
		return f
	}
	most := maxFields
	if depth == 0 {
		most = maxTopFields
	}
	if len(s.names) >= most || v.shapes >= maxShapes || len(name) > 1000 {
		s.isWide = true
		return nil
	}
	if s.fields == nil {
		s.fields = map[string]*shape{}
	}
	v.shapes++
	s.names, s.fields[name] = append(s.names, name), &shape{}
	return s.fields[name]
}

func (s *shape) element() *shape {
	if s.item == nil {
		s.item = &shape{}
	}
	return s.item
}

// addJSON takes valid JSON.
func (v *survey) addJSON(s *shape, json []byte, depth int) {
	switch {
	case s == nil || json[0] == 'n' || isPlaceholder(json):
	case depth > maxDepth:
		s.isWide = true
	case json[0] == '{':
		s.kinds |= 1 << value.Row
		_ = jsonscan.Members(json, func(name, member []byte) error { // a name that is not Unicode fails when it is read
			v.addJSON(v.field(s, strings.ToValidUTF8(string(name), "\ufffd"), depth), member, depth+1)
			return nil
		})
	case json[0] == '[':
		s.kinds |= 1 << value.Array
		_ = jsonscan.Elements(json, func(element []byte) error { // the text is valid
			v.addJSON(s.element(), element, depth+1)
			return nil
		})
	case json[0] == '"':
		s.addText(string(json[1 : len(json)-1]))
	case json[0] == 't' || json[0] == 'f':
		s.kinds |= 1 << value.Boolean
	default:
		s.mix.numbers++
		s.addScalar(value.Of(value.Decimal))
	}
}

func (s *shape) addText(text string) {
	kind := value.ParseISO(text).Kind()
	if kind == value.Null {
		kind = value.String
	}
	s.kinds |= 1 << kind
	if kind == value.Timestamp || kind == value.TimestampLTZ {
		s.timesLead++
	} else if text != "" {
		s.timesLead--
	}
	s.addBase64(text)
	s.mix.addText(text)
	if !s.hasWords && text != "" {
		_, err := value.ParseDecimal(text)
		s.hasWords = err != nil
	}
}

// addBase64 looks for the form that a decimal has in JSON without a schema. Words and hexadecimal ids can be base64 by chance.
func (s *shape) addBase64(text string) {
	const longest = 32
	if s.hasNoBase64 {
		return
	}
	if _, err := base64.StdEncoding.Strict().DecodeString(text[:min(len(text), longest+1)]); err != nil || text == "" {
		s.hasNoBase64 = true
		return
	}
	rest := text[1:]
	hasBothCases := rest != strings.ToLower(rest) && rest != strings.ToUpper(rest)
	s.hasBase64 = s.hasBase64 || hasBothCases || strings.ContainsAny(text, "=+")
}

func (s *shape) addScalar(t value.Type) {
	if t.Kind == value.Decimal && !s.has(value.Decimal) {
		s.decimal = t
	} else if t.Kind == value.Decimal && !s.decimal.Equal(t) {
		s.decimal = value.Of(value.Decimal)
	}
	s.kinds |= 1 << t.Kind
	s.hasWords = true
}

// addType takes the type of a registered schema.
func (v *survey) addType(s *shape, t value.Type, depth int) {
	if s == nil {
		return
	}
	s.addScalar(t)
	if t.Item != nil {
		v.addType(s.element(), *t.Item, depth+1)
	}
	for _, f := range t.Fields {
		v.addType(v.field(s, f.Name, 0), f.Type, depth+1)
	}
}

const (
	numberKinds = 1<<value.Bigint | 1<<value.Decimal | 1<<value.Double
	textKinds   = 1<<value.String | 1<<value.Date | 1<<value.Time | 1<<value.Timestamp | 1<<value.TimestampLTZ
)

// typeOf returns a shape's type, and makes its notes.
func (v *survey) typeOf(s *shape, path []string) value.Type {
	untyped := func(reason, likely string) value.Type {
		v.notes[pathKey(path)] = Note{Untyped: reason, Likely: likely}
		return value.Of(value.JSON)
	}
	highest := value.Kind(max(bits.Len32(s.kinds)-1, 0))
	switch isMixed := bits.OnesCount32(s.kinds) > 1; {
	case s.isWide:
		return untyped("it has too many fields", "MAP<STRING, JSON>")
	case s.kinds == 0:
		v.notes[pathKey(path)] = Note{Untyped: "the sample has no value of it", Likely: "STRING", guess: value.String, hasNoValue: true}
		return value.Of(value.JSON)
	case isMixed && s.kinds&^numberKinds == 0:
		return value.Of(highest)
	case isMixed && s.kinds&^textKinds == 0:
		v.notes[pathKey(path)] = Note{HasTimes: s.timesLead > 0}
		return value.Of(value.String)
	case isMixed && s.kinds&^(numberKinds|1<<value.String) == 0:
		v.notes[pathKey(path)] = Note{Untyped: "the sample has both numbers and text in it", Likely: "STRING", guess: s.mix.kind()}
		return value.Of(value.JSON)
	case isMixed || highest == value.JSON:
		return untyped("its values can have several types", "STRING")
	case highest == value.Row && len(s.names) == 0:
		return untyped("the sample has only empty objects in it", "MAP<STRING, STRING>")
	case highest == value.Row:
		return value.Type{Kind: value.Row, Fields: v.fieldsOf(s, path)}
	case highest == value.Array || highest == value.Map:
		return value.Type{Kind: highest, Item: new(v.typeOf(s.element(), append(slices.Clip(path), "[]")))}
	case highest == value.Decimal:
		return s.decimal
	case highest == value.String && !s.hasWords:
		v.notes[pathKey(path)] = Note{IsNumerals: true}
	case highest == value.String && s.hasBase64 && !s.hasNoBase64:
		v.notes[pathKey(path)] = Note{IsBase64: true}
	}
	return value.Of(highest)
}

func (v *survey) fieldsOf(s *shape, path []string) (fields []value.Field) {
	for _, name := range s.names {
		fields = append(fields, value.Field{Name: name, Type: v.typeOf(s.fields[name], append(slices.Clip(path), name))})
	}
	return fields
}
