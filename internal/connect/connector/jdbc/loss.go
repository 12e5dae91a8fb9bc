package jdbc

// The databases take many values that they cannot keep, and say nothing. These checks foresee that for precision.loss.
// A verification does not rely on them; see compare_value.go.

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

var (
	errDouble   = errors.New("the column keeps only the 53 bits of a double-precision number")
	errPadding  = errors.New("the column holds a number, so it drops the leading zeros, plus sign or spaces of the text")
	errJSON     = errors.New("the column keeps only the 53 bits of a double-precision number for a number in the document")
	errOffset   = errors.New("the column drops the offset from UTC")
	errOnlyTime = errors.New("the column holds only the time of the timestamp")
)

// loses handles a value that its column cannot keep. In a key, that is always an error, because two rows could become one.
func (v *values) loses(c *column, reason error) error {
	if v.inKey || c.key {
		return fmt.Errorf("%w, so rows with different keys could become one; give the column a type that holds the values, "+
			"or convert the field with a transformation", reason)
	}
	if v.exact {
		return lossError{reason}
	}
	if !c.rounded {
		v.losses = append(v.losses, loss{c, v.field, reason})
	}
	return v.db.rounds(c, false, reason)
}

// lossError rejects a value that precision.loss=allow would accept.
type lossError struct{ error }

func (e lossError) Unwrap() error { return e.error }

// explainLoss adds the remedy to an error about a value that its column would change.
func (s *sink) explainLoss(ctx context.Context, refused *fieldError) error {
	reason, isLoss := errors.AsType[lossError](refused)
	if !isLoss {
		return refused
	}
	c := refused.column
	if c.remedy == "" {
		c.remedy = s.lossRemedy(ctx, loss{c, refused.schema, reason})
	}
	return fmt.Errorf("%w; the column %s of the table %s would change the value; %s, and restart the task, "+
		"or accept that with precision.loss=allow", refused, c.name, c.table, c.remedy)
}

// loss is the first value that a column has not kept.
type loss struct {
	column *column
	field  *connect.Schema // nil if the record has no schema
	reason error
}

// reportLosses shows in the task's status which columns change values.
func (s *sink) reportLosses(ctx context.Context) {
	losses := s.values.losses
	s.values.losses = nil
	if s.config["precision.loss"] == "allow" {
		return
	}
	for _, l := range losses {
		s.host.Warn(fmt.Sprintf("the column %s of the table %s changes values, because %v; %s, restart the task, and write the rows again "+
			"(for change records, %s); or accept it with precision.loss=allow",
			l.column.name, l.column.table, l.reason, s.lossRemedy(ctx, l), repairRemedy))
	}
}

const anyType = "give it a type that holds them"

// lossRemedy names the statement that gives a column its field's type, if that keeps more.
func (s *sink) lossRemedy(ctx context.Context, l loss) string {
	const mostTimeDigits = 6
	c := l.column
	if l.reason == errNull {
		return "let it be null"
	}
	if errors.Is(l.reason, errRetyped) {
		return s.alterationRemedy(ctx, c, s.commonType(l.field, c))
	}
	canKeepMore := c.holdsNumbers() || c.kind == dateKind || c.digits < mostTimeDigits
	if l.field == nil || !canKeepMore || s.db.name() == sqliteName {
		return anyType
	}
	dataType, err := s.db.typeOf(l.field, false)
	if err != nil || hasNoMoreDigits(dataType, c) {
		return anyType
	}
	if isWhole := strings.HasSuffix(dataType, "INT"); isWhole { // it would round the fractions that the column has
		return anyType
	}
	return s.alterationRemedy(ctx, c, dataType)
}

func (s *sink) alterationRemedy(ctx context.Context, c *column, dataType string) string {
	if dataType == "" || s.db.name() == sqliteName {
		return anyType
	}
	a := alteration{c.table, c.name, dataType}
	statement, err := ask(ctx, s.db, func(tx *session) (string, error) { return s.db.alterStatement(ctx, tx, a) })
	if err != nil {
		return anyType
	}
	return "run " + statement + s.db.usingClause(a, c)
}

