package nexmark

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Rows has a line for each result, in sorted order. Lines do not depend on how a system spells numbers and times, or on the input's Day.
type Rows []string

func (q Query) rowsOf(in Input, objects [][]byte) Rows {
	rows, firstDay := make(Rows, len(objects)), []byte(in.Day.Format(time.DateOnly))
	var line []byte
	for i, object := range objects {
		line = q.appendValues(line[:0], object, firstDay)
		rows[i] = string(line)
	}
	slices.Sort(rows)
	return rows
}

// appendValues appends the values of a flat JSON object, each followed by a bar. No text of the generator needs an escape, and a
// benchmark has millions of results, so this does without a JSON library.
func (q Query) appendValues(line, object, firstDay []byte) []byte {
	for column := 0; ; column++ {
		start := len(line)
		_, rest, hasField := bytes.Cut(object, []byte(`":`))
		if !hasField {
			return line
		}
		if rest[0] == '"' {
			var text []byte
			text, object, _ = bytes.Cut(rest[1:], []byte(`"`))
			line = appendText(line, text, firstDay)
		} else {
			end := bytes.IndexAny(rest, ",}")
			line, object = appendLiteral(line, q.withoutRound(rest[:end])), rest[end:]
		}
		if q.ignoresTies && q.untied != nil && !slices.Contains(q.untied, column) {
			line = line[:start]
		}
		line = append(line, '|')
	}
}

// withoutRound returns the id that a number would be in the first round.
func (q Query) withoutRound(literal []byte) []byte {
	const digits = len("999999999") // of an id within its round
	if !q.keepsEvents || len(literal) <= digits {
		return literal
	}
	return bytes.TrimLeft(literal[len(literal)-digits:], "0")
}

func appendText(line, text, firstDay []byte) []byte {
	const dateEnd = len(time.DateOnly)
	hasDate := len(text) >= dateEnd && text[4] == '-' && text[7] == '-'
	if !hasDate {
		return append(append(append(line, '"'), text...), '"')
	}
	date, clock := text[:dateEnd], text[min(dateEnd+1, len(text)):]
	if bytes.Equal(date, firstDay) {
		date = []byte("first day")
	}
	if bytes.ContainsRune(clock, '.') {
		clock = bytes.TrimSuffix(bytes.TrimRight(clock, "0"), []byte("."))
	}
	return append(append(append(line, date...), ' '), clock...)
}

// appendLiteral is exact for numbers of up to 15 digits, and for all integers.
func appendLiteral(line, literal []byte) []byte {
	if !bytes.ContainsAny(literal, ".E") {
		return append(line, literal...)
	}
	number, _ := strconv.ParseFloat(string(literal), 64) // JSON's numbers are valid
	return strconv.AppendFloat(line, number, 'f', -1, 64)
}

// totals returns the sum of the second column for each value of the first.
func (r Rows) totals() (totals Rows) {
	sums := map[string]int{}
	for _, line := range r {
		values := strings.Split(line, "|")
		n, _ := strconv.Atoi(values[1]) // any other value gives a wrong total
		sums[values[0]] += n
	}
	for group, sum := range sums {
		totals = append(totals, fmt.Sprintf("%s|%d|", group, sum))
	}
	slices.Sort(totals)
	return totals
}

// differenceFrom returns nil if the rows are the same.
func (r Rows) differenceFrom(want Rows) error {
	if slices.Equal(r, want) {
		return nil
	}
	i := 0
	for i < min(len(r), len(want)) && r[i] == want[i] {
		i++
	}
	return fmt.Errorf("there are %d rows, and DuckDB has %d; after %d equal ones come\n%s\nand in DuckDB\n%s",
		len(r), len(want), i, r[i:min(i+2, len(r))], want[i:min(i+2, len(want))])
}
