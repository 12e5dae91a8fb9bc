package syntax

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// number returns a DOUBLE if the number has an exponent, a BIGINT if it fits one, and otherwise a DECIMAL.
func (p *parser) number(start int, sign string) *Expr {
	digits := sign + p.take().text
	v, err := value.ParseDecimal(digits)
	if errors.Is(err, value.ErrNotANumber) {
		panic(Errorf(p.from(start), "invalid number %.40s", digits).Try("put text and dates in single quotes, and names in double quotes"))
	}
	if strings.ContainsAny(digits, "eE") && err == nil {
		f := v.Float()
		if math.IsInf(f, 0) || f == 0 && v.Sign() != 0 {
			err = errors.New("the number does not fit a DOUBLE")
		}
		v = value.NewDouble(f)
	} else if n, notWhole := strconv.ParseInt(digits, 10, 64); notWhole == nil {
		v = value.NewBigint(n)
	}
	if err != nil {
		panic(Errorf(p.from(start), "%v", err).Try("use a smaller exponent, or fewer digits"))
	}
	return p.node(start, Expr{Kind: Literal, Value: v})
}

// Units has the units of time that have a fixed length.
var Units = map[string]time.Duration{"MILLISECOND": time.Millisecond, "SECOND": time.Second, "MINUTE": time.Minute,
	"HOUR": time.Hour, "DAY": 24 * time.Hour, "WEEK": 7 * 24 * time.Hour}

// MonthsIn has the other units.
var MonthsIn = map[string]int{"MONTH": 1, "QUARTER": 3, "YEAR": 12}

const maxIntervalYears = 100

func (p *parser) interval() *Expr {
	start := p.take().Start
	return p.intervalOf(start, p.take().text)
}

// intervalOf completes an interval whose text has been taken. A unit may follow that.
func (p *parser) intervalOf(start int, written string) *Expr {
	amountText, unit, hasUnit := strings.Cut(strings.TrimSpace(written), " ")
	amount, err := value.ParseDecimal(amountText)
	if hasUnit {
		unit = strings.TrimSuffix(strings.ToUpper(strings.TrimSpace(unit)), "S")
	} else if err == nil && (p.next.kind == word || p.isAtCursor(p.next)) {
		unit = p.unit()
	}
	parts := []intervalPart{{amount, unit}}
	if err != nil || Units[unit] == 0 && MonthsIn[unit] == 0 {
		parts = p.intervalParts(written)
	}
	if parts == nil || p.sees("TO") {
		panic(Errorf(p.from(start), "invalid interval").
			Try("write a number and a unit, as in INTERVAL '7' DAY; the units are SECOND, MINUTE, HOUR, DAY, WEEK, MONTH and YEAR"))
	}
	if p.accept("(") { // Flink needs a precision for more than two digits
		p.wholeNumber("a number of digits")
		p.expect(")")
	}
	var millis, months int64
	for _, part := range parts {
		sum, perUnit, most := &millis, Units[part.unit].Milliseconds(), maxIntervalYears*366*Units["DAY"].Milliseconds()
		if perUnit == 0 {
			sum, perUnit, most = &months, int64(MonthsIn[part.unit]), maxIntervalYears*12
		}
		total, err := value.Multiply(part.amount, value.NewBigint(perUnit))
		if err == nil {
			total, err = value.Add(total, value.NewBigint(*sum))
		}
		whole, isWhole := total.AsBigint()
		if *sum = whole.Int(); err != nil || !isWhole || *sum > most || *sum < -most {
			panic(Errorf(p.from(start), "an interval has whole milliseconds or months, and at most %d years", maxIntervalYears))
		}
	}
	return p.node(start, Expr{Kind: Interval, Months: int(months), Duration: time.Duration(millis) * time.Millisecond})
}

// duration parses an interval of a fixed length.
func (p *parser) duration(least time.Duration) time.Duration {
	if after := p.afterNext(); !p.sees("INTERVAL") || after.kind != text && after.kind != number {
		p.unexpected("an interval, such as INTERVAL '5' MINUTE")
	}
	e := p.interval()
	if e.Months != 0 {
		panic(Errorf(e.Span, "months and years have no fixed length").Try("use days, or GROUP BY FLOOR(t TO MONTH)"))
	}
	if e.Duration < least {
		panic(Errorf(e.Span, "the interval must be positive"))
	}
	return e.Duration
}

// FormatInterval returns a duration as a literal.
func FormatInterval(d time.Duration) string {
	for _, unit := range []string{"DAY", "HOUR", "MINUTE", "SECOND"} {
		if d%Units[unit] == 0 && (d != 0 || unit == "SECOND") {
			return "INTERVAL '" + strconv.FormatInt(int64(d/Units[unit]), 10) + "' " + unit
		}
	}
	return "INTERVAL '" + strconv.FormatInt(d.Milliseconds(), 10) + "' MILLISECOND"
}
