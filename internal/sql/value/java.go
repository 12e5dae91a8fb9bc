package value

// Flink reads text with the methods of Java, in its formats and in its casts.

import (
	"cmp"
	"errors"
	"regexp"
	"strconv"
	"strings"
)

// JavaTrim removes spaces and control characters.
func JavaTrim(text string) string {
	return strings.TrimFunc(text, func(c rune) bool { return c <= ' ' })
}

var javaFloat = regexp.MustCompile(`^(?:[+-]?(NaN)|([+-]?Infinity)|([+-]?(?:[\d.]+(?:[eE][+-]?\d+)?|0[xX][\da-fA-F.]+[pP][+-]?\d+))[fFdD]?)$`)

// ParseJavaDouble takes 32 or 64 bits. Too large a number is infinite.
func ParseJavaDouble(text string, bits int) (_ Value, isNumber bool) {
	match := javaFloat.FindStringSubmatch(JavaTrim(text))
	if match == nil {
		return Value{}, false
	}
	f, err := strconv.ParseFloat(cmp.Or(match[1:]...), bits)
	return NewDouble(f), err == nil || errors.Is(err, strconv.ErrRange)
}