// floatBits returns the size of a floating-point column, or 0 for another one.
func (c *column) floatBits() int {
	switch c.kind {
	case singleKind:
		return 32
	case doubleKind:
		return 64
	}
	return 0
}

func (c *column) holdsNumbers() bool {
	return c.kind == integerKind || c.kind == decimalKind || c.kind == affineKind || c.kind == moneyKind || c.floatBits() > 0
}

func (v *values) losesBits(c *column) error {
	if c.kind == singleKind {
		return v.loses(c, errSingle)
	}
	return v.loses(c, errDouble)
}

// checkInteger checks a whole number for a floating-point column.
func (v *values) checkInteger(n int64, c *column) error {
	size, kept := uint64(n), 53
	if n < 0 {
		size = -size
	}
	if c.kind == singleKind {
		kept = 24
	}
	if bits.Len64(size)-bits.TrailingZeros64(size) > kept {
		return v.losesBits(c)
	}
	return nil
}

// checkNumber checks text for a column that holds numbers. The database decides about text that is no number.
func (v *values) checkNumber(text string, c *column) error {
	n, ok := parseNumeral(text)
	switch {
	case !ok:
		return nil
	case n.padded:
		return v.loses(c, errPadding)
	case n.digits != "" && c.digits != anyDigits && -n.exponent > c.digits:
		return v.losesDigits(c)
	case c.floatBits() > 0 && !fitsFloat(text, n, c.floatBits()):
		return v.losesBits(c)
	case c.kind == affineKind && len(n.digits)-strings.Count(n.digits, ".") > sqliteDigits:
		if _, err := strconv.ParseInt(text, 10, 64); err != nil {
			return v.loses(c, errSQLiteReal)
		}
	}
	return nil
}

func (v *values) losesDigits(c *column) error {
	return v.loses(c, fmt.Errorf("the column keeps only %d digits after the decimal point", c.digits))
}

// fitsFloat reports whether a floating-point number with 32 or 64 bits keeps a number, of which n is the parsed text.
func fitsFloat(text string, n numeral, size int) bool {
	const safeExponent = 30
	safeDigits := 15
	if size == 32 {
		safeDigits = 6
	}
	if len(n.digits) <= safeDigits && n.exponent > -safeExponent && n.exponent < safeExponent {
		return true
	}
	f, err := strconv.ParseFloat(text, size)
	return err == nil && n.isFloat(f, size)
}

// checkDocument checks valid JSON for a JSON column. MySQL has only 64-bit integers and floating-point numbers in those.
func (v *values) checkDocument(document string, c *column) error {
	if v.db.name() != mysqlName {
		return nil
	}
	for text := range jsonNumbers(document) {
		if n, _ := parseNumeral(text); !fitsFloat(text, n, 64) && !fitsInteger(text) {
			return v.loses(c, errJSON)
		}
	}
	return nil
}

func fitsInteger(text string) bool {
	_, notSigned := strconv.ParseInt(text, 10, 64)
	_, notUnsigned := strconv.ParseUint(text, 10, 64)
	return notSigned == nil || notUnsigned == nil
}

// checkReading checks text for a column that holds a date, a time or a timestamp, without a time zone.
func (v *values) checkReading(text string, c *column) error {
	r, ok := parseReading(text)
	switch {
	case !ok || v.db.name() == sqliteName: // SQLite keeps the text
		return nil
	case c.kind == clockKind && r.hasDate:
		return v.loses(c, errOnlyTime)
	case c.kind == dateKind && (r.seconds != 0 || r.nanos != 0):
		return v.loses(c, errTimeOfDay)
	case r.hasOffset && v.db.name() == postgresName && !r.impliesOffset(v.db.zone): // MySQL converts or refuses it
		return v.loses(c, errOffset)
	}
	return nil
}
