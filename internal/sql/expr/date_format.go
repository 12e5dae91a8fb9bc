package expr

import (
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// layouts translates the letters of Java's patterns to Go's.
var layouts = map[string]string{
	"yyyy": "2006", "yy": "06", "MMMM": "January", "MMM": "Jan", "M": "1", "d": "2", "EEEE": "Monday", "EEE": "Mon",
	"hh": "03", "h": "3", "a": "PM", "m": "4", "s": "5", "XXX": "Z07:00", "Z": "-0700",
}

// twoDigits has the usual letters, which are faster without a layout.
var twoDigits = map[string]func(time.Time) int{
	"MM": func(t time.Time) int { return int(t.Month()) }, "dd": time.Time.Day,
	"HH": time.Time.Hour, "mm": time.Time.Minute, "ss": time.Time.Second,
}

// timeFormatter appends one part of a formatted time.
type timeFormatter func([]byte, time.Time) []byte

func dateFormat(b *Binder, e Expr) *Expr {
	e.Args[0] = b.timeArgument(e.Args[0], e.Op, timestamps)
	parts, letters := parseDatePattern(e.Args[1], e.Args[0].Type.Kind == value.TimestampLTZ)
	b.objectToSwappedM(e.Args[1], letters)
	return b.strictNode(e, value.String, func(env *Env, args []value.Value) (value.Value, error) {
		t := args[0].Time()
		if args[0].Kind() == value.TimestampLTZ {
			t = t.In(env.Zone)
		}
		text := env.buffer[:0]
		for _, part := range parts {
			text = part(text, t)
		}
		env.buffer = text
		return env.text(string(text))
	})
}

// objectToSwappedM looks for minutes among the parts of a date, and for a month among those of a time of day.
func (b *Binder) objectToSwappedM(pattern *Expr, letters string) {
	padded := " " + letters + " "
	for i, letter := range letters {
		before, after := padded[i:i+1], padded[i+2:i+3]
		isInDate := strings.ContainsAny(before+after, "yd")
		isInTime := strings.ContainsAny(before, "Hh") || after == "s"
		var mistake *syntax.Error
		switch {
		case letter == 'm' && isInDate && !isInTime:
			mistake = syntax.Errorf(pattern.At, "in the pattern %s, mm is the minute", pattern.brief()).Try("for the month, write MM; %s", separately)
		case letter == 'M' && isInTime && !isInDate:
			mistake = syntax.Errorf(pattern.At, "in the pattern %s, MM is the month", pattern.brief()).Try("for the minute, write mm; %s", separately)
		default:
			continue
		}
		b.Object(syntax.Objection{Since: planversion.TimeChecks, Mistake: mistake, Fault: "DATE_FORMAT accepts that " + mistake.Message})
	}
}

const separately = "if you mean it, give it a DATE_FORMAT of its own"

// parseDatePattern also returns the letter of each part that has one.
func parseDatePattern(e *Expr, hasZone bool) (parts []timeFormatter, letters string) {
	source := constantText(e, "pattern")
	invalid := func(what string) *syntax.Error {
		return syntax.Errorf(e.At, "the pattern cannot have %.20s", what).Try("write it as in 'yyyy-MM-dd HH:mm:ss.SSS'")
	}
	if len(source) > maxPatternBytes {
		panic(invalid("so many letters"))
	}
	for isQuoted := false; source != ""; {
		first := source[:1]
		run := source[:len(source)-len(strings.TrimLeft(source, first))]
		isLetter := first[0]|' ' >= 'a' && first[0]|' ' <= 'z' || first == "%"
		switch {
		case strings.HasPrefix(source, "''"):
			run, parts = "''", append(parts, fixedText("'"))
		case first == "'":
			run, isQuoted = first, !isQuoted
		case isQuoted || !isLetter:
			run, parts = first, append(parts, fixedText(first))
		case (first == "X" || first == "Z") && !hasZone:
			panic(invalid("an offset here"))
		case letterFormatter(run) == nil:
			panic(invalid(run))
		default:
			parts, letters = append(parts, letterFormatter(run)), letters+first
		}
		source = source[len(run):]
	}
	return parts, letters
}

func fixedText(text string) timeFormatter {
	return func(b []byte, _ time.Time) []byte { return append(b, text...) }
}

// letterFormatter returns nil for letters that mean nothing.
func letterFormatter(letters string) timeFormatter {
	const nanoDigits = 9
	switch layout := layouts[letters]; {
	case twoDigits[letters] != nil:
		part := twoDigits[letters]
		return func(b []byte, t time.Time) []byte {
			n := byte(part(t))
			return append(b, '0'+n/10, '0'+n%10)
		}
	case layout != "":
		return func(b []byte, t time.Time) []byte { return t.AppendFormat(b, layout) }
	case letters == "H":
		return func(b []byte, t time.Time) []byte { return strconv.AppendInt(b, int64(t.Hour()), 10) }
	case letters[0] == 'S' && len(letters) <= nanoDigits:
		return func(b []byte, t time.Time) []byte { return append(b, t.Format(".000000000")[1:1+len(letters)]...) }
	}
	return nil
}
