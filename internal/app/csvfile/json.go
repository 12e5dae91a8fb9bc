package csvfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// Notation says how a file writes typed values. A zero value accepts only what has a single reading.
type Notation struct {
	DecimalMark byte   // '.' or ','
	DateOrder   string // "dmy" or "mdy"
	Zone        *time.Location
	// Null is the text of a null. If it is nil, an empty cell is null where the schema allows that. In a field that takes
	// text, a quoted cell is text, unless Null is in quotes too.
	Null *string
}

// IsNull reports whether a cell is n.Null, rather than text.
func (n Notation) IsNull(row Row, column int) bool {
	return n.isNull(row.Cells[column], row.isQuoted(column))
}

func (n Notation) isNull(cell string, quoted bool) bool {
	if n.Null == nil {
		return false
	}
	null := *n.Null
	if len(null) >= 2 && null[0] == '"' && null[len(null)-1] == '"' {
		return cell == null[1:len(null)-1]
	}
	return cell == null && !quoted
}

// Encoder turns some columns of each row into JSON.
type Encoder struct {
	cells  *cellParser
	fields []field
	bare   bool // the result is the only field's value, not an object
}

type field struct {
	schema.Shape
	column int
	label  string // the column's name
	prefix []byte // the field's name in JSON, and a colon
}

// Find returns the index of the column with a name.
func (r *Reader) Find(name string) (int, error) {
	if i := match(name, r.Columns); i >= 0 && name != Skip {
		return i, nil
	}
	return 0, fmt.Errorf("there is no column %q; the columns are %s", name, list(r.Columns))
}

// match returns the index of a name, or else of the only name that differs in nothing but case and spacing, or -1.
func match(name string, names []string) int {
	found := slices.Index(names, name)
	if found >= 0 {
		return found
	}
	name = plain(name)
	for i, other := range names {
		if plain(other) != name {
			continue
		} else if found >= 0 {
			return -1
		}
		found = i
	}
	return found
}

func plain(name string) string {
	return strings.Map(func(r rune) rune {
		if r == ' ' || r == '_' || r == '-' {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

func list(names []string) string { return fmt.Sprintf("%.40q", names[:min(len(names), 30)]) }

// KeyEncoder returns an encoder for some columns. Without a shape, all cells are text.
func (r *Reader) KeyEncoder(columns []int, shape *schema.Shape, n Notation) (*Encoder, error) {
	n.Null = nil // callers refuse a row without a key
	if shape == nil || shape.Kinds == schema.KindNested {
		return r.encoder(columns, nil, shape, n)
	} else if len(columns) > 1 {
		return nil, errors.New("the key's schema is a single value, so give one --key-column")
	}
	only := field{Shape: *shape, column: columns[0], label: r.Columns[columns[0]]}
	return &Encoder{cells: newCellParser(n, r.Separator), fields: []field{only}, bare: true}, nil
}

// ValueEncoder returns an encoder for all columns, except for key columns that the shape does not have.
func (r *Reader) ValueEncoder(keys []int, shape *schema.Shape, n Notation) (*Encoder, error) {
	if shape != nil && shape.Kinds&schema.KindNested == 0 {
		return nil, errors.New("the value's schema must be a record, a message or an object, with a field for each column")
	}
	var columns []int
	for i, name := range r.Columns {
		if name != "" && name != Skip {
			columns = append(columns, i)
		}
	}
	return r.encoder(columns, keys, shape, n)
}

func (r *Reader) encoder(columns, dispensable []int, shape *schema.Shape, n Notation) (*Encoder, error) {
	if shape == nil {
		shape, dispensable = &schema.Shape{Open: true}, nil
	}
	var names []string
	for _, f := range shape.Fields {
		names = append(names, f.Name)
	}
	e := &Encoder{cells: newCellParser(n, r.Separator)}
	taken := map[string]string{} // the column of each field
	for _, column := range columns {
		f := field{column: column, label: r.Columns[column]}
		switch i := match(f.label, names); {
		case i >= 0:
			f.Shape = shape.Fields[i]
		case slices.Contains(dispensable, column) && len(names) > 0:
			continue
		case !shape.Open:
			return nil, fmt.Errorf("the schema has no field for the column %q, only %s; rename the column, "+
				"or use --header-line with --columns, where %q leaves one out", f.label, list(names), Skip)
		default:
			f.Shape = schema.Shape{Name: f.label, Kinds: schema.KindText}
		}
		if other, twice := taken[f.Name]; twice {
			return nil, fmt.Errorf("the columns %q and %q both name the field %s", other, f.label, f.Name)
		}
		taken[f.Name], f.prefix = f.label, append(appendText(nil, f.Name), ':')
		e.fields = append(e.fields, f)
	}
	return e, nil
}

// Encode returns the JSON for a row.
func (e *Encoder) Encode(row Row) (out []byte, err error) {
	size := 2
	for _, f := range e.fields {
		size += len(f.prefix) + len(row.Cells[f.column]) + len(`"",`)
	}
	out = append(make([]byte, 0, size), '{')
	for i := range e.fields {
		f := &e.fields[i]
		if len(out) > 1 {
			out = append(out, ',')
		}
		before := len(out)
		out, err = e.cells.appendValue(append(out, f.prefix...), row, f.column, &f.Shape)
		if err == errOmit {
			out = out[:max(1, before-1)]
		} else if err != nil {
			return nil, fmt.Errorf("column %q: %w", f.label, err)
		}
	}
	if e.bare {
		return out[1:], nil
	}
	return append(out, '}'), nil
}

// appendText appends a JSON string. Unlike json.Marshal, it leaves <, > and & as they are.
func appendText(out []byte, text string) []byte {
	out = append(out, '"')
	for i := range len(text) {
		switch c := text[i]; {
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		case c < ' ':
			escaped, _ := json.Marshal(string(c))
			out = append(out, escaped[1:len(escaped)-1]...)
		default:
			out = append(out, c)
		}
	}
	return append(out, '"')
}
