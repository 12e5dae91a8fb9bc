package convert

// The code of a schema is ASCII, with this grammar:
//
//	type  = "*" | letter [word] {":" word quoted} parts     its name, and its parameters; "*" is an unknown type
//	parts = "" | type | type type | "(" {field} ")"         for an array; for a map; for a struct
//	field = ["," word] (type | "=")                         "=" repeats the type of the previous field
//	word  = number | quoted                                 a number is an index of typeWords
//
// The letter is in upper case if the type is optional. A field has its name only if the JSON may lack it, because its struct may be
// null. Versions, descriptions and defaults have no code. Records outlive programs, so the tables below may only grow at their ends.

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// typeLetters has the letter of each connect.Type.
	typeLetters = " yhilfdzsbamr"
	// maxTypeDepth and maxTypeCode limit the schemas that have a code.
	maxTypeDepth, maxTypeCode = 32, 64 << 10
)

// typeWords are the frequent names. One that begins with a dot follows the name of the record's topic.
var typeWords = []string{
	".Key", ".Value", ".Envelope", connect.DecimalName, connect.ScaleParameter, precisionParameter,
	"io.debezium.time.Date", "io.debezium.time.MicroTimestamp", "io.debezium.time.ZonedTimestamp", "io.debezium.data.Json",
	"io.debezium.data.Uuid", "io.debezium.data.Enum", "io.debezium.data.EnumSet", "io.debezium.data.Bits", "length",
	"io.debezium.data.VariableScaleDecimal", "value", "io.debezium.time.Timestamp", "io.debezium.time.NanoTimestamp",
	"io.debezium.time.Time", "io.debezium.time.MicroTime", "io.debezium.time.NanoTime", "io.debezium.time.ZonedTime",
	"io.debezium.time.MicroDuration", "io.debezium.time.Interval", "io.debezium.time.Year",
	connect.DateName, connect.TimeName, connect.TimestampName,
	"io.debezium.data.geometry.Point", "io.debezium.data.geometry.Geometry", "io.debezium.data.geometry.Geography",
	"wkb", "srid", "extensions", "io.debezium.connector.postgresql.Source", "io.debezium.connector.mysql.Source",
	"event.block", "id", "total_order", "data_collection_order", wire.QueryKeyType, wire.QueryValueType, anyValueName,
}

// typePhrases has abbreviations, each followed by its code: the end of all change events, and the field source of two databases.
var typePhrases = []string{"#e", "R37(,38s,39l,40l)sLLL)", "#p", "=r35(ssslS11sSLLssLLLSL)", "#m", "=r36(ssslS11sSLLSlSsliLS)"}

// omittedParameters have no code. They can be long, and describe other values than the record's.
var omittedParameters = []string{"allowed", "gregor.filling"}

// codes returns the codes of the key and the value, or nil if they exceed a limit.
func (s typedShape) codes() []byte {
	w := codeWriter{topic: s.topic}
	if s.Key != nil {
		w.write(s.Key, true, -1, 0)
	}
	w.WriteByte(';')
	if s.Value != nil {
		w.write(s.Value, true, s.row, 0)
	}
	if w.isTooDeep || w.Len() > maxTypeCode {
		return nil
	}
	text := w.String()
	for phrase := range slices.Chunk(typePhrases, 2) {
		text = strings.Replace(text, phrase[1], phrase[0], 1)
	}
	return []byte(text)
}

type codeWriter struct {
	strings.Builder
	topic     string
	isTooDeep bool
}

// write adds the code of s. isPresent means that the JSON has a value for it. So it has for the field at the index row.
func (w *codeWriter) write(s *connect.Schema, isPresent bool, row, depth int) {
	w.isTooDeep = w.isTooDeep || depth > maxTypeDepth
	if s == nil || w.isTooDeep || s.Type < connect.TypeInt8 || s.Type > connect.TypeStruct {
		w.WriteByte('*')
		return
	}
	letter := typeLetters[s.Type]
	if s.Optional {
		letter -= 'a' - 'A'
	}
	w.WriteByte(letter)
	if s.Name != "" {
		w.word(s.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Parameters)) {
		if !slices.Contains(omittedParameters, name) {
			w.WriteByte(':')
			w.word(name)
			w.quoted(s.Parameters[name])
		}
	}
	switch s.Type {
	case connect.TypeMap:
		w.write(s.Keys, false, -1, depth+1)
		fallthrough
	case connect.TypeArray:
		w.write(s.Items, false, -1, depth+1)
	case connect.TypeStruct:
		w.fields(s.Fields, isPresent, row, depth+1)
	}
}

