package jdbc

import (
	"iter"
	"strconv"
	"strings"
)

// numeral is a decimal number of any size.
type numeral struct {
	negative bool
	digits   string // from the first to the last one that is not 0; they can include the decimal point
	exponent int    // the power of ten of the last digit
	padded   bool   // the text has leading zeros, a plus sign or spaces, as codes and phone numbers do
}

// parseNumeral parses text such as -12.50 or 1e+300.
func parseNumeral(text string) (n numeral, ok bool) {
	s := strings.TrimSpace(text)
	n.padded = len(s) != len(text) || strings.HasPrefix(s, "+")
	if s != "" && (s[0] == '-' || s[0] == '+') {
		n.negative, s = s[0] == '-', s[1:]
	}
	point, first, last, end := -1, -1, -1, 0
	for ; end < len(s) && (isDigit(s[end]) || s[end] == '.' && point < 0); end++ {
		if s[end] == '.' {
			point = end
		} else if s[end] != '0' {
			if last = end; first < 0 {
				first = end
			}
		}
	}
	if s[:end] == "" || s[:end] == "." {
		return n, false
	}
	if end < len(s) {
		if s[end] != 'e' && s[end] != 'E' {
			return n, false
		}
		exponent, err := strconv.ParseInt(s[end+1:], 10, 32)
		if err != nil {
			return n, false
		}
		n.exponent = int(exponent)
	}
	if point < 0 {
		point = end
	}
	n.padded = n.padded || s[0] == '0' && point > 1
	if first < 0 {
		return numeral{padded: n.padded}, true
	}
	n.digits = s[first : last+1]
	if n.exponent += point - last; last < point {
		n.exponent--
	}
	return n, true
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func (n numeral) equals(other numeral) bool {
	return n.negative == other.negative && n.exponent == other.exponent && n.sameDigits(other)
}

func (n numeral) sameDigits(other numeral) bool {
	return n.digits == other.digits || strings.Replace(n.digits, ".", "", 1) == strings.Replace(other.digits, ".", "", 1)
}

// isFloat reports whether a floating-point number with 32 or 64 bits gives n back: as its shortest text, or exactly.
func (n numeral) isFloat(f float64, bits int) bool {
	shortest, ok := parseNumeral(strconv.FormatFloat(f, 'e', -1, bits))
	return ok && n.equals(shortest) || n.isWholeFloat(f)
}

// isWholeFloat reports whether n is a whole number, and exactly f.
func (n numeral) isWholeFloat(f float64) bool {
	exact, ok := parseNumeral(strconv.FormatFloat(f, 'f', 1, 64))
	return ok && n.exponent >= 0 && n.equals(exact) && (f == 0) == (n.digits == "")
}

// jsonNumbers yields the numbers of a valid JSON document.
func jsonNumbers(document string) iter.Seq[string] {
	return func(visit func(string) bool) {
		for i := 0; i < len(document); {
			end := jsonTokenEnd(document, i)
			if (document[i] == '-' || isDigit(document[i])) && !visit(document[i:end]) {
				return
			}
			i = end
		}
	}
}

// jsonTokenEnd returns the end of the string or number that starts at i, or else i+1.
func jsonTokenEnd(document string, i int) int {
	end := i + 1
	switch c := document[i]; {
	case c == '"':
		for ; end < len(document) && document[end] != '"'; end++ {
			if document[end] == '\\' {
				end++
			}
		}
		return min(end+1, len(document))
	case c == '-' || isDigit(c):
		for end < len(document) && (isDigit(document[end]) || strings.IndexByte("+-.eE", document[end]) >= 0) {
			end++
		}
	}
	return end
}
