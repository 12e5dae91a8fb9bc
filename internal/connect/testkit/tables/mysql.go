package tables

import (
	"slices"
	"strings"
)

// mysqlTypes returns MariaDB's types without those that MySQL lacks. MySQL's JSON is binary, and can contain SQL values.
func mysqlTypes() []Type {
	all := slices.DeleteFunc(mariadbTypes(), func(t Type) bool {
		return strings.Contains(t.SQL, "COMPRESSED") || slices.Contains([]string{"uuid", "inet4", "inet6", "json"}, t.Family)
	})
	for i := range all { // MySQL's times end with the whole second
		all[i].Values = slices.DeleteFunc(all[i].Values, func(v Value) bool { return v.SQL == "'838:59:59.999999'" })
	}
	return append(all, newType("json",
		literals(`{}`, `null`, `"text"`, `1.0`, `{"b": [1, 2.5, null, 1e300], "aa": {"ü": "<🙂>"}}`, `[18446744073709551615, -0.0]`),
		expressions("JSON_OBJECT('b', b'101', 'x', X'ff00')", "JSON_ARRAY(DATE '2026-03-04', TIME '-01:02:03', 10.25)")))
}

// needsExpression reports whether MySQL takes a default for a type only in parentheses.
func needsExpression(t Type) bool {
	return strings.HasSuffix(t.Family, "text") || strings.HasSuffix(t.Family, "blob") || t.Family == "json" || slices.Contains(shapes, t.Family)
}
