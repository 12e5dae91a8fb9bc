package expr

import (
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"
)

// landmark is text that each match of a pattern has. Package regexp only skips ahead to text that a pattern begins with.
type landmark struct {
	literal string // empty if the pattern has none
	lead    int    // the most characters of a match before it, or anyLength
}

// anyLength is more than any pattern can count.
const anyLength = 1 << 24

// landmarkOf returns the longest text at the top of a pattern.
func landmarkOf(re *syntax.Regexp) (found landmark) {
	if re.Op != syntax.OpConcat {
		return found
	}
	lead := 0
	for _, part := range re.Sub {
		isExact := part.Op == syntax.OpLiteral && part.Flags&syntax.FoldCase == 0 && !slices.Contains(part.Rune, utf8.RuneError)
		if isExact && len(string(part.Rune)) > len(found.literal) {
			found = landmark{string(part.Rune), lead}
		}
		lead = min(lead+longestMatch(part), anyLength)
	}
	return found
}

// longestMatch returns at least the most characters that a pattern can match, or anyLength.
func longestMatch(re *syntax.Regexp) (n int) {
	switch re.Op {
	case syntax.OpStar, syntax.OpPlus, syntax.OpRepeat:
		return anyLength
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpCharClass, syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return 1
	}
	for _, part := range re.Sub {
		n = min(n+longestMatch(part), anyLength)
	}
	return n
}

// narrow drops the start of a text where no match can begin. It keeps one more character, so that ^ and \b mean the same afterward.
func (l landmark) narrow(text string) (rest string, mayMatch bool) {
	start := strings.Index(text, l.literal)
	if start < 0 || l.lead == anyLength {
		return text, start >= 0
	}
	for range l.lead + 1 {
		_, size := utf8.DecodeLastRuneInString(text[:start])
		start -= size
	}
	return text[start:], true
}
