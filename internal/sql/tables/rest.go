package tables

// A table's columns come from a sample, but * stands for all fields of each record. So a decoder collects the fields without a column in
// one more value, the rest. That goes through the query like any column, and an output of JSON appends it to the result. The rest is NULL
// for most records. Otherwise, it is the topic's name and then a JSON object, so that an error can name the topic even after a union.

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// RestColumn is the part of a record that has its rest; see Use.IsOfRecord.
const RestColumn = "*"

// IsRest reports whether a use is that of the rest.
func (u Use) IsRest() bool { return u.IsOfRecord && u.Path[0] == RestColumn }

// UnknownField is the error for a field that * stands for, but that the result has no place for. No tolerance skips it.
type UnknownField struct {
	Topic, Name string // the name is that of the field, or of the column above it
	below       string // its place in that column
	declared    string // the type of Name that has the field
}

func newUnknownField(topic string, name, json []byte) *UnknownField {
	return &UnknownField{Topic: topic, Name: string(name), declared: kindOfUnknown(json).String()}
}

func kindOfUnknown(json []byte) value.Kind {
	kinds := map[byte]value.Kind{'"': value.String, 't': value.Boolean, 'f': value.Boolean, '{': value.JSON, '[': value.JSON}
	return cmp.Or(kinds[json[0]], value.Decimal)
}

// Problem returns the error without its remedy.
func (e *UnknownField) Problem() string {
	return fmt.Sprintf("%s has the field %.100s, which the sample lacked, and which * cannot add to this result",
		e.Topic, value.QuoteName(e.Name)+e.below)
}

// Declaration returns the statement that makes the field a column.
func (e *UnknownField) Declaration() string {
	return fmt.Sprintf((&Table{Name: e.Topic}).Retype([]string{e.Name}), e.declared)
}

func (e *UnknownField) Error() string {
	return fmt.Sprintf("%s; name the columns, or start with %s", e.Problem(), e.Declaration())
}

// HasRest reports whether * stands for more than the table's columns. With masks it does not, since they were checked only for those.
func (t *Table) HasRest() bool {
	return t.Version.Has(planversion.OpenStars) && t.Flink == nil && len(t.masks) == 0 && !t.IsSealed && t.HasFields()
}

// Borrow adds a field that only another part of a union has shown. It is no column of the table's own *.
func (t *Table) Borrow(f value.Field) {
	if t.HasRest() && t.Column(f.Name) == nil {
		t.Columns = append(t.Columns, Column{Name: f.Name, Type: f.Type, IsBorrowed: true})
	}
}

// Except makes * leave out the unknown fields with a name, in any case.
func (t *Table) Except(name string) { t.excepted = append(slices.Clip(t.excepted), name) }

// isKnown reports whether a column or an EXCEPT stands for a field of a record.
func (t *Table) isKnown(field []byte) bool {
	isExcepted := slices.ContainsFunc(t.excepted, func(name string) bool { return strings.EqualFold(name, string(field)) })
	return isExcepted || slices.ContainsFunc(t.Columns, func(c Column) bool {
		return c.isField() && (c.Name == string(field) || c.IsDeclared && strings.EqualFold(c.Name, string(field)))
	})
}

// takeUnknown takes a field of a row that no use reads.
func (d *Decoder) takeUnknown(name, json []byte) (err error) {
	isKnown, wasMet := d.known[string(name)]
	if !wasMet {
		isKnown = d.table.isKnown(name)
	}
	if !wasMet && len(d.known) < 2*maxColumns {
		d.known[string(name)] = isKnown
	}
	switch {
	case isKnown, d.table.IsSealed:
		return nil
	case !d.table.Version.Has(planversion.OpenStars):
		if !wasMet && len(d.newFields) < maxNewFields {
			d.newFields = append(d.newFields, string(name))
		}
		return nil
	case d.rest == nil && json[0] == 'n':
		return nil
	}
	if d.mayHaveTypes() {
		if json, err = d.withTypes(&node{name: string(name), parent: &d.field}, json); err != nil {
			return err
		}
	}
	lacksValue := bytes.Contains(json, []byte(placeholder)) || bytes.Contains(json, []byte(binaryPlaceholder))
	switch {
	case lacksValue && d.typing.record.IsSuperseded && d.table.Read == CurrentRows:
		return d.misfitIn(&node{path: []string{string(name)}}, value.Of(value.JSON), errPlaceholder)
	case lacksValue, d.rest == nil: // only a column can keep its earlier value
		return newUnknownField(d.table.Name, name, json)
	case len(d.restText) == 0:
		d.restText = append(append(d.restText, d.table.Name...), '{')
	default:
		d.restText = append(d.restText, ',')
	}
	d.restText = append(append(value.AppendQuoted(d.restText, string(name)), ':'), json...)
	return nil
}

// setRest ends the decoding of a row's fields.
func (d *Decoder) setRest(row []value.Value) {
	if len(d.restText) == 0 && d.nested == nil {
		return
	}
	if len(d.restText) == 0 {
		d.restText = append(append(d.restText, d.table.Name...), '{')
	}
	d.restText = append(d.restText, '}')
	if d.nested != nil {
		d.restText = d.nested.appendTo(d.restText)
	}
	row[d.rest.Slot] = value.NewString(string(d.restText))
}

// RestWriter turns the rests of a result into members of its JSON object. It is not safe for concurrent use.
type RestWriter struct {
	Tables  []*Table
	Columns []value.Field // of the result
	// IsClosed means that the output has only those columns.
	IsClosed bool

	members []byte
	owners  map[string]int // the rest that has given each name
}

// Members returns those of some rests, each after a comma. They are valid until the next call. The error is an *UnknownField.
func (w *RestWriter) Members(rests []value.Value) ([]byte, error) {
	w.members = w.members[:0]
	clear(w.owners)
	for i, rest := range rests {
		if rest.IsNull() {
			continue
		}
		start := max(strings.IndexByte(rest.Text(), '{'), 0)
		own := slices.IndexFunc(w.Tables, func(t *Table) bool { return t.Name == rest.Text()[:start] })
		if own < 0 {
			return nil, value.ErrCorrupt
		}
		object, nested, hasNested := strings.Cut(rest.Text()[start:], nestedMark)
		if hasNested && w.IsClosed {
			return nil, parseNested(w.Tables[own].Name, nested)
		}
		add := func(name, json []byte) error { return w.add(i, w.Tables[own], name, json) }
		if err := jsonscan.Members([]byte(object), add); err != nil {
			return nil, err
		}
	}
	return w.members, nil
}

// add leaves out a field that has become a column since its row was stored, because the replacement may have it in EXCEPT.
func (w *RestWriter) add(rest int, of *Table, name, json []byte) error {
	owner, isWritten := w.owners[string(name)]
	isColumn := slices.ContainsFunc(w.Columns, func(c value.Field) bool { return c.Name == string(name) })
	switch hasPlace := !w.IsClosed && !isColumn && (!isWritten || owner == rest); {
	case of.isKnown(name), !hasPlace && json[0] == 'n':
		return nil
	case !hasPlace:
		return newUnknownField(of.Name, name, json)
	case w.owners == nil:
		w.owners = map[string]int{}
	}
	w.owners[string(name)] = rest
	w.members = append(value.AppendQuoted(append(w.members, ','), string(name)), ':')
	w.members = value.AppendJSON(w.members, value.NewJSON(string(json)), value.Type{}, nil)
	return nil
}
