package csvfile

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// numberSigns unifies the characters that locales put between thousands, and the minus sign.
var numberSigns = strings.NewReplacer("\u00a0", " ", "\u202f", " ", "\u2009", " ", "'", " ", "\u2019", " ", "\u2212", "-", "E", "e")

var markNames = map[byte]string{'.': "a decimal point", ',': "a decimal comma"}

// number returns a cell as a JSON number, with all its digits.
func (p *cellParser) number(cell string, shape *schema.Shape, line int) (string, error) {
	whole := shape.Kinds&schema.KindNumber == 0
	if !whole && (cell == "NaN" || cell == "Infinity" || cell == "-Infinity") {
		return `"` + cell + `"`, nil
	}
	if isDigits(cell) && cell[0] != '0' {
		return cell, nil
	}
	text := numberSigns.Replace(cell)
	point, isPoint := readNumber(text, '.', ',')
	comma, isComma := readNumber(text, ',', '.')
	differ := isPoint && isComma && point != comma
	mark := p.DecimalMark
	switch {
	case !isPoint && !isComma:
		return "", fmt.Errorf("%.40q is not a number; write it without a unit, or name the text for no value with --null-value", cell)
	case mark != 0:
	case differ && p.marks[shape] != 0:
		mark = p.marks[shape]
	case differ && p.separator == ',' && strings.Contains(cell, ".") && !whole:
		mark = '.' // where the decimal mark is a comma, spreadsheets separate cells with something else
	case differ:
		return "", fmt.Errorf("%.40q can be %s or %s; choose with --decimal-mark . or --decimal-mark ,", cell, point, comma)
	case isPoint:
		mark = '.'
	default:
		mark = ','
	}
	number, valid := point, isPoint
	if mark == ',' {
		number, valid = comma, isComma
	}
	if !valid {
		return "", fmt.Errorf("%.40q is not a number with %s", cell, markNames[mark])
	}
	if point != comma {
		if err := p.mark.note(markNames[mark], cell, line); err != nil {
			return "", err
		}
		p.marks[shape] = mark
	}
	if whole {
		return wholeNumber(number, cell)
	}
	return number, nil
}

func wholeNumber(number, cell string) (string, error) {
	if strings.Contains(number, "e") {
		return "", fmt.Errorf("%.40q may have lost digits; format the column as a whole number, and export it again", cell)
	}
	integer, fraction, _ := strings.Cut(number, ".")
	if strings.Trim(fraction, "0") != "" {
		return "", fmt.Errorf("%.40q is not a whole number", cell)
	}
	return integer, nil
}

// checkFloat fails for a JSON number that a float or a double would turn into zero, infinity or another whole number. Other
// numbers may round, because most fractions have no exact binary form, and an exponent marks an approximation.
func checkFloat(number, cell string, w schema.Widths) error {
	if w.Float == 0 || w.Decimal || number[0] == '"' {
		return nil
	}
	if _, err := strconv.ParseInt(number, 10, w.Integer); w.Integer > 0 && err == nil {
		return nil
	}
	name, remedy := "double", "give the field a decimal or string type"
	if w.Float == 32 {
		name, remedy = "float", "give the field a wider type"
	}
	f, err := strconv.ParseFloat(number, w.Float)
	mantissa, _, scientific := strings.Cut(number, "e")
	integer, fraction, _ := strings.Cut(mantissa, ".")
	switch isWhole := !scientific && strings.Trim(fraction, "0") == ""; {
	case err != nil:
		return fmt.Errorf("%.40q is too large for a %s; %s", cell, name, remedy)
	case f == 0 && strings.ContainsAny(mantissa, "123456789"):
		return fmt.Errorf("%.40q would become 0 in a %s; %s", cell, name, remedy)
	case isWhole && strconv.FormatFloat(f, 'f', 0, 64) != integer:
		return fmt.Errorf("%.40q would become %.0f in a %s; %s, or allow rounding with an exponent such as e0", cell, f, name, remedy)
	}
	return nil
}

// readNumber returns text as a JSON number, if it is one with this decimal mark and this mark between thousands.
func readNumber(text string, mark, thousands byte) (string, bool) {
	text, negative := cutSign(text)
	text, exponent, scientific := strings.Cut(text, "e")
	integer, fraction, _ := strings.Cut(text, string(mark))
	if strings.Contains(integer, " ") {
		thousands = ' '
	}
	if groups := strings.Split(integer, string(thousands)); len(groups) > 1 {
		for i, group := range groups {
			if i == 0 && (group == "" || len(group) > 3 || group[0] == '0') || i > 0 && len(group) != 3 {
				return "", false
			}
		}
		integer = strings.Join(groups, "")
	}
	if power, _ := cutSign(exponent); !isDigits(integer+fraction) || scientific && !isDigits(power) {
		return "", false
	}
	number := cmp.Or(strings.TrimLeft(integer, "0"), "0")
	if negative {
		number = "-" + number
	}
	if fraction != "" {
		number += "." + fraction
	}
	if scientific {
		number += "e" + exponent
	}
	return number, true
}

func cutSign(text string) (rest string, negative bool) {
	if rest, negative = strings.CutPrefix(text, "-"); negative {
		return rest, true
	}
	return strings.TrimPrefix(text, "+"), false
}

func isDigits(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(r rune) bool { return r < '0' || r > '9' })
}
