package csvfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// cellParser reads the typed cells of one file.
type cellParser struct {
	Notation
	separator   byte
	mark, order convention
	// What earlier cells of a field have shown settles its ambiguous ones. Other fields may come from another source.
	marks  map[*schema.Shape]byte
	orders map[*schema.Shape]string
}

func newCellParser(n Notation, separator byte) *cellParser {
	return &cellParser{Notation: n, separator: separator, marks: map[*schema.Shape]byte{}, orders: map[*schema.Shape]string{}}
}

// convention is a way of writing that a cell has shown. If another cell shows the opposite, one of them is misread.
type convention struct {
	way, cell string
	line      int
}

func (c *convention) note(way, cell string, line int) error {
	if c.way == "" {
		*c = convention{way, cell, line}
	} else if c.way != way {
		return fmt.Errorf("%.40q has %s, but %.40q on line %d has %s; write all of them alike", cell, way, c.cell, c.line, c.way)
	}
	return nil
}

// errOmit means that a field is left out.
var errOmit = errors.New("omit the field")

var booleans = map[string]bool{
	"true": true, "t": true, "yes": true, "y": true, "1": true,
	"false": false, "f": false, "no": false, "n": false, "0": false,
}

// appendValue appends the JSON of a cell. A field that accepts text gets the cell as it is, whatever else it accepts.
func (p *cellParser) appendValue(out []byte, row Row, column int, shape *schema.Shape) ([]byte, error) {
	accepts := func(kinds schema.Kinds) bool { return shape.Kinds&kinds != 0 }
	cell, line := row.Cells[column], row.Line
	trimmed := strings.TrimSpace(cell)
	// Quotes tell text from null. They mean nothing for other fields, because some programs quote every cell.
	isText := row.isQuoted(column) && accepts(schema.KindText) && !accepts(schema.KindSymbol)
	isNull := p.isNull(cell, isText)
	isEmpty := trimmed == "" && !accepts(schema.KindText) || cell == "" && p.Null == nil && !isText
	switch {
	case isEmpty && accepts(schema.KindNull), isNull && (accepts(schema.KindNull) || !shape.Optional):
		return append(out, "null"...), nil
	case isNull:
		return out, errOmit
	case accepts(schema.KindText):
		return appendText(out, cell), nil
	case isEmpty && shape.Optional && !shape.Zero:
		return out, errOmit
	case isEmpty:
		return out, errors.New("the cell is empty, but the schema needs a value")
	}
	var failure error
	if accepts(schema.KindInteger | schema.KindNumber) {
		number, err := p.number(trimmed, shape, line)
		if err == nil {
			err = checkFloat(number, trimmed, shape.Widths)
		}
		if failure = err; err == nil {
			return append(out, number...), nil
		}
	}
	if accepts(schema.KindBoolean) {
		if value, known := booleans[strings.ToLower(trimmed)]; known {
			return strconv.AppendBool(out, value), nil
		}
		failure = fmt.Errorf("%.40q is neither true nor false", cell)
	}
	if accepts(schema.KindDate | schema.KindClock | schema.KindLocalTime | schema.KindInstant) {
		iso, err := p.time(trimmed, shape, line)
		if failure = err; err == nil {
			return appendText(out, iso), nil
		}
	}
	if accepts(schema.KindNested) && json.Valid([]byte(trimmed)) {
		return append(out, trimmed...), nil
	} else if failure == nil {
		failure = fmt.Errorf("%.40q is not the JSON of an array or an object, which the schema needs", cell)
	}
	return out, failure
}
