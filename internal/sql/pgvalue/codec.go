package pgvalue

import (
	"fmt"
	"time"
	"unicode/utf8"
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
	return c.types.Encode(of.OID, pgtype.BinaryFormatCode, c.native(v, of.Type, of.OID), b)
}

// native returns a value as pgtype takes it.
func (c *Codec) native(v value.Value, t value.Type, oid OID) any {
	switch item, isArray := find(oid); {
	case v.IsNull():
		return nil
	case isArray:
		items := make([]any, len(v.Items()))
		for i, each := range v.Items() {
			items[i] = c.native(each, *t.Item, item.oid)
		}
		return items
	case oid == pgtype.JSONBOID, oid == pgtype.JSONOID:
		return AppendText(nil, v, t, c.Zone)
	case oid == pgtype.QCharOID:
		return (v.Text() + "\x00")[0]
	case oid == pgtype.NumericOID:
		digits, scale := v.Digits()
		return pgtype.Numeric{Int: digits, Exp: int32(-scale), Valid: true}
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
	of, _ := c.types.TypeForOID(oid)
	switch {
	case data == nil:
		return value.Value{}, nil
	case !isKnown || of == nil:
		return value.Value{}, syntax.Errorf(syntax.Span{}, "parameters of the type with the OID %d are not supported", oid).As("0A000")
	case t.Kind == value.JSON && !isBinary, oid == pgtype.JSONOID:
		return value.NewJSON(string(data)), nil
	}
	format := int16(pgtype.TextFormatCode)
	if isBinary {
		format = pgtype.BinaryFormatCode
	}
	decoded, err := of.Codec.DecodeValue(c.types, oid, format, data)
	var v value.Value
	if err == nil {
		v, err = fromNative(decoded, t)
	}
	if err != nil {
		return v, syntax.Errorf(syntax.Span{}, "invalid input for type %s: %v", of.Name, err).As("22P02")
	}
	return v, nil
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
		return value.NewTime(t.Kind, n), nil
	case pgtype.Time:
		return value.NewTime(value.Time, time.UnixMicro(n.Microseconds)), nil
	case string:
		if utf8.ValidString(n) {
			return value.NewString(n), nil
		}
	case pgtype.Numeric:
		if n.Int != nil {
			return value.NewDecimal(n.Int, int(-n.Exp))
		}
	case []any:
		items := make([]value.Value, len(n))
		for i := 0; i < len(n) && err == nil; i++ {
			items[i], err = fromNative(n[i], *t.Item)
		}
		return value.NewNested(value.Array, items), err
	}
	return value.Value{}, fmt.Errorf("Gregor has no such value of the type %s", t)
}
