package jsonscan

import "iter"

// Parts yields the members of an object, with their names in quotes, or the elements of an array, with nil names. It
// yields nothing for other text.
//
// Unlike Members and Elements, it suits a search, which must also find fields in a record that is cut off, or that has
// a NaN. It yields an invalid value as it is, and ends without an error where it cannot continue.
func Parts(text []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(quotedName, value []byte) bool) { eachPart(text, yield) }
}

func eachPart(text []byte, yield func(quotedName, value []byte) bool) {
	opening := peek(text, 0)
	if opening != '{' && opening != '[' {
		return
	}
	for at := skipSpace(text, 1); ; {
		var name []byte
		if opening == '{' {
			if name, at = cutPart(text, at); peek(name, 0) != '"' {
				return
			}
		}
		value, next := cutPart(text, at)
		if len(value) == 0 || !yield(name, value) {
			return
		}
		at = next
	}
}

// cutPart returns the name or value at a position, and the position of the next one.
func cutPart(text []byte, at int) (part []byte, next int) {
	end := skipValue(text, at, 1)
	if end == invalid || end < len(text) && !endsPart(text[end]) {
		end = skipInvalid(text, at)
	}
	next = skipSpace(text, end)
	if c := peek(text, next); c == ',' || c == ':' {
		next = skipSpace(text, next+1)
	}
	return text[at:end], next
}

func endsPart(c byte) bool {
	return c == ',' || c == ':' || c == '}' || c == ']' || c == ' ' || c == '\n' || c == '\t' || c == '\r'
}

// skipInvalid finds the end of an invalid value by its quotes and brackets alone. It skips nothing if a string has no end.
func skipInvalid(text []byte, at int) (end int) {
	depth, isInString := 0, false
	for end = at; end < len(text); end++ {
		switch c := text[end]; {
		case c == '"':
			isInString = !isInString
		case isInString:
			if c == '\\' {
				end++
			}
		case depth == 0 && endsPart(c):
			return end
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
		}
	}
	if isInString {
		return at
	}
	return end
}
