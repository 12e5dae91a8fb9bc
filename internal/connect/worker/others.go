package worker

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// Treat returns what the worker does with a key that is not in a plugin's Options. known is false if the key is not in
// Others either. The first name that matches decides.
func Treat(others []connect.OtherOptions, key, value string) (treatment connect.Treatment, reason string, known bool) {
	value = strings.TrimSpace(value)
	for _, group := range others {
		for _, name := range group.Names {
			pattern, accepted, _ := strings.Cut(name, "=")
			if !matchesName(pattern, key) {
				continue
			}
			if value == "" || slices.ContainsFunc(strings.Split(accepted, "|"), func(v string) bool { return strings.EqualFold(v, value) }) {
				return connect.Harmless, "", true
			}
			return group.Treatment, group.Reason, true
		}
	}
	return "", "", false
}

// matchesName reports whether a key matches a pattern in which "*" stands for any text.
func matchesName(pattern, key string) bool {
	parts := strings.Split(pattern, "*")
	rest, ok := strings.CutPrefix(key, parts[0])
	if !ok || len(parts) == 1 {
		return ok && rest == ""
	}
	for _, part := range parts[1 : len(parts)-1] {
		if _, rest, ok = strings.Cut(rest, part); !ok {
			return false
		}
	}
	return strings.HasSuffix(rest, parts[len(parts)-1])
}
