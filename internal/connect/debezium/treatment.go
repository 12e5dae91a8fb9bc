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
		if !f.Column(container, name, column, ancestors...) {
			all[column] = excluded
		} else if m := c.maskOf(tables, column); m != nil {
			sum := sha256.Sum256([]byte(m.option + m.salt))
			all[column] = fmt.Sprintf("%x", sum[:3]) // too short to give the salt away
		}
	}
	return all
}

// maskOf returns the mask of a column, or nil. tables are the names of its table and of that one's ancestors.
func (c *Changes) maskOf(tables []string, column string) *mask {
	for _, m := range c.masks {
		if slices.ContainsFunc(tables, func(table string) bool { return matches(m.columns, table+"."+column) }) {
			return m
		}
	}
	return nil
}

// MaskedNullReason is the format of the mismatch for a new column that MasksNull.
const MaskedNullReason = "the masked column %s was added, and the older rows of copies have NULL instead of asterisks"

// MasksNull reports whether records have asterisks for NULL in a column, unless that is an array.
func (c *Changes) MasksNull(table, column string, ancestors ...string) bool {
	m := c.maskOf(append([]string{table}, ancestors...), column)
	return m != nil && m.kind == asterisks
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
