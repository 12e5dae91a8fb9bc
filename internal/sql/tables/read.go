package tables

import (
	"encoding/base64"
	"errors"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const placeholder = `"` + string(debezium.DefaultPlaceholder) + `"`

var binaryPlaceholder = `"` + base64.StdEncoding.EncodeToString([]byte(debezium.DefaultPlaceholder)) + `"`

func isPlaceholder(json []byte) bool {
	return string(json) == placeholder || string(json) == binaryPlaceholder
}

// The errors of a reader say what a record has in place of a column's type.
var (
	errPlaceholder = errors.New("the placeholder that Debezium writes for a large value that an update did not change")
	errDigits      = errors.New("a number with too many digits for that type")
	errNumber      = errors.New("a number")
	errBinary      = errors.New("binary data")
	errTooLarge    = errors.New("more than 100,000 nested values")
)

// maxItems limits the nested values of one record, which take far more memory than their text.
const maxItems = 100_000

// reader turns valid JSON into values.
type reader struct {
	zone           *time.Location
	isLenient      bool // see Column.IsDeclared
	ignoresCase    bool // of the fields of a declared column
	readsIntervals bool // as seconds, if the column is a number
	items          int
	hasSkipped     bool // a field that its ROW lacks
}

func found(json []byte) error {
	switch json[0] {
	case '"':
		return errors.New("text")
	case '{':
		return errors.New("an object")
	case '[':
		return errors.New("an array")
	case 't', 'f':
		return errors.New("a boolean")
	}
	return errNumber
}

func (r *reader) read(json []byte, t *value.Type) (value.Value, error) {
	switch first := json[0]; {
	case first == 'n':
		return value.Value{}, nil
	case first == '"' && isPlaceholder(json):
		return value.Value{}, errPlaceholder
	case t.Kind == value.JSON || t.Kind == value.String && first != '"' && r.isLenient:
		return rawText(json, t.Kind)
	case first == '"':
		if t.Kind.IsTime() {
			if v := value.ParseISO(json[1 : len(json)-1]); v.Kind() == t.Kind {
				return v, nil
			}
		}
		text, err := jsonscan.Unquote(json)
		if err != nil || t.Kind == value.String {
			return value.NewString(text), err
		}
		return r.fromText(text, t)
	case first == '{' && t.Kind == value.Row:
		return r.row(json, t)
	case first == '{' && t.Kind == value.Map, first == '[' && t.Kind == value.Array:
		return r.collection(json, t)
	case (first == 't' || first == 'f') && t.Kind == value.Boolean:
		return value.NewBoolean(first == 't'), nil
	case (first == '-' || first >= '0' && first <= '9') && t.Kind.IsNumber():
		return number(json, t)
	}
	return value.Value{}, found(json)
}

func rawText(text []byte, kind value.Kind) (value.Value, error) {
	if !utf8.Valid(text) {
		return value.Value{}, jsonscan.ErrUnicode
	}
	if kind == value.JSON {
		return value.NewJSON(string(text)), nil
	}
	return value.NewString(string(text)), nil
}

func number[T string | []byte](text T, t *value.Type) (value.Value, error) {
	if t.Kind == value.Double {
		f, err := strconv.ParseFloat(string(text), 64)
		if err != nil {
			return value.Value{}, errDigits
		}
		return value.NewDouble(f), nil
	}
	v, err := value.ParseDecimal(text)
	fits := err == nil
	if fits && t.Kind == value.Bigint {
		v, fits = v.AsBigint()
	} else if fits && t.Precision > 0 {
		v, fits = value.Fit(v, *t)
	}
	if !fits {
		return value.Value{}, errDigits
	}
	return v, nil
}

// fromText reads a JSON string for a column that is no STRING.
func (r *reader) fromText(text string, t *value.Type) (value.Value, error) {
	switch {
	case t.Kind == value.Bytes:
		if decoded, err := base64.StdEncoding.DecodeString(text); err == nil {
			return value.NewBytes(string(decoded)), nil
		}
	case t.Kind == value.Time:
		if v := value.ParseStoredTime(text); !v.IsNull() {
			return v, nil
		}
	case t.Kind.IsTime():
		v := value.ParseISO(text)
		if v.Kind() == t.Kind || !v.IsNull() && r.isLenient && t.Kind != value.Date {
			return v.As(t.Kind, r.zone), nil
		}
	case t.Kind == value.Double && (text == "NaN" || text == "Infinity" || text == "-Infinity"):
		return number(text, t)
	case t.Kind.IsNumber() && r.readsIntervals && isoInterval.MatchString(text):
		return number(intervalSeconds(text), t)
	case t.Kind.IsNumber() && r.isLenient:
		if _, err := value.ParseDecimal(text); !errors.Is(err, value.ErrNotANumber) {
			return number(text, t)
		}
	case t.Kind == value.Boolean && r.isLenient && (text == "true" || text == "false"):
		return value.NewBoolean(text == "true"), nil
	}
	if t.Kind.IsTime() || r.isLenient {
		return value.Value{}, errors.New("text of another form")
	}
	return value.Value{}, errors.New("text")
}

func (r *reader) count(items int) error {
	if r.items += items; r.items > maxItems {
		return errTooLarge
	}
	return nil
}

func (r *reader) row(json []byte, t *value.Type) (value.Value, error) {
	if err := r.count(len(t.Fields)); err != nil {
		return value.Value{}, err
	}
	items, hasOtherCase := make([]value.Value, len(t.Fields)), false
	err := jsonscan.Members(json, func(name, member []byte) (err error) {
		if i := fieldIndex(t.Fields, name); i >= 0 {
			items[i], err = r.read(member, &t.Fields[i].Type)
			err = within(&t.Fields[i], err)
		} else if r.isLenient && r.ignoresCase && fieldInOtherCase(t.Fields, name) >= 0 {
			hasOtherCase = true
		} else {
			r.hasSkipped = true
		}
		return err
	})
	if err == nil && hasOtherCase {
		err = r.readOtherCases(json, t.Fields, items)
	}
	return value.NewNested(value.Row, items), err
}

func fieldIndex(fields []value.Field, name []byte) int {
	return slices.IndexFunc(fields, func(f value.Field) bool { return f.Name == string(name) })
}

func (r *reader) collection(json []byte, t *value.Type) (_ value.Value, err error) {
	var items []value.Value
	add := func(element []byte) error {
		item, err := r.read(element, t.Item)
		if items = append(items, item); err != nil {
			return within(nil, err)
		}
		return r.count(1)
	}
	if t.Kind == value.Array {
		err = jsonscan.Elements(json, add)
		return value.NewNested(value.Array, items), err
	}
	err = jsonscan.Members(json, func(name, member []byte) error {
		key, err := rawText(name, value.String)
		if items = append(items, key); err != nil {
			return err
		}
		return add(member)
	})
	return value.NewNested(value.Map, items), err
}

// readWhole reads all of a key or a value, which need not be JSON.
func (r *reader) readWhole(text []byte, t *value.Type) (value.Value, error) {
	json := jsonscan.Trim(text)
	isPlainText := t.Kind == value.String && (len(json) == 0 || json[0] != '"')
	isJSON := !isPlainText && jsonscan.Valid(json)
	switch {
	case isJSON:
		return r.read(json, t)
	case t.Kind == value.String:
		return rawText(text, value.String)
	case !utf8.Valid(text):
		return value.Value{}, jsonscan.ErrUnicode
	}
	return r.fromText(string(text), t)
}
