package expr

// A pattern of LIKE that changes with each row, such as '%' || name || '%', is matched without being compiled.

import (
	"errors"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// These stand for the wildcards, and are no characters.
const anyText, anyCharacter rune = -2, -3

var errLastEscape = errors.New("the pattern ends with its escape character")

func (b *Binder) computedLike(e Expr, hasEscapes bool) *Expr {
	require(e.Args[1], e.Op, value.String)
	ignoresCase := e.Op == "ILIKE"
	return b.strictNode(e, value.Boolean, func(env *Env, args []value.Value) (value.Value, error) {
		text, source := args[0].Text(), args[1].Text()
		if ignoresCase {
			text, source = strings.ToLower(text), strings.ToLower(source)
		}
		parts, err := likeParts(source, hasEscapes)
		if err != nil {
			return value.Value{}, err
		}
		matches, err := matchesParts(&meter{env: env}, []rune(text), parts)
		return value.NewBoolean(matches), err
	})
}

func likeParts(source string, hasEscapes bool) (parts []rune, err error) {
	isEscaped := false
	for _, c := range source {
		switch {
		case isEscaped:
			isEscaped = false
		case c == '\\' && hasEscapes:
			isEscaped = true
			continue
		case c == '%':
			c = anyText
		case c == '_':
			c = anyCharacter
		}
		parts = append(parts, c)
	}
	if isEscaped {
		return nil, errLastEscape
	}
	return parts, nil
}

// matchesParts goes back only to the latest %, since the earlier ones could not do better.
func matchesParts(work *meter, text, parts []rune) (bool, error) {
	next, afterWildcard, retryAt := 0, -1, 0
	for at := 0; at < len(text) || next < len(parts); work.steps++ {
		switch hasPart := next < len(parts); {
		case hasPart && parts[next] == anyText:
			next++
			afterWildcard, retryAt = next, at
		case hasPart && at < len(text) && (parts[next] == anyCharacter || parts[next] == text[at]):
			next++
			at++
		case afterWildcard >= 0 && retryAt < len(text):
			if err := work.check(); err != nil {
				return false, err
			}
			retryAt++
			next, at = afterWildcard, retryAt
		default:
			return false, nil
		}
	}
	return true, nil
}
