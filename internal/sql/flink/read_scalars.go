package flink

// The conversions of single JSON values. Most parse the token's text, by Java's rules.

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/value"
)

func (r *Reader) writeValue(v value.Value) {
	r.out = value.AppendJSON(r.out, v, value.Type{}, time.UTC)
}

// fitsAsWritten reports whether a token needs no conversion, as most do.
func (r *Reader) fitsAsWritten(c *column, t token) bool {
	const intDigits, longDigits = 9, 18
	if t.kind != integerToken || c.Kind != value.Bigint || r.data[t.start] == '-' {
		return c.Kind == value.String && t.isPlain
	}
	digits := t.end - t.start
	return digits <= intDigits && fitsInteger(math.MaxInt32, c) || digits <= longDigits && fitsInteger(math.MaxInt64, c)
}

func (r *Reader) convertScalar(c *column, t token) error {
	if r.fitsAsWritten(c, t) {
		r.out = append(r.out, r.data[t.start:t.end]...)
		return nil
	}
	text := string(r.textOf(t))
	if r.readsTree {
		text = r.treeText(t)
	}
	v, fits := r.scalar(c, t, text)
	if fits {
		r.writeValue(v)
		return nil
	}
	if c.Kind == value.Bytes && t.kind == stringToken && r.IgnoresErrors && !r.readsTree && cutBase64.MatchString(text) {
		return errMalformed
	}
	misfit := r.misfitIn(c, describe(t, c))
	if _, fits := parseTime(text, c.Kind, !r.IsISO); fits {
		other := map[bool]string{true: "SQL", false: "ISO-8601"}[r.IsISO]
		misfit.Remedy = fmt.Sprintf("if the times are all like it, set '%s' = '%s'", r.optionName(standardOption), other)
	}
	return misfit
}

func describe(t token, c *column) string {
	switch {
	case t.kind == '{':
		return "an object"
	case t.kind == '[':
		return "an array"
	case t.kind == stringToken && c.Kind.IsScalar():
		return "text of another form"
	case t.kind == stringToken:
		return "text"
	case t.isNumber() && c.Kind.IsNumber():
		return "a number that does not fit"
	case t.isNumber():
		return "a number"
	}
	return "a boolean"
}

// treeText returns the text of a token in a tree, which has parsed its numbers.
func (r *Reader) treeText(t token) string {
	switch text := string(r.textOf(t)); {
	case t.isContainer():
		return ""
	case t.kind == integerToken && text == "-0":
		return "0"
	case t.kind != fractionToken:
		return text
	case r.hasDecimal:
		exact, err := value.ParseDecimal(text)
		if err != nil { // its exponent is beyond every type
			return text
		}
		return javaDecimal(string(value.AppendText(nil, exact, value.Type{}, nil)))
	default:
		f, _ := strconv.ParseFloat(text, 64) // too large a number is infinite
		return doubleText(f)
	}
}

// doubleText is Java's Double.toString.
func doubleText(f float64) string {
	if hasJavaExponent(f) {
		return javaDouble(f, 64)
	}
	text := string(value.AppendText(nil, value.NewDouble(f), value.Type{}, nil))
	if f == math.Trunc(f) && !math.IsInf(f, 0) {
		return text + ".0"
	}
	return text
}

func (r *Reader) scalar(c *column, t token, text string) (_ value.Value, fits bool) {
	switch c.Kind {
	case value.String:
		return value.NewString(text), true
	case value.Boolean:
		return value.NewBoolean(strings.EqualFold(value.JavaTrim(text), "true")), true
	case value.Bigint:
		n, isNumber := r.integer(c, t, text)
		return value.NewBigint(n), isNumber && fitsInteger(n, c)
	case value.Double:
		return r.double(c, t, text)
	case value.Decimal:
		if !r.readsTree {
			text = value.JavaTrim(text)
		}
		return parseDecimal(text, c.Type)
	case value.Bytes:
		if t.kind != stringToken {
			return value.Value{}, r.readsTree
		}
		return parseBase64(text)
	}
	return parseTime(text, c.Kind, r.IsISO)
}

func fitsInteger(n int64, c *column) bool { return c.spelling.Holds(n) }

// integer drops the fraction of a number for INT and BIGINT. Text, and the smaller types, must have none.
func (r *Reader) integer(c *column, t token, text string) (n int64, isNumber bool) {
	if t.kind != fractionToken || !fitsInteger(math.MaxInt32, c) {
		n, err := strconv.ParseInt(value.JavaTrim(text), 10, 64)
		return n, err == nil
	}
	if r.readsTree && r.hasDecimal {
		exact, err := value.ParseDecimal(text)
		low, _ := value.Round(exact, 0, value.Floor) // rounding adds at most one digit
		high, _ := value.Round(exact, 0, value.Ceiling)
		low, isLowSmall := low.AsBigint()
		high, isHighSmall := high.AsBigint()
		isNumber = err == nil && isLowSmall && isHighSmall && fitsInteger(low.Int(), c) && fitsInteger(high.Int(), c)
		if exact.Sign() < 0 {
			return high.Int(), isNumber
		}
		return low.Int(), isNumber
	}
	f, _ := strconv.ParseFloat(text, 64) // too large a number is infinite
	if f == math.MaxInt64 {
		return math.MaxInt64, true
	}
	return int64(f), math.Abs(f) <= math.MaxInt64 && fitsInteger(int64(math.Floor(f)), c) && fitsInteger(int64(math.Ceil(f)), c)
}

func (r *Reader) double(c *column, t token, text string) (_ value.Value, fits bool) {
	if !t.isNumber() {
		return value.ParseJavaDouble(text, c.Bits())
	}
	f, err := strconv.ParseFloat(text, c.Bits())
	return value.NewDouble(f), err == nil || errors.Is(err, strconv.ErrRange)
}

// parseDecimal rounds half up. A number with too many digits before its point is NULL, and no error.
func parseDecimal(text string, t value.Type) (_ value.Value, fits bool) {
	v, err := value.ParseDecimal(text)
	if errors.Is(err, value.ErrTooManyDigits) {
		if f, _ := strconv.ParseFloat(text, 64); f != 0 { // it is a number
			return value.Value{}, true
		}
		v, err = value.NewBigint(0), nil
	}
	if err == nil && !t.IsUnscaled() {
		v, err = value.Round(v, t.Scale, value.HalfUp)
	}
	if err != nil {
		return value.Value{}, false
	}
	if v, fits = value.Fit(v, t); !fits {
		return value.Value{}, true
	}
	return v, true
}

// cutBase64 matches the text in which Flink's parser takes the closing quote for a character, and so loses its place.
var cutBase64 = regexp.MustCompile(`^(?: *[A-Za-z\d+/]{4})* *[A-Za-z\d+/](?:[A-Za-z\d+/]=)?$`)

// parseBase64 needs the padding, and allows white space between groups of four characters.
func parseBase64(text string) (_ value.Value, fits bool) {
	const groupLength = 4
	var decoded []byte
	for text = value.JavaTrim(text); text != ""; text = value.JavaTrim(text[groupLength:]) {
		if len(text) < groupLength || strings.ContainsAny(text[:groupLength], "\r\n") {
			return value.Value{}, false
		}
		var err error
		if decoded, err = base64.StdEncoding.AppendDecode(decoded, []byte(text[:groupLength])); err != nil {
			return value.Value{}, false
		}
	}
	return value.NewBytes(string(decoded)), true
}
