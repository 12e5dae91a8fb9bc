package iceberg

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/murmur3"

	"github.com/gregorhq/gregor/internal/connect/rows"
)

const (
	microsPerHour = int64(time.Hour / time.Microsecond)
	secondsPerDay = 24 * 60 * 60
)

// transform computes a partition's value from a column's.
type transform struct {
	name  string
	width int64 // of truncate, or the number of buckets
}

func parseTransform(text string) (transform, bool) {
	name, argument, hasArgument := strings.Cut(text, "[")
	t := transform{name: name}
	if !hasArgument {
		return t, name == "identity" || name == "void" || t.isTime()
	}
	var err error
	t.width, err = strconv.ParseInt(strings.TrimSuffix(argument, "]"), 10, 32)
	return t, err == nil && t.width > 0 && (name == "bucket" || name == "truncate")
}

func (t transform) String() string {
	if t.width == 0 {
		return t.name
	}
	return fmt.Sprintf("%s[%d]", t.name, t.width)
}

func (t transform) isTime() bool {
	return slices.Contains([]string{"year", "month", "day", "hour"}, t.name)
}

func (t transform) accepts(kind rows.Kind) bool {
	switch {
	case t.name == "bucket":
		return kind != rows.Boolean && kind != rows.Float && kind != rows.Double
	case t.name == "truncate":
		return slices.Contains([]rows.Kind{rows.Int, rows.Long, rows.Decimal, rows.String, rows.Binary}, kind)
	case t.isTime():
		return kind == rows.Timestamp || kind == rows.ZonedTimestamp || kind == rows.Date && t.name != "hour"
	}
	return true
}

func (t transform) result(source rows.Type) rows.Type {
	switch {
	case t.name == "day":
		return rows.Type{Kind: rows.Date}
	case t.name == "bucket" || t.isTime():
		return rows.Type{Kind: rows.Int}
	}
	return source
}

// A value that wrapped around would hide its rows from filters.
var errOutOfRange = errors.New("the result is outside the range of its type")

// ofNumber transforms an integer, a date or a time. It may overwrite the 8 bytes of scratch.
func (t transform) ofNumber(n int64, kind rows.Kind, scratch []byte) (int64, error) {
	switch t.name {
	case "identity":
		return n, nil
	case "bucket":
		return t.bucket(binary.LittleEndian.AppendUint64(scratch[:0], uint64(n))), nil
	case "truncate":
		truncated := floorDiv(n, t.width) * t.width
		if truncated > n || kind == rows.Int && truncated < math.MinInt32 {
			return 0, errOutOfRange
		}
		return truncated, nil
	case "hour":
		hours := floorDiv(n, microsPerHour)
		if hours != int64(int32(hours)) {
			return 0, errOutOfRange
		}
		return hours, nil
	}
	days := n
	if kind != rows.Date {
		days = floorDiv(n, 24*microsPerHour)
	}
	if t.name == "day" {
		return days, nil
	}
	year, month, _ := time.Unix(days*secondsPerDay, 0).UTC().Date()
	if t.name == "year" {
		return int64(year - 1970), nil
	}
	return int64(year-1970)*12 + int64(month-time.January), nil
}

func floorDiv(n, divisor int64) int64 {
	if n%divisor < 0 {
		return n/divisor - 1
	}
	return n / divisor
}

func (t transform) bucket(value []byte) int64 {
	return int64(murmur3.Sum32(value)&math.MaxInt32) % t.width
}

// truncate shortens text or bytes, or rounds a decimal down.
func (t transform) truncate(value []byte, source rows.Type) ([]byte, error) {
	switch source.Kind {
	case rows.String:
		end := 0
		for n := int64(0); n < t.width && end < len(value); n++ {
			_, size := utf8.DecodeRune(value[end:])
			end += size
		}
		return value[:end], nil
	case rows.Decimal:
		n := unscaled(value).number()
		n.Sub(n, new(big.Int).Mod(n, big.NewInt(t.width)))
		if len(strings.TrimPrefix(n.String(), "-")) > source.Precision {
			return nil, errOutOfRange
		}
		return unscaledOf(n), nil
	}
	return value[:min(int64(len(value)), t.width)], nil
}

// unscaled is the digits of a decimal, as a big-endian integer in two's complement.
type unscaled []byte

func unscaledOf(n *big.Int) unscaled {
	const size = 16 // enough for 38 digits
	complement := new(big.Int).Mod(n, new(big.Int).Lsh(big.NewInt(1), 8*size))
	return unscaled(complement.FillBytes(make([]byte, size))).shortest()
}

func (u unscaled) isNegative() bool { return len(u) > 0 && u[0] >= 0x80 }

// padding returns the byte that can precede the value without changing it.
func (u unscaled) padding() byte {
	if u.isNegative() {
		return 0xff
	}
	return 0
}

func (u unscaled) shortest() unscaled {
	for len(u) > 1 && u[0] == u[1:].padding() {
		u = u[1:]
	}
	return u
}

func (u unscaled) number() *big.Int {
	n := new(big.Int).SetBytes(u)
	if u.isNegative() {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(u))))
	}
	return n
}
