package expr

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var jsonFunctions = map[string]function{
	"IS JSON":            {1, 1, isJSON},
	"JSON_EXISTS":        {2, 2, jsonExists},
	"JSON_QUERY":         {2, 2, jsonQuery},
	"JSON_STRING":        {1, 1, jsonString},
	"JSON_OBJECT":        {0, anyNumber, jsonObject},
	"JSON_ARRAY":         {0, anyNumber, jsonArray},
	"JSON":               {1, 1, func(b *Binder, e Expr) *Expr { return b.cast("CAST", e.Args[0], value.Of(value.JSON), e.At) }},
	"JSON_ARRAY_LENGTH":  {1, 1, jsonArrayLength},
	"JSONB_ARRAY_LENGTH": {1, 1, jsonArrayLength},
}

// isJSON gives FALSE for NULL.
func isJSON(b *Binder, e Expr) *Expr {
	require(e.Args[0], e.Op, value.String, value.JSON)
	wanted := e.Detail
	if wanted != "" {
		e.Op, e.Detail = e.Op+" "+wanted, ""
	}
	return b.typedNode(e, boolean, strictIn(0, func(_ *Env, args []value.Value) (value.Value, error) {
		text, err := validJSON(args[0])
		if err != nil {
			return value.NewBoolean(false), nil
		}
		found := "SCALAR"
		switch text[0] {
		case '{':
			found = "OBJECT"
		case '[':
			found = "ARRAY"
		}
		return value.NewBoolean(wanted == "" || wanted == found), nil
	}))
}

func jsonExists(b *Binder, e Expr) *Expr {
	return b.atPath(e, value.Boolean, func(_ *Env, part []byte) (value.Value, error) { return value.NewBoolean(!isAbsent(part)), nil })
}

// jsonQuery gives NULL unless the path leads to an object or an array.
func jsonQuery(b *Binder, e Expr) *Expr {
	return b.atPath(e, value.String, func(env *Env, part []byte) (value.Value, error) {
		if !isContainer(part) {
			return value.Value{}, nil
		}
		var compact bytes.Buffer
		if json.Compact(&compact, part) != nil {
			return value.Value{}, errNoJSON
		}
		return env.text(compact.String())
	})
}

// asJSON returns a value as the text of JSON.
func (env *Env) asJSON(v value.Value, t value.Type) (value.Value, error) {
	return env.text(string(value.AppendJSON(nil, plain(v), t, env.Zone)))
}

func jsonString(b *Binder, e Expr) *Expr {
	t := e.Args[0].Type
	return b.strictNode(e, value.String, func(env *Env, args []value.Value) (value.Value, error) { return env.asJSON(args[0], t) })
}

// jsonItems completes JSON_OBJECT or JSON_ARRAY. collect gets the arguments with each value as JSON, and leaves NULL as it is.
func (b *Binder) jsonItems(e Expr, perEntry int, collect func(items []value.Value) (value.Value, error)) *Expr {
	skipsNull := e.Detail == "ABSENT"
	return b.typedNode(e, value.Of(value.String), strictIn(0, func(env *Env, args []value.Value) (value.Value, error) {
		var items []value.Value
		for i := perEntry - 1; i < len(args); i += perEntry {
			if args[i].IsNull() && skipsNull {
				continue
			}
			text, err := env.asJSON(args[i], e.Args[i].Type)
			if err != nil {
				return value.Value{}, err
			}
			items = append(append(items, args[i+1-perEntry:i]...), value.NewJSON(text.Text()))
		}
		all, err := collect(items)
		if err != nil {
			return value.Value{}, err
		}
		return env.asJSON(all, value.Type{Kind: all.Kind(), Item: new(value.Of(value.JSON))})
	}))
}

func jsonObject(b *Binder, e Expr) *Expr {
	for entry := range slices.Chunk(e.Args, 2) {
		require(entry[0], "a key of JSON_OBJECT", value.String)
	}
	return b.jsonItems(e, 2, newMap)
}

func jsonArray(b *Binder, e Expr) *Expr {
	return b.jsonItems(e, 1, func(items []value.Value) (value.Value, error) { return value.NewNested(value.Array, items), nil })
}

// jsonArrayLength also takes an ARRAY, which is what the sample makes of JSON's arrays.
func jsonArrayLength(b *Binder, e Expr) *Expr {
	if e.Args[0].Type.Kind == value.Array {
		return alias("CARDINALITY", 1, 1).bind(b, e)
	}
	require(e.Args[0], e.Op, value.String, value.JSON)
	return b.strictNode(e, value.Bigint, func(_ *Env, args []value.Value) (value.Value, error) {
		text, err := validJSON(args[0])
		if err != nil {
			return value.Value{}, err
		}
		if text[0] != '[' {
			return value.Value{}, errors.New("the JSON is no array")
		}
		return value.NewBigint(countElements(text)), nil
	})
}

// countElements returns 0 for what is no array.
func countElements(array []byte) (n int64) {
	_ = jsonscan.Elements(array, func([]byte) error { n++; return nil }) // it fails only for that
	return n
}
