package pgvalue

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Codec converts the values of one session. It is not safe for concurrent use.
type Codec struct {
	Zone  *time.Location
	types *pgtype.Map
}

// NewCodec returns a codec for UTC.
func NewCodec() *Codec { return &Codec{Zone: time.UTC, types: pgtype.NewMap()} }

// Append appends a value that is not NULL.
func (c *Codec) Append(b []byte, v value.Value, of *Column, isBinary bool) ([]byte, error) {
	if !isBinary {
		return AppendText(b, v, of.Type, c.Zone), nil
	}
	return c.appendBinary(b, v, of.Type, of.OID)
}

// appendBinary writes numerics and arrays itself, since pgtype's bytes differ from PostgreSQL's for zeros and for an empty array.
func (c *Codec) appendBinary(b []byte, v value.Value, t value.Type, oid OID) ([]byte, error) {
	if item, isArray := find(oid); isArray {
		return c.appendBinaryArray(b, v.Items(), *t.Item, item.oid)
	} else if oid == pgtype.NumericOID {
		return appendBinaryNumeric(b, v), nil
	}
	if b == nil { // pgtype takes a result of nil for NULL
		b = []byte{}
	}
	return c.types.Encode(oid, pgtype.BinaryFormatCode, c.native(v, t, oid), b)
}

func (c *Codec) appendBinaryArray(b []byte, items []value.Value, t value.Type, oid OID) (_ []byte, err error) {
	header := []uint32{0, 0, oid} // the dimensions, whether it has NULL, and the type
	if len(items) > 0 {
		header = []uint32{1, 0, oid, uint32(len(items)), 1}
	}
	if slices.ContainsFunc(items, value.Value.IsNull) {
		header[1] = 1
	}
	for _, n := range header {
		b = binary.BigEndian.AppendUint32(b, n)
	}
	for _, item := range items {
		const null, lengthBytes = math.MaxUint32, 4
		if b = binary.BigEndian.AppendUint32(b, null); item.IsNull() {
			continue
		}
		start := len(b)
		if b, err = c.appendBinary(b, item, t, oid); err != nil {
			return nil, err
		}
		binary.BigEndian.PutUint32(b[start-lengthBytes:], uint32(len(b)-start))
	}
	return b, nil
}

// appendBinaryNumeric writes the digits in the base 10,000, after their count, the exponent of the first, the sign and the scale.
func appendBinaryNumeric(b []byte, v value.Value) []byte {
	const negative = 0x4000
	digits, weight := Base10000(v)
	sign := 0
	if v.Sign() < 0 {
		sign = negative
	}
	for _, n := range append([]int{len(digits), weight, sign, v.Scale()}, digits...) {
		b = binary.BigEndian.AppendUint16(b, uint16(n))
	}
	return b
}

// Base10000 returns an exact number as PostgreSQL stores it: digits without zeros at either end, and the exponent of the first.
func Base10000(v value.Value) (digits []int, weight int) {
	if v.Sign() == 0 {
		return nil, 0
	}
	whole, scale := v.Digits()
	text := strings.TrimPrefix(whole.String(), "-")
	exponent := len(text) - scale - 1
	for text = "000"[exponent&3:] + strings.TrimRight(text, "0") + "000"; len(text) >= 4; text = text[4:] {
		digit, _ := strconv.Atoi(text[:4]) // these are digits
		digits = append(digits, digit)
	}
	return digits, exponent >> 2
}

// native returns a value as pgtype takes it.
func (c *Codec) native(v value.Value, t value.Type, oid OID) any {
	switch {
	case oid == pgtype.JSONBOID, oid == pgtype.JSONOID:
		return AppendText(nil, v, t, c.Zone)
	case oid == pgtype.QCharOID:
		return (v.Text() + "\x00")[0]
	case oid == pgtype.IntervalOID:
		i := IntervalOf(v)
		return pgtype.Interval{Months: int32(i.Months), Days: int32(i.Days), Microseconds: i.Micros, Valid: true}
	}
	switch v.Kind() {
	case value.Boolean:
		return v.IsTrue()
	case value.Bigint:
		return v.Int()
	case value.Double:
		return v.Float()
	case value.Bytes:
		return []byte(v.Text())
	case value.Time:
		return pgtype.Time{Microseconds: v.SinceMidnight().Microseconds(), Valid: true}
	case value.Date, value.Timestamp, value.TimestampLTZ:
		return v.Time()
	}
	return v.Text()
}

