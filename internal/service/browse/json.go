package browse

import (
	"bytes"
	"encoding/json"
	"iter"
	"reflect"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// The functions in this file find parts of JSON text without parsing or validating the rest.

// maxElements limits the length of the arrays and objects that an expression can iterate over, and maxDepth limits
// their nesting.
const (
	maxElements = 10_000
	maxDepth    = 32
)

func skipSpace(text []byte) []byte {
	for len(text) > 0 && text[0] <= ' ' {
		text = text[1:]
	}
	return text
}

// unquote returns the content of a JSON string, or false if text is not one.
func unquote(text []byte) ([]byte, bool) {
	if len(text) < 2 || text[0] != '"' {
		return nil, false
	}
	if bytes.IndexByte(text, '\\') < 0 {
		return text[1 : len(text)-1], true
	}
	var s string
	err := json.Unmarshal(text, &s)
	return []byte(s), err == nil
}

// Members yields the name and the value of each member of a JSON object, and nothing for other text.
func Members(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for quoted, value := range jsonscan.Parts(skipSpace(object)) {
			if name, ok := unquote(quoted); !ok || !yield(name, value) {
				return
			}
		}
	}
}

// member returns the value of an object's member, or nil.
func member(object []byte, want string) []byte {
	for name, value := range Members(object) {
		if string(name) == want {
			return value
		}
	}
	return nil
}

// Field returns the JSON text at a path such as card.last4, or nil if there is none.
func Field(text []byte, path string) []byte {
	for name := range strings.SplitSeq(path, ".") {
		text = member(text, name)
	}
	return text
}

// fromJSON converts JSON text to a CEL value. Whole numbers become integers, because different large ids could round to
// the same double. parent and name say where the text is in the record.
func (e *expression) fromJSON(text []byte, parent *object, name string, meaning *schema.Meaning) ref.Val {
	if !e.spend(valueWork + len(text)) {
		return types.NewErr("too much work")
	}
	if len(text) > 0 && (text[0] == '{' || text[0] == '[') {
		o := &object{e: e, text: text, parent: parent, name: name, meaning: meaning}
		if parent != nil {
			o.depth = parent.depth + 1
		}
		if o.depth > maxDepth {
			return types.NewErr("the JSON is nested too deeply")
		} else if text[0] == '[' {
			return o.list()
		}
		return o
	}
	v := scalar(text)
	if meaning.IsScalar() && (isNumber(v) || v.Type() == types.StringType) {
		return &typed{v, text, meaning}
	}
	return v
}

func scalar(text []byte) ref.Val {
	if s, ok := unquote(text); ok {
		return types.String(s)
	}
	switch string(text) {
	case "null":
		return types.NullValue
	case "true", "false":
		return types.Bool(text[0] == 't')
	}
	if !bytes.ContainsAny(text, ".eE") {
		if n, ok := integer(string(text)); ok {
			return n
		}
	}
	if f, err := strconv.ParseFloat(string(text), 64); err == nil {
		return types.Double(f)
	}
	return types.NewErr("invalid JSON")
}

func integer(text string) (ref.Val, bool) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return types.Int(n), true
	}
	u, err := strconv.ParseUint(text, 10, 64)
	return types.Uint(u), err == nil
}

// object is a JSON object as a CEL map. It reads only the members that are asked for.
type object struct {
	e       *expression
	text    []byte
	parent  *object
	name    string
	depth   int
	meaning *schema.Meaning
}

// list converts o to a CEL list. The text of o must be a JSON array.
func (o *object) list() ref.Val {
	var elements []ref.Val
	for _, element := range jsonscan.Parts(o.text) {
		v := o.e.fromJSON(element, o, "", o.meaning.Member(""))
		if types.IsError(v) {
			return v
		} else if len(elements) == maxElements {
			return types.NewErr("an array has more than %d elements", maxElements)
		}
		elements = append(elements, v)
	}
	return types.NewRefValList(types.DefaultTypeAdapter, elements)
}

// path returns the place of a member in the record, such as value.card.last4.
func (o *object) path(name string) string {
	for ; o != nil; o = o.parent {
		if o.name != "" {
			name = o.name + "." + name
		}
	}
	return name
}

// Find implements traits.Mapper.
func (o *object) Find(key ref.Val) (ref.Val, bool) {
	if !o.e.spend(len(o.text)) {
		return nil, false
	}
	name, _ := key.(types.String)
	value := member(o.text, string(name))
	meaning := o.meaning.Member(string(name))
	if value == nil && meaning.OmitsZero() {
		value = []byte("0")
	}
	if value == nil {
		o.e.lacks = o.path(string(name[:min(len(name), 100)]))
		return nil, false
	}
	return o.e.fromJSON(value, o, string(name), meaning), true
}

// whole converts the entire object to a CEL map, for operations that need all of its members.
func (o *object) whole() traits.Mapper {
	members := map[ref.Val]ref.Val{}
	if o.e.spend(len(o.text)) {
		for name, value := range Members(o.text) {
			members[types.String(name)] = o.e.fromJSON(value, o, string(name), nil)
			if len(members) >= maxElements || o.e.work > maxWork {
				break
			}
		}
	}
	return types.NewRefValMap(types.DefaultTypeAdapter, members)
}

// The methods below implement the rest of traits.Mapper.

func (o *object) Contains(key ref.Val) ref.Val {
	_, found := o.Find(key)
	return types.Bool(found)
}

func (o *object) Get(key ref.Val) ref.Val {
	if v, found := o.Find(key); found {
		return v
	}
	return types.NewErr("no such key: %v", key)
}

func (o *object) Equal(other ref.Val) ref.Val {
	if _, ok := other.(traits.Mapper); !ok {
		return types.False
	}
	return o.whole().Equal(other)
}

func (o *object) Type() ref.Type                              { return types.MapType }
func (o *object) Value() any                                  { return o.text }
func (o *object) Size() ref.Val                               { return o.whole().Size() }
func (o *object) Iterator() traits.Iterator                   { return o.whole().Iterator() }
func (o *object) ConvertToType(t ref.Type) ref.Val            { return o.whole().ConvertToType(t) }
func (o *object) ConvertToNative(t reflect.Type) (any, error) { return o.whole().ConvertToNative(t) }
