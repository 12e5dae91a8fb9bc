package records

import (
	"bytes"
	"fmt"
	"strings"
)

// misfitError means that a line does not have the form that --key-delimiter or --format gives.
type misfitError struct {
	place string
	what  string
}

func (e *misfitError) Error() string {
	return fmt.Sprintf("%s %s; use --csv for a table, or --lenient to send the text as it is", e.place, e.what)
}

func lacks(text, delimiter []byte) string {
	if len(text) == 0 {
		return "is empty"
	}
	return fmt.Sprintf("has no %q in %.40q", delimiter, text)
}

const splitsCell = "has a quoted cell that would be split"

// separatesCells reports whether tables use a delimiter.
func separatesCells(delimiter []byte) bool {
	return len(delimiter) == 1 && strings.Contains(",;\t|", string(delimiter))
}

// endsInQuotedCell reports whether a piece of a table's line ends after the opening quote of a cell. That happens if
// the cell contains the delimiter or a line break.
func endsInQuotedCell(text, delimiter []byte) bool {
	isJSON := len(text) > 0 && (text[0] == '{' || text[0] == '[')
	if !separatesCells(delimiter) || isJSON || bytes.Count(text, []byte{'"'})%2 == 0 {
		return false
	}
	text = bytes.ReplaceAll(text, []byte(`""`), nil)
	last := bytes.LastIndexByte(text, '"')
	return last == 0 || last > 0 && text[last-1] == delimiter[0]
}

// misfit returns what is wrong with a line that should have a key and a value, or "".
func misfit(line, delimiter []byte, keyOptional bool) string {
	key, value, found := bytes.Cut(line, delimiter)
	switch {
	case !found && !keyOptional:
		return lacks(line, delimiter)
	case found && (endsInQuotedCell(key, delimiter) || endsInQuotedCell(value, delimiter)):
		return splitsCell
	}
	return ""
}