// Parse returns the value of a parameter, which has the type that TypeOf gives. nil is NULL. The error is a *syntax.Error.
func (c *Codec) Parse(data []byte, oid OID, isBinary bool) (value.Value, error) {
	t, isKnown := TypeOf(oid)
	switch {
	case data == nil:
		return value.Value{}, nil
	case !isKnown:
		return value.Value{}, failf(syntax.FeatureNotSupported, "parameters of the type with the OID %d are not supported", oid)
	case !isBinary, oid == pgtype.JSONOID:
		return ParseText(string(data), t, c.Zone)
	case oid == pgtype.JSONBOID:
		return ParseText(strings.TrimPrefix(string(data), "\x01"), t, c.Zone) // after its version
	case t.Kind == value.Array && !isFlatArray(data, *t.Item):
		return value.Value{}, failf(syntax.FeatureNotSupported, "a parameter's array must have one dimension, and no JSON")
	}
	if oid == pgtype.NumericOID && len(data) == 8 && bytes.HasPrefix(data, make([]byte, 6)) { // a zero, whose scale pgtype drops
		if zero, err := value.NewDecimal(new(big.Int), int(binary.BigEndian.Uint16(data[6:]))); err == nil {
			return zero, nil
		}
	}
	of, _ := c.types.TypeForOID(oid)
	decoded, err := of.Codec.DecodeValue(c.types, oid, pgtype.BinaryFormatCode, data)
	var v value.Value
	if err == nil {
		v, err = fromNative(decoded, t)
	}
	if err != nil {
		return value.Value{}, failf(syntax.InvalidBinaryFormat, "invalid binary input for type %s: %v", of.Name, err)
	}
	return v, nil
}

// isFlatArray checks the header and the lengths of the items, which pgtype trusts.
func isFlatArray(data []byte, item value.Type) bool {
	const emptyBytes, headerBytes, lengthBytes = 12, 20, 4
	if len(data) < headerBytes {
		return len(data) == emptyBytes && binary.BigEndian.Uint32(data) == 0
	}
	dimensions, count, rest := binary.BigEndian.Uint32(data), binary.BigEndian.Uint32(data[emptyBytes:]), data[headerBytes:]
	for ; count > 0 && len(rest) >= lengthBytes; count-- {
		length := max(int(int32(binary.BigEndian.Uint32(rest))), 0)
		if rest = rest[lengthBytes:]; length > len(rest) {
			return false
		}
		rest = rest[length:]
	}
	return dimensions == 1 && count == 0 && item.Kind.IsScalar()
}

func fromNative(native any, t value.Type) (_ value.Value, err error) {
	switch n := native.(type) {
	case nil:
		return value.Value{}, nil
	case bool:
		return value.NewBoolean(n), nil
	case int16:
		return value.NewBigint(int64(n)), nil
	case int32:
		return value.NewBigint(int64(n)), nil
	case uint32:
		return value.NewBigint(int64(n)), nil
	case int64:
		return value.NewBigint(n), nil
	case float32:
		return value.NewDouble(float64(n)), nil
	case float64:
		return value.NewDouble(n), nil
	case []byte:
		return value.NewBytes(string(n)), nil
	case [16]byte:
		return value.NewString(uuid.UUID(n).String()), nil
	case time.Time:
		return InRange(value.NewTime(t.Kind, n))
	case pgtype.Interval:
		return Interval{int64(n.Months), int64(n.Days), n.Microseconds}.Value()
	case pgtype.Time:
		if n.Microseconds >= 0 && n.Microseconds <= Day {
			return value.NewTime(value.Time, time.UnixMicro(n.Microseconds)), nil
		}
	case string:
		if isText(n) {
			return value.NewString(n), nil
		}
	case pgtype.Numeric:
		if n.Int != nil && !n.NaN && n.InfinityModifier == pgtype.Finite {
			return value.NewDecimal(n.Int, int(-n.Exp))
		}
	case []any:
		items := make([]value.Value, len(n))
		for i := 0; i < len(n) && err == nil; i++ {
			items[i], err = fromNative(n[i], *t.Item)
		}
		return value.NewNested(value.Array, items), err
	}
	return value.Value{}, fmt.Errorf("the type %s has no such value in Gregor", t)
}
