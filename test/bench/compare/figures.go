package main

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/test/bench/steady"
)

// figures contains the results of one turn, by column.
type figures map[string]float64

// parseFigures returns the numbers of the JSON object in the last line of a load generator's output.
func parseFigures(output string) (figures, error) {
	var values map[string]any
	if err := json.Unmarshal([]byte(lastLine(output)), &values); err != nil {
		return nil, fmt.Errorf("%w: %q", err, lastLine(output))
	}
	f := figures{}
	for key, value := range values {
		if v, ok := value.(float64); ok {
			f[key] = v
		}
	}
	return f, nil
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}

// isRate reports whether more is better in a column that leads a workload. All others are times or sizes.
func isRate(column string) bool {
	return strings.HasSuffix(column, "_per_s") || strings.HasPrefix(column, "of_")
}

// advantage turns a ratio of two values of a column into a ratio for which more is better.
func advantage(column string, ratio float64) float64 {
	if isRate(column) || ratio == 0 {
		return ratio
	}
	return 1 / ratio
}

// summarize summarizes a column over the turns that have it.
func summarize(turns []figures, column string) steady.Summary {
	var values []float64
	for _, f := range turns {
		if v, ok := f[column]; ok {
			values = append(values, v)
		}
	}
	return steady.Summarize(values)
}

// ratio compares a column of two systems that took turns. Median is the ratio of their medians. Min and Max are the
// extremes of the ratios within one round. Rounds is 0 if no round has a positive value for both.
func ratio(a, b []figures, column string) steady.Summary {
	var ratios, as, bs []float64
	for i := range min(len(a), len(b)) {
		if x, y := a[i][column], b[i][column]; x > 0 && y > 0 {
			ratios, as, bs = append(ratios, x/y), append(as, x), append(bs, y)
		}
	}
	s := steady.Summarize(ratios)
	if s.Rounds > 0 {
		s.Median = steady.Summarize(as).Median / steady.Summarize(bs).Median
	}
	return s
}

func (f figures) brief(columns []string) string {
	var parts []string
	for _, column := range columns {
		if v, ok := f[column]; ok {
			parts = append(parts, column+"="+number(v))
		}
	}
	return strings.Join(parts, " ")
}

func number(v float64) string {
	switch {
	case v == 0:
		return "0"
	case math.Abs(v) >= 100:
		return strconv.FormatFloat(v, 'f', 0, 64)
	case math.Abs(v) >= 1:
		return strconv.FormatFloat(v, 'f', 2, 64)
	}
	return strconv.FormatFloat(v, 'f', 3, 64)
}
