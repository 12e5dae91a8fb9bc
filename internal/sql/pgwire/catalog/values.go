package catalog

// This file converts values: between their forms in SQLite and in Gregor, and from one kind to another.

import (
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const maxItems = 100_000 // of an array

// stored returns a value as SQLite holds it: nil, an int64, a float64 or a string.
func stored(v any) driver.Value {
	switch v := v.(type) {
	case bool:
		if v {
			return int64(1)
		}
		return int64(0)
	case int:
		return int64(v)
	case []string, []any:
		text, err := json.Marshal(v)
		check(err)
		return string(text)
	}
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func checkLength(bytes int) {
	if bytes > maxLength {
		panic(errTooLong())
	}
}

func checkItems(count uint64) {
	if count > maxItems {
		panic(failf(syntax.ProgramLimitExceeded, "an array or a series in a query of the catalog can have at most %d items", maxItems))
	}
}

func asInteger(v any) int64 {
	if f, isFloat := v.(float64); isFloat {
		return int64(f)
	}
	n, _ := v.(int64)
	return n
}

func asFloat(v any) float64 {
	if f, isFloat := v.(float64); isFloat {
		return f
	}
	return float64(asInteger(v))
}

// itemsOf returns nil for NULL.
func itemsOf(array any) (items []any) {
	if array == nil {
		return nil
	}
	decoder := json.NewDecoder(strings.NewReader(array.(string)))
	decoder.UseNumber()
	check(decoder.Decode(&items))
	checkItems(uint64(len(items)))
	for i, item := range items {
		if text, isNumber := item.(json.Number); isNumber {
			var err error
			if items[i], err = text.Int64(); err != nil {
				items[i], err = text.Float64()
			}
			check(err)
		}
	}
	return items
}

// export returns a value of the type that k.oid names.
func (r *run) export(v any, k kind) value.Value {
	switch {
	case v == nil:
		return value.Value{}
	case k.isArray():
		var items []value.Value
		for _, item := range itemsOf(v) {
			items = append(items, r.export(item, k.item()))
		}
		return value.NewNested(value.Array, items)
	case k.isAlias():
		return value.NewString(r.nameOf(asInteger(v), k))
	case k == "bool":
		return value.NewBoolean(v != int64(0))
	case k.isInteger(), k == "oid":
		return value.NewBigint(asInteger(v))
	case k == "float4", k == "float8":
		return value.NewDouble(asFloat(v))
	case k == "numeric":
		n, err := value.NewDecimal(big.NewInt(v.(int64)), 0)
		check(err)
		return n
	case k == "timestamptz":
		return value.NewTime(value.TimestampLTZ, time.UnixMicro(v.(int64)))
	}
	return value.NewString(v.(string))
}

// imported is the reverse of export.
func imported(v value.Value) driver.Value {
	switch v.Kind() {
	case value.Null:
		return nil
	case value.Boolean:
		return stored(v.IsTrue())
	case value.Bigint:
		return v.Int()
	case value.Double:
		return v.Float()
	case value.String:
		return v.Text()
	case value.TimestampLTZ:
		return v.Time().UnixMicro()
	case value.Array:
		items := []any{}
		for _, item := range v.Items() {
			items = append(items, imported(item))
		}
		return stored(items)
	}
	panic(failf(syntax.FeatureNotSupported, "a query of the catalog takes only texts, integers, booleans and their arrays as parameters"))
}

// print returns a value as a client reads it.
func (r *run) print(v any, k kind) string {
	t, _ := pgvalue.TypeOf(k.oid())
	_, zone := r.session.Clock()
	return string(pgvalue.AppendText(nil, r.export(v, k), t, zone))
}

func (r *run) cast(v any, from, to kind) any {
	isNumber := func(k kind) bool { return k.family() == "numeric" }
	switch {
	case v == nil:
		return nil
	case from.family() == "text":
		return r.parse(v.(string), to)
	case from == "bool" && to.family() == "text":
		return strconv.FormatBool(v != int64(0))
	case to.family() == "text":
		return r.parse(r.print(v, from), to)
	case from.isArray() && to.isArray():
		items := itemsOf(v)
		for i, item := range items {
			items[i] = stored(r.cast(item, from.item(), to.item()))
		}
		return items
	case from == "int4" && to == "bool":
		return v != int64(0)
	case from == "bool" && to == "int4":
		return v
	case isNumber(from) && (to == "float4" || to == "float8"):
		return asFloat(v)
	case isNumber(from) && isNumber(to):
		if f, isFloat := v.(float64); !isFloat {
			return within(big.NewInt(v.(int64)), to)
		} else if to != "numeric" && math.Abs(f) < math.MaxInt64 {
			return within(big.NewInt(int64(math.RoundToEven(f))), to)
		}
	}
	panic(errCast(from, to))
}

func errCast(from, to kind) error {
	return failf(syntax.FeatureNotSupported, "a cast from %s to %s is not supported in a query of the catalog", from, to)
}

// within checks the range of an integer or an OID.
func within(n *big.Int, k kind) int64 {
	low, high := int64(0), int64(math.MaxUint32)
	switch k {
	case "int2":
		low, high = math.MinInt16, math.MaxInt16
	case "int4":
		low, high = math.MinInt32, math.MaxInt32
	case "int8", "numeric":
		low, high = math.MinInt64, math.MaxInt64
	}
	if !n.IsInt64() || n.Int64() < low || n.Int64() > high {
		panic(failf(syntax.NumericValueOutOfRange, "%s out of range", builtin().typeByName[k].sqlName))
	}
	return n.Int64()
}

func (r *run) parse(text string, to kind) any {
	word := strings.ToLower(strings.TrimSpace(text))
	switch {
	case to == "char":
		return fmt.Sprintf("%.1s", text)
	case to == "regproc":
		return strings.TrimPrefix(text, "pg_catalog.")
	case to.family() == "text":
		return text
	case to.isArray():
		checkItems(uint64(strings.Count(text, ",")))
		texts, err := pgvalue.NewCodec().Parse([]byte(text), kind("_text").oid(), false)
		if check(err); strings.HasPrefix(word, "[") || strings.HasPrefix(strings.ReplaceAll(word, " ", ""), "{{") {
			panic(errCast("text", "an array with bounds or dimensions"))
		}
		return r.cast(imported(texts), "_text", to)
	case to == "bool" && slices.Contains([]string{"t", "true", "y", "yes", "on", "1"}, word):
		return true
	case to == "bool" && slices.Contains([]string{"f", "false", "n", "no", "off", "0"}, word):
		return false
	case to.isAlias() && (text == "" || strings.Trim(text, "0123456789") != ""):
		return r.mustResolve(text, to)
	case to.isInteger(), to == "oid", to.isAlias():
		if n, isValid := new(big.Int).SetString(fmt.Sprintf("%.100s", word), 10); isValid && len(word) <= 100 {
			return within(n, to)
		}
	case to != "bool":
		panic(errCast("text", to))
	}
	panic(failf(syntax.InvalidTextRepresentation, "invalid input syntax for type %s: %q", builtin().typeByName[to].sqlName, text))
}

func arithmetic(a, b int64, operator string, k kind) int64 {
	x, y := big.NewInt(a), big.NewInt(b)
	if b == 0 && (operator == "/" || operator == "%") {
		panic(failf(syntax.DivisionByZero, "division by zero"))
	}
	switch operator {
	case "+":
		x.Add(x, y)
	case "-":
		x.Sub(x, y)
	case "*":
		x.Mul(x, y)
	case "/":
		x.Quo(x, y)
	case "%":
		x.Rem(x, y)
	case "&":
		x.And(x, y)
	case "|":
		x.Or(x, y)
	}
	return within(x, k)
}
