package rows

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const maxNameLength = 255

// reservedNames are our own columns, the default partition field, and the metadata columns of Iceberg's readers.
var reservedNames = []string{
	PartitionColumn, OffsetColumn, TimestampColumn, KeyColumn, RestColumn, ValueColumn, TopicColumn, TimestampColumn + "_day",
	"_partition", "_file", "_pos", "_deleted", "_spec_id", "_row_id", "_last_updated_sequence_number",
}

// ColumnName returns the column for a top-level field. A reserved name gets an underscore at its end. So does a name that
// looks like the result, which keeps all fields apart.
func ColumnName(field string) string {
	if !strings.HasPrefix(field, "_") {
		return nestedName(field)
	}
	if slices.Contains(reservedNames, strings.ToLower(strings.TrimRight(field, "_"))) {
		return field + "_"
	}
	return field
}

// nestedName returns the column for a field of a struct. The branches of a JSON Schema's union have dots in their names,
// which engines would read as paths.
func nestedName(field string) string {
	if number, ok := strings.CutPrefix(field, "io.confluent.connect.json.OneOf.field."); ok {
		return "field_" + number
	}
	return field
}

// checkName returns an error if a new column beside others cannot have this name.
func checkName(name string, others []Column) error {
	if name == "" || len(name) > maxNameLength || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return fmt.Errorf("%.300q cannot be the name of a column; rename the field with the ReplaceField transformation", name)
	}
	for i := range others {
		if strings.EqualFold(name, others[i].Name) {
			return fmt.Errorf("the field %q and the column %q differ only in case, which engines ignore; "+
				"rename the field with the ReplaceField transformation", name, others[i].Name)
		}
	}
	return nil
}

// hasAmbiguousPaths reports whether dots in names give two columns the same path, which Iceberg refuses.
func hasAmbiguousPaths(columns []Column, prefix string, seen map[string]bool) bool {
	for _, c := range columns {
		path := prefix + strings.ToLower(c.Name)
		if seen[path] || hasAmbiguousPaths(c.Type.Fields, path+".", seen) {
			return true
		}
		seen[path] = true
	}
	return false
}

// isPathInto reports whether a name could be read as a path into a nested column.
func isPathInto(name string, columns []Column) bool {
	name = strings.ToLower(name)
	return slices.ContainsFunc(columns, func(c Column) bool {
		return c.Type.IsNested() && strings.HasPrefix(name, strings.ToLower(c.Name)+".")
	})
}
