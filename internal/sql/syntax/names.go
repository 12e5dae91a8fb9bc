package syntax

import "strings"

// Find returns the index of the name that n stands for, or -1. That is the same name, or else the only one that differs in case.
func (n Name) Find(names []string) int {
	found, similar := -1, 0
	for i, name := range names {
		if name == n.Text {
			return i
		}
		if strings.EqualFold(name, n.Text) {
			found, similar = i, similar+1
		}
	}
	if similar != 1 || n.IsPostgres && n.IsQuoted {
		return -1
	}
	return found
}
