package debezium

import "slices"

// IdleIncludes returns the expressions of table.include.list that match none of the given qualified names.
func (f *Filter) IdleIncludes(tables []string) (idle []string) {
	for _, expression := range f.lists["table.include.list"] {
		if !slices.ContainsFunc(tables, expression.MatchString) {
			idle = append(idle, protection{Regexp: expression}.text())
		}
	}
	return idle
}
