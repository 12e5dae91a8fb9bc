package schema

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// value is a JSON value. Unlike the types in encoding/json, it preserves member order and the exact spelling of
// numbers, because both are part of a schema's canonical text.
type value struct {
	kind  kind
	text  string         // the content of a string, or a number as the client wrote it
	items []*value       // the elements of an array, or the values of an object
	keys  []string       // the names of an object's members
	index map[string]int // the position of each member, by name
}

type kind byte

const (
	null kind = iota
	yes
	no
	number
	text
	array
	object
)

// get returns a member of an object, or nil.
func (v *value) get(key string) *value {
	if i, ok := v.index[key]; ok {
		return v.items[i]
	}
	return nil
}

// str returns the named member of an object, and reports whether it exists and is a string.
func (v *value) str(key string) (string, bool) {
	m := v.get(key)
	return m.textOr(""), m != nil && m.kind == text
}

func (v *value) textOr(other string) string {
	if v == nil || v.kind != text {
		return other
	}
	return v.text
}

// float returns the value of a number. A float64 is precise enough for comparisons, and parsing it takes constant time
// even for 1e999999999.
func (v *value) float() float64 {
	f, _ := strconv.ParseFloat(v.text, 64)
	return f
}

// texts returns the elements of an array of strings.
func (v *value) texts() ([]string, bool) {
	if v.kind != array {
		return nil, false
	}
	all := make([]string, len(v.items))
	for i, item := range v.items {
		if item.kind != text {
			return nil, false
		}
		all[i] = item.text
	}
	return all, true
}

// appendTo appends the value to b without white space. If sorted is true, it sorts object members by name.
func (v *value) appendTo(b []byte, sorted bool) []byte {
	switch v.kind {
	case yes:
		return append(b, "true"...)
	case no:
		return append(b, "false"...)
	case number:
		return append(b, v.text...)
	case text:
		return appendString(b, v.text)
	case array:
		b = append(b, '[')
		for i, item := range v.items {
			b = item.appendTo(comma(b, i), sorted)
		}
		return append(b, ']')
	case object:
		b = append(b, '{')
		for i, m := range v.order(sorted) {
			b = appendKey(comma(b, i), v.keys[m])
			b = v.items[m].appendTo(b, sorted)
		}
		return append(b, '}')
	}
	return append(b, "null"...)
}

// order returns the positions of the members in the order in which they are printed.
func (v *value) order(sorted bool) []int {
	order := make([]int, len(v.keys))
	for i := range order {
		order[i] = i
	}
	if sorted {
		slices.SortFunc(order, func(a, b int) int { return strings.Compare(v.keys[a], v.keys[b]) })
	}
	return order
}

func comma(b []byte, i int) []byte {
	if i > 0 {
		return append(b, ',')
	}
	return b
}

func appendKey(b []byte, key string) []byte { return append(appendString(b, key), ':') }

func appendString(b []byte, s string) []byte {
	if !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }) {
		return append(append(append(b, '"'), s...), '"')
	}
	buffer := bytes.NewBuffer(b)
	e := json.NewEncoder(buffer)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // strings can always be encoded
	return bytes.TrimSuffix(buffer.Bytes(), []byte("\n"))
}
