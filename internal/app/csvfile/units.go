package csvfile

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// unitRows is how many rows after the first one may show that the first has units.
const unitRows = 30

// missingValues are what people write in place of a number that they do not have.
var missingValues = []string{"na", "n/a", "#n/a", "nan", "null", "none", "unknown", `\n`, "?"}

// dataPattern matches other text that columns of numbers have: bounds such as <0.01, sizes, and codes such as SW1A 1AA.
var dataPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[<>≤≥~]|^\d?X+[SL]$|^[A-Z]+-?\d[-A-Z\d ]+$`)
})

// surePattern matches text that is a unit even if its row has a factor such as 1000.
var surePattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(\[\D.*\]|[°µ].*|[%$€£¥]|EUR|USD|GBP|CHF|JPY|[kcm]?[gms](/\w+)?|[kM]Wh?|k?Hz|[hk]?Pa)$`)
})

// UnitFinder notices a row of units, such as "kg" and "€", under the header. Such a row could also be data.
type UnitFinder struct {
	Notation Notation

	first Row
	seen  int
}

// Add takes each row of a table in turn. It returns the first row, at most once, if that row seems to have units.
func (f *UnitFinder) Add(row Row) (units Row, found bool) {
	if f.seen > unitRows {
		return Row{}, false
	}
	f.seen++
	if f.seen == 1 {
		f.first = Row{row.Line, slices.Clone(row.Cells), slices.Clone(row.quoted)}
		return Row{}, false
	}
	if slices.ContainsFunc(f.first.Cells, func(cell string) bool { return isAmount(cell) && !isFactor(cell) }) {
		return Row{}, false
	}
	for column, cell := range row.Cells {
		if isAmount(cell) && f.isUnit(column) {
			f.seen = unitRows + 1
			return f.first, true
		}
	}
	return Row{}, false
}

// isFactor reports whether a cell is a power of ten, which can stand for a unit.
func isFactor(cell string) bool { return strings.TrimRight(strings.TrimSpace(cell), "0") == "1" }

func isAmount(cell string) bool {
	cell = strings.Trim(cell, " $€£¥%")
	_, err := strconv.ParseFloat(cell, 64)
	return numberOrDate().MatchString(cell) || err == nil && strings.ContainsAny(cell, "0123456789")
}

// isUnit reports whether a cell of the first row, above a number, is more than a missing value.
func (f *UnitFinder) isUnit(column int) bool {
	hasText := func(cell string) bool { return strings.Trim(cell, " -–") != "" }
	if !slices.ContainsFunc(f.first.Cells, hasText) {
		return filled(f.first.Cells) > 0 // dashes, for numbers without a unit
	}
	cell := strings.TrimSpace(f.first.Cells[column])
	if slices.ContainsFunc(f.first.Cells, isFactor) {
		return surePattern().MatchString(cell)
	}
	isMissing := !hasText(cell) || slices.Contains(missingValues, strings.ToLower(cell)) || f.Notation.IsNull(f.first, column)
	return !isMissing && !dataPattern().MatchString(cell)
}
