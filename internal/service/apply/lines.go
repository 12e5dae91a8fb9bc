package apply

// This file shows how the SQL of a query changes.

import (
	"regexp"
	"strings"
)

// secretOption captures the values of a table's options that secretPart does not know.
var secretOption = regexp.MustCompile(`(?i)(?:user.info|jaas.config|keystore.key|\.pass|headers)'\s*=\s*'((?:[^']|'')+)`)

// linesOf returns the lines of a statement, and what a plan shows of each.
func linesOf(text string) (lines, shown []string) {
	text = strings.TrimRight(lineEnds.Replace(text), "\n")
	if text == "" {
		return nil, nil
	}
	lines, shown = strings.Split(text, "\n"), strings.Split(strings.ReplaceAll(text, "\t", "    "), "\n")
	lineAt := func(offset int) int { return strings.Count(text[:offset], "\n") }
	for _, match := range append(secretPart.FindAllStringSubmatchIndex(text, -1), secretOption.FindAllStringSubmatchIndex(text, -1)...) {
		for i := lineAt(match[0]); i <= lineAt(match[1]); i++ {
			shown[i] = hiddenText
		}
	}
	return lines, shown
}

// lineDifference returns all lines of two statements, with "-" before those that go, and "+" before those that come.
func lineDifference(before, after string) (difference []string) {
	old, shownOld := linesOf(before)
	now, shownNow := linesOf(after)
	common := commonLines(old, now)
	for i, j := 0, 0; i < len(old) || j < len(now); {
		switch hasBoth := i < len(old) && j < len(now); {
		case hasBoth && old[i] == now[j]:
			if shownOld[i] == hiddenText {
				shownNow[j] = hiddenText
			}
			difference = append(difference, "    "+shownNow[j])
			i, j = i+1, j+1
		case j == len(now) || hasBoth && common(i+1, j) >= common(i, j+1):
			difference = append(difference, "  - "+shownOld[i])
			i++
		default:
			difference = append(difference, "  + "+shownNow[j])
			j++
		}
	}
	return difference
}

// commonLines returns a function for the length of the longest common subsequence of a[i:] and b[j:]. For huge texts, that is always 0.
func commonLines(a, b []string) func(i, j int) int32 {
	const mostPairs = 1 << 22
	if len(a)*len(b) > mostPairs {
		return func(int, int) int32 { return 0 }
	}
	width := len(b) + 1
	lengths := make([]int32, (len(a)+1)*width)
	at := func(i, j int) int32 { return lengths[i*width+j] }
	for i := len(a) - 1; i >= 0; i-- {
		for j := len(b) - 1; j >= 0; j-- {
			if a[i] == b[j] {
				lengths[i*width+j] = at(i+1, j+1) + 1
			} else {
				lengths[i*width+j] = max(at(i+1, j), at(i, j+1))
			}
		}
	}
	return at
}
