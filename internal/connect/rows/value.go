package rows

import (
	"fmt"
	"math/big"
	"strconv"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// timePrefix is the name prefix of Debezium's date and time types. Their values are numbers.
const timePrefix = "io.debezium.time."

// precisionParameter is the schema parameter that holds a decimal's number of digits.
const precisionParameter = "connect.decimal.precision"

func mismatch(value any) error {
	return fmt.Errorf("a value of type %T does not match the schema", value)
}

// number32 is like number, for a column of 32-bit integers.
func number32(schema *connect.Schema, value any) (parquet.Value, error) {
	n, err := number(schema, value)
	if err == nil && n != int64(int32(n)) {
		err = fmt.Errorf("the value %v is out of range for its column", value)
	}
	return parquet.Int32Value(int32(n)), err
}

// number converts an integer, date or time to the integer that is stored in files.
func number(schema *connect.Schema, value any) (int64, error) {
	if n, ok := integer(value); ok {
		return n, nil
	}
	if v, ok := value.(time.Time); ok {
		switch schema.Name {
		case connect.DateName:
			return (v.Unix() - ((v.Unix()%86400)+86400)%86400) / 86400, nil
		case connect.TimeName, connect.TimestampName:
			return v.UnixMilli(), nil
		}
	}
	return 0, fmt.Errorf("a value of type %T does not match the schema", value)
}

func integer(value any) (_ int64, ok bool) {
	switch v := value.(type) {
	case int8:
		return int64(v), true
	case int16:
		return int64(v), true
	case int32:
		return int64(v), true
	case int64:
		return v, true
	}
	return 0, false
}

// microseconds returns a time as files store it, and whether that is exact.
func microseconds(t time.Time) (n int64, exact bool) {
	n = t.UnixMicro()
	return n, time.UnixMicro(n).Equal(t)
}

func float(value any) (float64, error) {
	switch v := value.(type) {
	case float32:
		return float64(v), nil
	case float64:
		return v, nil
	}
	return 0, fmt.Errorf("a value of type %T does not match the schema", value)
}

// decimalSize returns the scale and precision of a decimal schema.
func decimalSize(schema *connect.Schema) (scale, digits int, err error) {
	scale, err = strconv.Atoi(schema.Parameters[connect.ScaleParameter])
	if err != nil || scale < -decimalDigits || scale > decimalDigits {
		return 0, 0, fmt.Errorf("decimals with scale %q do not fit in the file", schema.Parameters[connect.ScaleParameter])
	}
	digits, err = strconv.Atoi(schema.Parameters[precisionParameter])
	if scale < 0 { // Parquet has no negative scales, so the column holds the trailing zeros too
		scale, digits = 0, digits-scale
	}
	if err != nil || digits > decimalDigits || digits < max(scale, 1) {
		digits = decimalDigits
	}
	return scale, digits, nil
}

// unscaled returns the decimal value multiplied by 10^scale, as an integer.
func unscaled(value any, scale, digits int) (*big.Int, error) {
	d, ok := value.(connect.Decimal)
	if !ok {
		return nil, fmt.Errorf("a value of type %T does not match the schema", value)
	}
	scaled, ok := convert.Rescale(d, scale)
	if !ok {
		return nil, fmt.Errorf("the number %s does not fit into a column with %d decimal places", d, scale)
	}
	if scaled.Unscaled.BitLen() <= 3*digits { // below 8^digits, and therefore below 10^digits
		return scaled.Unscaled, nil
	}
	if limit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(digits)), nil); scaled.Unscaled.CmpAbs(limit) >= 0 {
		return nil, fmt.Errorf("the number %s has more than %d digits", d, digits)
	}
	return scaled.Unscaled, nil
}

// twosComplement returns a number in two's complement. width is the number of bytes.
func twosComplement(n *big.Int, width int) []byte {
	if n.Sign() < 0 {
		n = new(big.Int).Add(n, new(big.Int).Lsh(big.NewInt(1), uint(8*width)))
	}
	return n.FillBytes(make([]byte, width))
}
