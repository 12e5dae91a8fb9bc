// Package pgvalue gives Gregor's types and values their forms in PostgreSQL: the numbers of types, and the text and binary formats.
package pgvalue

import (
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// OID is the number of one of PostgreSQL's types.
type OID = uint32

// Column is a column of a table or a result. Its values have the Type, and a client is told the OID.
type Column struct {
	Name string
	Type value.Type
	OID  OID
	// Modifier is PostgreSQL's typmod, such as the precision of a numeric. It is -1 if there is none.
	Modifier int32
}

// scalar is one of PostgreSQL's types, other than an array.
type scalar struct {
	oid, array OID
	size       int16 // -1 if it varies
	own        value.Type
}

// other returns a type that has the values of a kind, but is not the usual one for it.
func other(k value.Kind, oid OID) value.Type { return value.Type{Kind: k, OID: oid} }

// scalars has a different type of Gregor's for each entry.
var scalars = []scalar{
	{pgtype.BoolOID, pgtype.BoolArrayOID, 1, value.Of(value.Boolean)},
	{pgtype.Int8OID, pgtype.Int8ArrayOID, 8, value.Of(value.Bigint)},
	{pgtype.Int4OID, pgtype.Int4ArrayOID, 4, value.Int4},
	{pgtype.Int2OID, pgtype.Int2ArrayOID, 2, value.Int2},
	{pgtype.OIDOID, pgtype.OIDArrayOID, 4, other(value.Bigint, pgtype.OIDOID)},
	{pgtype.NumericOID, pgtype.NumericArrayOID, -1, value.Of(value.Decimal)},
	{pgtype.Float8OID, pgtype.Float8ArrayOID, 8, value.Of(value.Double)},
	{pgtype.Float4OID, pgtype.Float4ArrayOID, 4, value.Float},
	{pgtype.TextOID, pgtype.TextArrayOID, -1, value.Of(value.String)},
	{pgtype.VarcharOID, pgtype.VarcharArrayOID, -1, value.Varchar},
	{pgtype.BPCharOID, pgtype.BPCharArrayOID, -1, other(value.String, pgtype.BPCharOID)},
	{pgtype.NameOID, pgtype.NameArrayOID, 64, value.Name},
	{pgtype.QCharOID, pgtype.QCharArrayOID, 1, other(value.String, pgtype.QCharOID)},
	{pgtype.UUIDOID, pgtype.UUIDArrayOID, 16, other(value.String, pgtype.UUIDOID)},
	{pgtype.ByteaOID, pgtype.ByteaArrayOID, -1, value.Of(value.Bytes)},
	{pgtype.DateOID, pgtype.DateArrayOID, 4, value.Of(value.Date)},
	{pgtype.TimeOID, pgtype.TimeArrayOID, 8, value.Of(value.Time)},
	{pgtype.TimestampOID, pgtype.TimestampArrayOID, 8, value.Of(value.Timestamp)},
	{pgtype.TimestamptzOID, pgtype.TimestamptzArrayOID, 8, value.Of(value.TimestampLTZ)},
	{pgtype.JSONBOID, pgtype.JSONBArrayOID, -1, value.Of(value.JSON)},
	{pgtype.JSONOID, pgtype.JSONArrayOID, -1, value.JSONText},
	{pgtype.IntervalOID, pgtype.IntervalArrayOID, 16, value.Interval},
}

// find returns nil for an unknown type.
func find(oid OID) (_ *scalar, isArray bool) {
	for i := range scalars {
		if s := &scalars[i]; s.oid == oid || s.array == oid {
			return s, s.array == oid
		}
	}
	return nil, false
}

// OIDOf returns the type that a client sees. An array of scalars is an array, and any other nested value is jsonb.
func OIDOf(t value.Type) OID {
	if t.Kind == value.Array && t.Item.Kind.IsScalar() {
		item, _ := find(OIDOf(*t.Item))
		return item.array
	}
	if t.Kind == value.Null {
		return pgtype.TextOID
	}
	for _, s := range scalars {
		if s.own.Kind == t.Kind && s.own.IsFloat == t.IsFloat && s.own.OID == t.OID {
			return s.oid
		}
	}
	return pgtype.JSONBOID
}

// TypeOf returns the type of the values that Parse gives for an OID.
func TypeOf(oid OID) (_ value.Type, isKnown bool) {
	switch s, isArray := find(oid); {
	case s == nil:
		return value.Type{}, false
	case isArray:
		return value.Type{Kind: value.Array, Item: &s.own}, true
	default:
		return s.own, true
	}
}

// NameOf returns the name that a type has in PostgreSQL's catalog, with brackets for an array.
func NameOf(t value.Type) string {
	of, _ := typeNames().TypeForOID(OIDOf(t)) // pgtype knows all scalars and their arrays
	if item, isArray := strings.CutPrefix(of.Name, "_"); isArray {
		return item + "[]"
	}
	return of.Name
}

var typeNames = sync.OnceValue(pgtype.NewMap)

// ColumnOf returns the column for a field.
func ColumnOf(f value.Field) Column {
	const headerBytes = 4 // which a modifier includes
	c := Column{Name: f.Name, Type: f.Type, OID: OIDOf(f.Type), Modifier: -1}
	if f.Type.Kind == value.Decimal && f.Type.Precision > 0 {
		c.Modifier = int32(f.Type.Precision<<16|f.Type.Scale) + headerBytes
	} else if f.Type.Kind == value.String && f.Type.Precision > 0 {
		c.Modifier = int32(f.Type.Precision) + headerBytes
	}
	return c
}

// Size returns the bytes of each value, or -1 if they vary.
func (c Column) Size() int16 {
	if s, isArray := find(c.OID); s != nil && !isArray {
		return s.size
	}
	return -1
}
