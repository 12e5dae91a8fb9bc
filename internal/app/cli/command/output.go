package command

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// Table prints aligned columns without borders. Numeric columns are right-aligned.
type Table struct {
	Header []string
	Rows   [][]string
}

// NewTable returns a table without rows.
func NewTable(header ...string) *Table { return &Table{Header: header} }

// Add adds a row. Nil and empty values are shown as "-".
func (t *Table) Add(cells ...any) {
	row := make([]string, len(cells))
	for i, c := range cells {
		row[i] = Cell(c)
	}
	t.Rows = append(t.Rows, row)
}

// Cell formats a value as a table shows it.
func Cell(c any) string {
	text := ""
	switch c := c.(type) {
	case []int32:
		text = numbers(c)
	case bool:
		text = map[bool]string{true: "yes", false: "no"}[c]
	case *int64:
		if c != nil {
			text = strconv.FormatInt(*c, 10)
		}
	case *string:
		if c != nil {
			text = *c
		}
	default:
		text = fmt.Sprint(c)
	}
	if text == "" {
		return "-"
	}
	return strings.Map(Printable, text)
}

// Printable replaces control characters, so that text from a cluster cannot move the cursor or break a table's lines.
func Printable(r rune) rune {
	if unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) {
		return '·'
	}
	return r
}

// PrintableLines is like Printable for a whole message, whose own line breaks and tabs stay. It is the last defence for
// text from a cluster that has not passed through Cell.
func PrintableLines(text string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || r == '\t' || !unicode.IsControl(r) {
			return r
		}
		return Printable(r)
	}, text)
}

func numbers(list []int32) string {
	words := make([]string, len(list))
	for i, n := range list {
		words[i] = strconv.Itoa(int(n))
	}
	return strings.Join(words, ",")
}

// Write prints the table.
func (t *Table) Write(w io.Writer) error {
	width, right := make([]int, len(t.Header)), make([]bool, len(t.Header))
	for i, h := range t.Header {
		width[i], right[i] = len(h), false
		text := false
		for _, row := range t.Rows {
			width[i] = max(width[i], utf8.RuneCountInString(row[i]))
			right[i] = right[i] || isNumber(row[i])
			text = text || row[i] != "-" && !isNumber(row[i])
		}
		right[i] = right[i] && !text
	}
	var b strings.Builder
	for _, row := range append([][]string{t.Header}, t.Rows...) {
		line := ""
		for i, c := range row {
			pad := strings.Repeat(" ", width[i]-utf8.RuneCountInString(c))
			if right[i] {
				line += pad + c + "  "
			} else {
				line += c + pad + "  "
			}
		}
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// isNumber reports whether a cell is a single number, with or without a unit.
func isNumber(c string) bool {
	number, unit, _ := strings.Cut(c, " ")
	_, err := strconv.ParseFloat(number, 64)
	return err == nil && !strings.Contains(unit, " ")
}

// WriteJSON writes a value as indented JSON.
func WriteJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// CountText formats a number with thousands separators.
func CountText(n int64) string {
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Plural returns "1 partition", "2 partitions" and so on.
func Plural[N int | int32 | int64](n N, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return CountText(int64(n)) + " " + what + "s"
}

// IsTerminal reports whether a stream is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	isDevice := err == nil && info.Mode()&os.ModeCharDevice != 0 // as /dev/null is, too
	return isDevice && term.IsTerminal(int(f.Fd()))
}
