package expr

// Java's ^, $ and \b differ from Go's only beside the end of a line or a character beyond ASCII. RE2 cannot express them, so for such a
// text the machine gives Go's anchors their meaning in Java.

import (
	"regexp/syntax"
	"strings"
	"unicode"
	"unicode/utf8"
)

// javaMeaning is what a translated pattern cannot say. It is zero for other patterns.
type javaMeaning struct {
	hasAnchors bool
	// endsOnlyText means that the end of a line stands for $ without the flag m, which passes only the last line's terminator.
	endsOnlyText bool
	canBeEmpty   bool // the pattern can match no characters
	// repeated has the groups within a repeated group. Java may keep their text from a round that it has given back.
	repeated []int
}

const javaTerminators = "\n\r\u0085\u2028\u2029"

// differsIn reports whether package regexp could find other matches than Java.
func (j javaMeaning) differsIn(text string) bool {
	isSpecial := func(c rune) bool { return c == '\n' || c == '\r' || c >= utf8.RuneSelf }
	return j.hasAnchors && (text == "" || strings.ContainsFunc(text, isSpecial))
}

func (m *machine) isAtInJava(anchor syntax.EmptyOp, at int) bool {
	before, sizeBefore := utf8.DecodeLastRuneInString(m.text[:at])
	after, sizeAfter := utf8.DecodeRuneInString(m.text[at:])
	splitsTerminator := before == '\r' && after == '\n'
	switch rest := m.text[at:]; anchor {
	case syntax.EmptyBeginLine:
		return rest != "" && (at == 0 || strings.ContainsRune(javaTerminators, before) && !splitsTerminator)
	case syntax.EmptyEndLine:
		isLast := len(rest) == sizeAfter || rest == "\r\n"
		return rest == "" || strings.ContainsRune(javaTerminators, after) && !splitsTerminator && (isLast || !m.java.endsOnlyText)
	}
	isBoundary := m.isInWord(before, at-sizeBefore) != m.isInWord(after, at)
	return isBoundary == (anchor == syntax.EmptyWordBoundary)
}

// isInWord takes a character and its position. A combining mark counts if it belongs to any letter or digit.
func (m *machine) isInWord(c rune, at int) bool {
	if !unicode.Is(unicode.Mn, c) {
		return syntax.IsWordChar(c)
	}
	for size := 0; unicode.Is(unicode.Mn, c); at -= size {
		c, size = utf8.DecodeLastRuneInString(m.text[:at])
		m.steps++
	}
	return unicode.IsLetter(c) || unicode.IsDigit(c)
}
