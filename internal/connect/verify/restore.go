package verify

import (
	"encoding/base64"
	"encoding/hex"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// spelling says how the text of a key's field is read, where it could mean two things.
type spelling int

const (
	asInRecords   spelling = iota // as appendText writes it
	asInDatabases                 // bytes are raw or hexadecimal; as in JSON without a schema, a decimal is base64
)

// restoreKey guesses the source's key for a copy's key. It returns nil if the fields or their texts do not fit.
func restoreKey(schema *connect.Schema, k key, s spelling) *connect.Struct {
	parts := k.parts()
	if len(parts) != len(schema.Fields) {
		return nil
	}
	restored := connect.NewStruct(schema)
	isRenamed := func(p part) bool { return schema.Field(p.name) < 0 }
	for i, f := range schema.Fields {
		at := slices.IndexFunc(parts, func(p part) bool { return p.name == f.Name })
		if at < 0 {
			at = slices.IndexFunc(parts, isRenamed)
		}
		if at < 0 {
			return nil
		}
		value, fits := restoreValue(f.Schema, parts[at].text, s)
		if !fits {
			return nil
		}
		restored.Values[i] = value
		parts = slices.Delete(parts, at, at+1)
	}
	return restored
}

func restoreValue(schema *connect.Schema, text string, s spelling) (value any, fits bool) {
	switch kind := debezium.Logical(schema); kind {
	case "decimal", "numeric":
		return restoreDecimal(schema, text, s)
	case "date", "time", "timestamp", "zoned":
		if t, isTime := parseTime(text); isTime && (schema.Type != connect.TypeString || s == asInDatabases) {
			return restoreTime(schema, t), true
		}
	}
	integer := func(bits int) int64 {
		n, err := strconv.ParseInt(text, 10, bits)
		fits = err == nil
		return n
	}
	var err error
	switch schema.Type {
	case connect.TypeInt8:
		value = int8(integer(8))
	case connect.TypeInt16:
		value = int16(integer(16))
	case connect.TypeInt32:
		value = int32(integer(32))
	case connect.TypeInt64:
		value = integer(64)
	case connect.TypeFloat32:
		f, err := strconv.ParseFloat(text, 32)
		value, fits = float32(f), err == nil
	case connect.TypeFloat64:
		value, err = strconv.ParseFloat(text, 64)
		fits = err == nil
	case connect.TypeBoolean:
		value, err = strconv.ParseBool(text)
		fits = err == nil
	case connect.TypeString:
		value, fits = text, true
	case connect.TypeBytes:
		value, fits = restoreBytes(text, s)
	}
	return value, fits
}

func restoreBytes(text string, s spelling) ([]byte, bool) {
	if s == asInRecords {
		b, err := base64.StdEncoding.DecodeString(text)
		return b, err == nil
	}
	if digits, isHex := strings.CutPrefix(text, `\x`); isHex {
		b, err := hex.DecodeString(digits)
		return b, err == nil
	}
	return []byte(text), true
}

func restoreDecimal(schema *connect.Schema, text string, s spelling) (any, bool) {
	scale, _ := strconv.Atoi(schema.Parameters[connect.ScaleParameter])
	isFixed := debezium.Logical(schema) == "decimal"
	if s == asInDatabases {
		b, err := base64.StdEncoding.DecodeString(text)
		unscaled := new(big.Int).SetBytes(b)
		if len(b) > 0 && b[0] >= 0x80 { // two's complement
			unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
		}
		return connect.Decimal{Unscaled: unscaled, Scale: scale}, err == nil && isFixed
	}
	d, err := connect.ParseDecimal(text)
	if err != nil || strings.ContainsAny(text, "eE") {
		return nil, false
	}
	if !isFixed {
		return connect.NewStruct(schema).Set("scale", int32(d.Scale)).Set("value", convert.DecimalBytes(d)), true
	}
	ten, rest := big.NewInt(10), new(big.Int)
	for ; d.Scale < scale; d.Scale++ {
		d.Unscaled.Mul(d.Unscaled, ten)
	}
	for ; d.Scale > scale && rest.Sign() == 0; d.Scale-- {
		d.Unscaled.QuoRem(d.Unscaled, ten, rest)
	}
	return d, rest.Sign() == 0
}

// timeLayouts are those of the databases, and of Debezium's strings.
var timeLayouts = []string{time.DateOnly, time.DateTime, time.DateTime + "-07", time.DateTime + "-07:00", time.RFC3339, time.TimeOnly}

func parseTime(text string) (time.Time, bool) {
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, text); err == nil {
			if layout == time.TimeOnly {
				t = t.AddDate(1970, 0, 0)
			}
			return t.UTC(), true
		}
	}
	return time.Time{}, false
}

func restoreTime(schema *connect.Schema, t time.Time) any {
	const secondsPerDay = 24 * 60 * 60
	unit := debezium.Unit(schema)
	count := t.Unix()*int64(time.Second/unit) + int64(t.Nanosecond())/int64(unit)
	switch {
	case debezium.Logical(schema) == "date":
		return int32(t.Unix() / secondsPerDay)
	case schema.Type == connect.TypeString:
		return t.Format("2006-01-02T15:04:05.000000Z")
	case schema.Type == connect.TypeInt32:
		return int32(count)
	}
	return count
}
