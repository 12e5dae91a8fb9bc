package debezium

import "fmt"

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
			return lost.refuse(fmt.Sprintf("does not match %s.%s, although that table was %s; match both names, or exclude the table",
				to, column, from))
		}
	}
	return nil
}