func (w *codeWriter) fields(fields []connect.Field, isPresent bool, row, depth int) {
	repeated := -1 // the second of an event's two rows
	if row >= 0 {
		for i := max(row, 1); i <= row+1 && i < len(fields) && repeated < 0; i++ {
			if fields[i].Schema == fields[i-1].Schema {
				repeated, row = i, i-1
			}
		}
	}
	w.WriteByte('(')
	for i, f := range fields {
		if !isPresent {
			w.WriteByte(',')
			w.word(f.Name)
		}
		if i == repeated {
			w.WriteByte('=')
			continue
		}
		w.write(f.Schema, isPresent && f.Schema != nil && (!f.Schema.Optional || i == row), -1, depth)
	}
	w.WriteByte(')')
}

func (w *codeWriter) word(text string) {
	i := slices.IndexFunc(typeWords, func(word string) bool { return spell(word, w.topic) == text })
	if i < 0 {
		w.quoted(text)
		return
	}
	w.WriteString(strconv.Itoa(i))
}

func (w *codeWriter) quoted(text string) { w.WriteString("'" + url.QueryEscape(text) + "'") }

func spell(word, topic string) string {
	if word[0] == '.' {
		return topic + word
	}
	return word
}

// parseTypeCodes returns schemas whose fields lack the names that the JSON has.
func parseTypeCodes(topic string, codes []byte) (t Types, isValid bool) {
	if len(codes) > maxTypeCode {
		return t, false
	}
	p := codeParser{topic: topic, rest: string(codes)}
	for phrase := range slices.Chunk(typePhrases, 2) {
		p.rest = strings.Replace(p.rest, phrase[0], phrase[1], 1)
	}
	if !p.accept(";") {
		t.Key = p.schema(0)
		p.expect(p.accept(";"))
	}
	if p.rest != "" {
		t.Value = p.schema(0)
	}
	return t, !p.hasFailed && p.rest == ""
}

type codeParser struct {
	topic, rest string
	hasFailed   bool
	hasRepeated bool // a second "=" could make a short code stand for a huge schema
}

func (p *codeParser) accept(token string) (found bool) {
	p.rest, found = strings.CutPrefix(p.rest, token)
	return found
}

// expect ends the parsing unless a condition holds.
func (p *codeParser) expect(holds bool) bool {
	if !holds {
		p.hasFailed, p.rest = true, ""
	}
	return holds
}

func (p *codeParser) schema(depth int) *connect.Schema {
	if p.accept("*") || !p.expect(p.rest != "" && depth <= maxTypeDepth) {
		return nil
	}
	letter := p.rest[0]
	p.rest = p.rest[1:]
	s := &connect.Schema{Optional: letter >= 'A' && letter <= 'Z'}
	if s.Optional {
		letter += 'a' - 'A'
	}
	s.Type = connect.Type(strings.IndexByte(typeLetters, letter))
	p.expect(s.Type > 0)
	if p.rest != "" && strings.IndexByte("'0123456789", p.rest[0]) >= 0 {
		s.Name = p.word()
	}
	for p.accept(":") {
		if s.Parameters == nil {
			s.Parameters = map[string]string{}
		}
		name := p.word()
		s.Parameters[name] = p.quoted()
	}
	switch s.Type {
	case connect.TypeMap:
		s.Keys = p.schema(depth + 1)
		fallthrough
	case connect.TypeArray:
		s.Items = p.schema(depth + 1)
	case connect.TypeStruct:
		s.Fields = p.fields(depth + 1)
	}
	if s.Name == connect.DecimalName {
		_, err := scaleOf(s)
		p.expect(err == nil)
	}
	return s
}

func (p *codeParser) fields(depth int) (fields []connect.Field) {
	p.expect(p.accept("("))
	for !p.hasFailed && !p.accept(")") {
		var f connect.Field
		if p.accept(",") {
			f.Name = p.word()
		}
		if len(fields) > 0 && !p.hasRepeated && p.accept("=") {
			f.Schema, p.hasRepeated = fields[len(fields)-1].Schema, true
		} else {
			f.Schema = p.schema(depth)
		}
		p.expect(f.Schema != nil)
		fields = append(fields, f)
	}
	return fields
}

func (p *codeParser) word() string {
	rest := strings.TrimLeft(p.rest, "0123456789")
	if rest == p.rest {
		return p.quoted()
	}
	i, err := strconv.Atoi(strings.TrimSuffix(p.rest, rest))
	p.rest = rest
	if !p.expect(err == nil && i < len(typeWords)) {
		return ""
	}
	return spell(typeWords[i], p.topic)
}

func (p *codeParser) quoted() string {
	p.expect(p.accept("'"))
	escaped, rest, isClosed := strings.Cut(p.rest, "'")
	p.rest = rest
	text, err := url.QueryUnescape(escaped)
	p.expect(isClosed && err == nil)
	return text
}
