package debezium

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
)

const excluded = "excluded"

// Treatments says how the options hide a table's columns. It has an entry for each column that is masked or excluded. A source
// stores it with the table's description, because new options change the records of rows that no statement has changed. It is nil
// in the descriptions of earlier releases.
type Treatments map[string]string

// Treatments returns the treatments of a table's columns. The ancestors are as in a Definition.
func (c *Changes) Treatments(f *Filter, container, name string, columns, ancestors []string) Treatments {
	all, tables := Treatments{}, append([]string{container + "." + name}, ancestors...)
	for _, column := range columns {
		applies := func(m *mask) bool {
			return slices.ContainsFunc(tables, func(table string) bool { return matches(m.columns, table+"."+column) })
		}
		if !f.Column(container, name, column, ancestors...) {
			all[column] = excluded
		} else if at := slices.IndexFunc(c.masks, applies); at >= 0 {
			sum := sha256.Sum256([]byte(c.masks[at].option + c.masks[at].salt))
			all[column] = fmt.Sprintf("%x", sum[:3]) // too short to give the salt away
		}
	}
	return all
}

// Since returns why records with earlier treatments differ from today's, or "" if they do not. It considers only the given
// columns, which the table must have had at both times. rebuild is set if the key differs too.
func (t Treatments) Since(old Treatments, columns, key []string) (reason string, rebuild bool) {
	if old == nil || maps.Equal(old, t) {
		return "", false
	}
	for _, column := range columns {
		if old[column] == t[column] {
			continue
		}
		if slices.Contains(key, column) {
			return fmt.Sprintf("the mask of the key's column %s has changed", column), true
		}
		switch {
		case reason != "":
		case old[column] == excluded:
			reason = fmt.Sprintf("the earlier records lack the column %s", column)
		case t[column] == excluded:
			reason = fmt.Sprintf("the column %s is now excluded, but copies and earlier records keep its values", column)
		case old[column] == "":
			reason = fmt.Sprintf("the column %s is now masked, but copies and earlier records have its clear values", column)
		default:
			reason = fmt.Sprintf("the mask of the column %s has changed", column)
		}
	}
	return reason, false
}
