package config

import (
	"cmp"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/base/timetext"
)

// WithoutUnits returns a broker config's value as it is stored. The bounds of a policy become plain numbers. Anything else stays
// as it is, also an invalid bound.
func WithoutUnits(key, value string) string {
	if key != policyConfigs {
		return value
	}
	items := strings.Split(value, ",")
	for i, item := range items {
		name, bounds, _ := strings.Cut(item, "=")
		if low, high, isRange := strings.Cut(bounds, ".."); isRange {
			of := strings.TrimSpace(name)
			items[i] = name + "=" + plainNumber(of, low) + ".." + plainNumber(of, high)
		}
	}
	return strings.Join(items, ",")
}

// PlainValue converts a value that a person has typed, such as "3 days", "500 mb" or "for ever", to the number that its key
// takes. Anything else stays as it is.
func PlainValue(key, text string) string {
	if !strings.HasSuffix(key, ".ms") && !strings.HasSuffix(key, ".bytes") {
		return text
	}
	text = strings.TrimSpace(text)
	if slices.Contains([]string{"for ever", "forever", "no limit"}, strings.ToLower(text)) {
		largest := strconv.FormatInt(math.MaxInt64, 10)
		if k := cmp.Or(TopicKey(key), BrokerKey(key)); k != nil && k.Default == largest {
			return largest
		}
		return "-1"
	}
	amount := text
	if number := thousands.FindString(text); number != "" {
		amount = strings.ReplaceAll(number, ",", "") + text[len(number):]
	}
	if strings.HasSuffix(key, ".bytes") {
		amount = strings.NewReplacer("BYTES", "B", "I", "i").Replace(strings.ToUpper(amount))
	}
	if plain := plainNumber(key, amount); strings.Trim(plain, "0123456789") == "" {
		return plain
	}
	return text
}

var thousands = regexp.MustCompile(`^[1-9]\d{0,2}(,\d{3})+\b`)

// withUnit takes no sign, because -1 means endless.
var withUnit = regexp.MustCompile(`^(\d+(?:\.\d+)?) ?([a-zA-Z].*)$`)

// plainNumber converts an amount to a topic key's own unit. It returns the text unless the result is a whole number.
func plainNumber(key, text string) string {
	match := withUnit.FindStringSubmatch(strings.TrimSpace(text))
	switch {
	case match == nil:
	case strings.HasSuffix(key, ".ms"):
		d, err := timetext.ParseDuration(match[0])
		d = d.Round(time.Microsecond) // 0.7d is not exact in binary
		if err == nil && d%time.Millisecond == 0 {
			return strconv.FormatInt(d.Milliseconds(), 10)
		}
	case strings.HasSuffix(key, ".bytes"):
		size, isNumber := new(big.Rat).SetString(match[1])
		unit := int64(bytesize.Unit(match[2]))
		if isNumber && unit > 0 && size.Mul(size, big.NewRat(unit, 1)).IsInt() {
			return size.Num().String()
		}
	}
	return text
}

// describeAmounts says what the bounds of a key may be.
func describeAmounts(key string) string {
	switch {
	case strings.HasSuffix(key, ".ms"):
		return "whole milliseconds, such as 500, 12h or 7d"
	case strings.HasSuffix(key, ".bytes"):
		return "whole bytes, such as 500, 8MiB or 10GB"
	}
	return "plain numbers"
}
