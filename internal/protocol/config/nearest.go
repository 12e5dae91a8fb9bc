package config

import "strings"

// Nearest returns the name that is most similar to a misspelt word. If no name is similar but exactly one name begins
// with the word, it returns that name. Otherwise, it returns "".
func Nearest(word string, names []string) string {
	best, least := "", 1+max(1, len(word)/3)
	for _, name := range names {
		if name == word || len(word)-len(name) >= least || len(name)-len(word) >= least {
			continue // the length alone makes them too different
		}
		if d := editDistance(word, name); d < least && d < max(len(word), len(name)) {
			best, least = name, d
		}
	}
	if best == "" {
		return onlyStart(word, names)
	}
	return best
}

// onlyStart returns the name that begins with the word, or "" if there are none or several.
func onlyStart(word string, names []string) string {
	found := ""
	for _, name := range names {
		if len(word) >= 3 && name != word && strings.HasPrefix(name, word) {
			if found != "" {
				return ""
			}
			found = name
		}
	}
	return found
}

// editDistance counts the insertions, deletions, replacements and swaps of neighbouring letters that turn a into b (the
// optimal string alignment distance).
func editDistance(a, b string) int {
	before, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		before, last, row = last, row, before
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(last[j-1]+cost, last[j]+1, row[j-1]+1)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
	}
	return row[len(b)]
}
