package streams

import (
	"fmt"
	"slices"
	"strings"
)

// renameRemedy says how to give a store or a repartition topic the name that it had, given the names that are new.
func renameRemedy(old, kind string, added []string) string {
	prefix, isRepartition := strings.CutSuffix(old, "-repartition")
	hasHandle := slices.Contains([]string{"key-value store", "window store", "session store"}, kind)
	var how string
	switch {
	case hasHandle:
		how = fmt.Sprintf("pass its operator a store with the name %q", old)
	case isRepartition && strings.Contains(prefix, "-STATE-STORE-"):
		how = fmt.Sprintf("pass its aggregation a store with the name %q", prefix)
	case isRepartition && isGeneratedName(prefix):
		how = fmt.Sprintf("pass WithName(%q) to the operator that it is named after, which Topology.Describe shows", prefix)
	default: // no option produces the generated names of joins and suppressions
		how = "undo the change of a name, or add new operators after all existing ones, because generated names count the calls"
	}
	return fmt.Sprintf("if it has become %s, give that the old name: %s", strings.Join(added, " or "), how)
}
