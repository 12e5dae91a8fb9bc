package deploy

import (
	"fmt"
	"slices"
	"strings"
)

// renameRemedy says how to give a store or a repartition topic the name that it had, given the names that are new.
func renameRemedy(old, kind string, added []string) string {
	prefix, isRepartition := strings.CutSuffix(old, repartitionSuffix)
	hasHandle := slices.Contains([]string{"key-value store", "window store", "session store"}, kind)
	var how string
	switch {
	case hasHandle:
		how = fmt.Sprintf("pass its operator a store with the name %q", old)
	case isRepartition && strings.Contains(prefix, "-STATE-STORE-"):
		how = fmt.Sprintf("pass its aggregation a store with the name %q", prefix)
	case isRepartition && IsGeneratedName(prefix):
		how = fmt.Sprintf("pass WithName(%q) to the operator that it is named after, which Topology.Describe shows", prefix)
	default: // no option produces the generated names of joins and suppressions
		how = "undo the change of a name, or add new operators after all existing ones, because generated names count the calls"
	}
	return fmt.Sprintf("if it has become %s, give that the old name: %s", strings.Join(added, " or "), how)
}

// IsGeneratedName reports whether a name looks like the generated name of a stream operator: it starts with "KSTREAM"
// and ends with a dash and ten digits. If a repartition topic is named after such an operator, the topic's sink, filter
// and source nodes get generated names, too.
func IsGeneratedName(s string) bool {
	if len(s) < 11 || s[len(s)-11] != '-' || len(s) < 7 || s[:7] != "KSTREAM" {
		return false
	}
	for _, c := range s[len(s)-10:] {
		if c < '0' || c > '9' {
			return false
		}
	}
	return true
}
