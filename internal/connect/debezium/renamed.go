package debezium

import (
	"fmt"
	"slices"
)

// CheckRenamed returns an error if a table gets a name under which one of its columns is no longer hidden. Both names are qualified.
func (c *Changes) CheckRenamed(from, to string, columns []string) error {
	if Mode(c.config, unmatchedOption) == "ignore" {
		return nil
	}
	protections := c.protections()
	for _, column := range columns {
		var lost *protection
		isHidden := false
		for i, p := range protections {
			if isHidden = isHidden || p.MatchString(to+"."+column); p.MatchString(from + "." + column) {
				lost = &protections[i]
			}
		}
		if lost != nil && !isHidden {
			return lost.refuse(fmt.Sprintf("does not match %s.%s, although that table has the rows of %s; match both names, or exclude the table",
				to, column, from))
		}
	}
	return nil
}

// CheckRenamedColumn returns an error if a hidden column has got a name that is not hidden. CheckHidden misses that if a new column has
// taken the old name. tables has the table's qualified name, and then those of its ancestors.
func (c *Changes) CheckRenamedColumn(tables []string, from, to string) error {
	protections := c.protections()
	hider := func(column string) int {
		return slices.IndexFunc(protections, func(p protection) bool {
			return slices.ContainsFunc(tables, func(table string) bool { return p.MatchString(table + "." + column) })
		})
	}
	if lost := hider(from); lost >= 0 && hider(to) < 0 && Mode(c.config, unmatchedOption) != "ignore" {
		return protections[lost].refuse(fmt.Sprintf("does not match %s.%s, although that column was %s; match both names, as in %[1]s.(%[3]s|%[2]s)",
			tables[0], to, from))
	}
	return nil
}
