package tables

import (
	"errors"
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Misfit says why a record gives no row.
type Misfit struct {
	Problem string
	Remedy  string // may be empty
}

func (m *Misfit) Error() string {
	if m.Remedy == "" {
		return m.Problem
	}
	return m.Problem + "; " + m.Remedy
}

// ErrTruncated means that a table's current rows are unknown. No setting skips it.
var ErrTruncated = errors.New("the source's table was truncated, so the rows before this record are gone; " +
	"read the changes instead, with the option 'read' = 'changes'; without skipped.operations, Gregor's sources write deletions")

// PathText returns a column, or a field below it, as a statement has it.
func PathText(path []string) string {
	names := make([]string, len(path))
	for i, name := range path {
		names[i] = value.QuoteName(name)
	}
	return strings.Join(names, ".")
}

const millisRemedy = "if it counts milliseconds since 1970, use TO_TIMESTAMP_LTZ(%s, 3), or 0 for seconds, and declare it as a number: %s"

// epochRemedy says how to read a time that is written as a number, with the units of Kafka Connect and ksqlDB. No cast converts those.
var epochRemedy = map[value.Kind]string{
	value.Timestamp:    millisRemedy,
	value.TimestampLTZ: millisRemedy,
	value.Date:         "if it counts days since 1970, use CAST(TO_TIMESTAMP_LTZ(%s * 86400, 0) AS DATE) in UTC, and declare it as a number: %s",
	value.Time:         "if it counts milliseconds, use CAST(TO_TIMESTAMP_LTZ(%s, 3) AS TIME) in UTC, and declare it as a number: %s",
}

// misfit explains an error of a reader.
func (t *Table) misfit(path []string, wanted value.Type, has error) *Misfit {
	path, wanted, has = locate(path, wanted, has)
	name := PathText(path)
	m := &Misfit{Problem: fmt.Sprintf("the column %s has the type %s, but the record has %v", name, wanted.Kind, has)}
	retype := func(to string) string { return fmt.Sprintf(t.Retype(path), to) }
	isEpoch := errors.Is(has, errNumber) && epochRemedy[wanted.Kind] != ""
	column := t.Column(path[0])
	switch {
	case errors.Is(has, errPlaceholder):
		m.Problem = fmt.Sprintf("the column %s has %v", name, has)
		m.Remedy = "leave the column out, or set REPLICA IDENTITY FULL on the source's table and take a new snapshot, " +
			"after which a continuous query must still skip this record"
	case errors.Is(has, errBinary), errors.Is(has, jsonscan.ErrUnicode) && (path[0] == KeyColumn || path[0] == ValueColumn):
		m.Remedy = "declare it as bytes: " + fmt.Sprintf(t.Retype(path[:1]), "BYTES")
	case errors.Is(has, jsonscan.ErrUnicode) && path[0] == HeadersColumn:
		m.Remedy = "declare them as bytes: " + retype("MAP<STRING, BYTES>")
	case errors.Is(has, jsonscan.ErrUnicode):
		m.Remedy = "leave the column out"
	case errors.Is(has, errDigits) && wanted.Kind != value.Double && (wanted.Kind == value.Bigint || wanted.Precision > 0):
		m.Remedy = "declare it without a limit: " + retype("DECIMAL")
	case !wanted.Kind.IsScalar():
		m.Problem = fmt.Sprintf("the column %s does not fit its type, because the record has %v in %s", name, has, placeIn(name, has))
		m.Remedy = "use only some of its fields, or declare it as any JSON: " + retype("JSON")
	case isEpoch && column != nil && column.IsDeclared:
		m.Remedy = fmt.Sprintf(epochRemedy[wanted.Kind], name, retype("BIGINT"))
	case isEpoch: // the sample has times of another form
		m.Remedy = "declare it as text, and use TRY_CAST, which gives NULL for the numbers: " + retype("STRING")
	case wanted.Kind == value.String:
		m.Remedy = "declare it, so that other values become text: " + retype("STRING")
	default:
		m.Remedy = "declare it as text, and use TRY_CAST: " + retype("STRING")
	}
	return m
}
