package rows

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// appendJSON appends the text that a part of NestedJSON would have once decoded, without making its maps. The JSON is valid, so no
// walk of it fails.
func (f jsonForm) appendJSON(b, text []byte, depth int) []byte {
	switch {
	case text[0] != '[' && text[0] != '{':
		return f.append(b, nil, fieldValue(text))
	case depth >= maxDepth: // each level scans all that it contains
		return f.append(b, nil, convert.ExactValue(text))
	case text[0] == '{':
		return f.appendJSONObject(b, text, depth)
	}
	b = append(b, '[')
	start := len(b)
	_ = jsonscan.Elements(text, func(item []byte) error {
		if len(b) > start {
			b = append(b, ',')
		}
		b = f.appendJSON(b, item, depth+1)
		return nil
	})
	return append(b, ']')
}

func (f jsonForm) appendJSONObject(b, text []byte, depth int) []byte {
	type jsonMember struct {
		name  string
		value []byte
	}
	members := make([]jsonMember, 0, 16)
	_ = jsonscan.Members(text, func(name, value []byte) error {
		members = append(members, jsonMember{sharedString(name), value})
		return nil
	})
	slices.SortStableFunc(members, func(a, b jsonMember) int { return strings.Compare(a.name, b.name) })
	b = append(b, '{')
	start := len(b)
	for i, m := range members {
		if i+1 < len(members) && members[i+1].name == m.name { // the last value counts
			continue
		}
		if len(b) > start {
			b = append(b, ',')
		}
		b = append(f.appendString(b, m.name), ':')
		b = f.appendJSON(b, m.value, depth+1)
	}
	return append(b, '}')
}
