package flink

// Flink's formats convert a record to the declared types by rules of their own: they round decimals, parse text, and resolve Avro against a
// schema that they derive. A Reader applies those rules, and writes each row as JSON that fits the declared types exactly. Package tables
// then reads that as it reads any record, so keys, change events and both executors need no second path.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxRows limits the rows of one record.
const maxRows = 100_000

// Misfit says why a Reader stops at a record. It quotes no value.
type Misfit struct{ Problem, Remedy string }

func (m *Misfit) Error() string { return m.Problem }

// column is a declared column, a part of one, or the row of all.
type column struct {
	value.Type
	name     string
	member   string   // its name in JSON, with the colon
	path     []string // an item has that of its collection
	spelling syntax.Spelling
	parts    []*column // the fields, or the item
	isUsed   bool
}

func memberOf(name string) string { return string(value.AppendQuoted(nil, name)) + ":" }

func (c *column) part(name []byte) int {
	return slices.IndexFunc(c.parts, func(part *column) bool { return part.name == string(name) })
}

// typeName returns the type as it is declared, without its parts.
func (c *column) typeName() string {
	if c.Kind == value.Decimal {
		return c.Type.String()
	} else if c.Kind.IsNumber() && c.spelling.Name != "" {
		return c.spelling.Name
	}
	return c.Kind.String()
}

func (c *column) title() string {
	names := make([]string, len(c.path))
	for i, name := range c.path {
		names[i] = value.QuoteName(name)
	}
	return strings.Join(names, ".")
}

// Reader reads the keys or the values of a table. It is not safe for concurrent use.
type Reader struct {
	*Part
	row       *column
	isGuarded bool
	// hasDecimal makes Flink parse all fractions as decimals, and not as doubles.
	hasDecimal bool

	out  []byte
	ends []int // of each row in out

	endsInNull bool

	tokenizer
	at int // the token that is being read

	items     int     // of the Avro record that is being read
	event     *column // see envelope
	timeNames map[*schema.AvroType]string
}

// With returns the part with further fields, or with other types for those that it has.
func (p Part) With(fields []value.Field) *Part {
	p.Fields = slices.Clone(p.Fields)
	for _, f := range fields {
		if i := slices.IndexFunc(p.Fields, func(own Field) bool { return own.Name == f.Name }); i < 0 {
			p.Fields = append(p.Fields, Field{Field: f})
		} else if !p.Fields[i].Type.Equal(f.Type) {
			p.Fields[i] = Field{Field: f}
		}
	}
	return &p
}

// NewReader returns a reader whose rows have the columns and fields for which isUsed is true. Like Flink, it also converts the others,
// and stops if they do not fit. With isGuarded, the others may be masked, so it leaves them alone.
func (p *Part) NewReader(isUsed func(path []string) bool, isGuarded bool) *Reader {
	r, row := &Reader{Part: p, isGuarded: isGuarded, timeNames: map[*schema.AvroType]string{}}, syntax.Spelling{}
	for _, f := range p.Fields {
		row.Parts = append(row.Parts, f.Spelling)
	}
	r.row = r.newColumn(nil, p.Type(), row, isUsed)
	return r
}

func (r *Reader) newColumn(path []string, t value.Type, s syntax.Spelling, isUsed func([]string) bool) *column {
	c := &column{Type: t, path: path, spelling: s, isUsed: isUsed(path)}
	r.hasDecimal = r.hasDecimal || t.Kind == value.Decimal
	if t.Item != nil {
		c.parts = []*column{r.newColumn(path, *t.Item, partOf(s, 0), isUsed)}
	}
	for i, f := range t.Fields {
		part := r.newColumn(append(slices.Clip(path), f.Name), f.Type, partOf(s, i), isUsed)
		part.name, part.member = f.Name, memberOf(f.Name)
		if part.isUsed || !r.isGuarded {
			c.parts = append(c.parts, part)
		}
	}
	return c
}

// Rows returns how many rows the last record has given.
func (r *Reader) Rows() int { return len(r.ends) }

// EndsInNull reports whether the last record had an unreadable object after its rows, which the options ignore. Flink's parser passes
// on null for that, and the connector 'upsert-kafka' takes null for a tombstone.
func (r *Reader) EndsInNull() bool { return r.endsInNull }

// Row returns the JSON of one of them. It is an object, or for the format raw a single value, and is valid until the next record.
func (r *Reader) Row(i int) []byte {
	if i == 0 {
		return r.out[:r.ends[0]]
	}
	return r.out[r.ends[i-1]:r.ends[i]]
}

// Read takes a key or a value in any format but those of Avro, for which it takes only nil. The error is a *Misfit.
func (r *Reader) Read(data []byte) (err error) {
	r.out, r.ends, r.endsInNull = r.out[:0], r.ends[:0], false
	if r.Format == Raw {
		err = r.readRaw(data)
	} else if data != nil {
		err = r.readJSON(data)
	}
	if err != nil {
		r.ends = r.ends[:0]
	}
	return err
}

func (r *Reader) endRow() { r.ends = append(r.ends, len(r.out)) }

func (r *Reader) write(text string) { r.out = append(r.out, text...) }

// separate begins an element or a member.
func (r *Reader) separate() {
	if last := r.out[len(r.out)-1]; last != '[' && last != '{' {
		r.write(",")
	}
}

func (r *Reader) writeName(name string) {
	r.separate()
	r.out = append(value.AppendQuoted(r.out, name), ':')
}

// writeField keeps the member that convert writes only if the column is in use.
func (r *Reader) writeField(c *column, convert func() error) error {
	start := len(r.out)
	r.separate()
	r.write(c.member)
	err := convert()
	if !c.isUsed {
		r.out = r.out[:start]
	}
	return err
}

// subject returns what errors call the data.
func (p *Part) subject() string {
	if p.isKey {
		return "the key"
	}
	return "the value"
}

func (r *Reader) misfitIn(c *column, has string) *Misfit {
	if c.path == nil {
		return &Misfit{Problem: fmt.Sprintf("%s is %s, but the format '%s' needs an object", r.subject(), has, r.Format)}
	}
	return &Misfit{Problem: fmt.Sprintf("the column %s has the type %s, but %s has %s", c.title(), c.typeName(), r.subject(), has)}
}

// optionName returns the whole name of one of the format's options.
func (p *Part) optionName(name string) string {
	return strings.TrimSuffix(p.option.Key, "format") + p.Format + "." + name
}
