//go:build integration

package sql

import (
	"fmt"
	"slices"
	"strings"
)

// element is a column that UNNEST makes, and the list from which DuckDB takes it.
type element struct{ name, sort, list string }

var collections = []struct {
	column   string
	elements []element
}{
	{"tags", []element{{"tag", "text", "tags"}}},
	{"attrs", []element{{"label", "text", "map_keys(attrs)"}, {"item", "text", "map_values(attrs)"}}},
	{"home.rooms", []element{{"size", "decimal", "[room.size FOR room IN home.rooms]"}}},
}

// unnest joins one or two collections. DuckDB finds their elements by the record's offset, since its lateral joins take few conditions.
func unnest(d dice) source {
	s, table := one(d), pick(d, "events", "clicks", "accounts")
	from := same(table + " t1")
	for n := range pick(d, 1, 1, 2) {
		c, alias, ordinality := pick(d, collections...), fmt.Sprint("u", n), ""
		elements := c.elements
		if d.oneIn(2) {
			ordinality = " WITH ORDINALITY"
			elements = append(slices.Clip(elements), element{"place", "int", "range(1, LEN(" + elements[0].list + ") + 1)"})
		}
		var names, lists []string
		for _, e := range elements {
			names, lists = append(names, e.name), append(lists, fmt.Sprintf("UNNEST(%s) AS %s", e.list, e.name))
			s.terms = append(s.terms, term{same(alias + "." + e.name), sortNamed(e.sort)})
		}
		columns := " (" + strings.Join(names, ", ") + ")"
		rows := text{fmt.Sprintf("UNNEST(t1.%s)%s AS %s%s", c.column, ordinality, alias, columns),
			fmt.Sprintf("(SELECT _partition AS p, _offset AS o, %s FROM %s) %s ON %[3]s.p = t1._partition AND %[3]s.o = t1._offset",
				strings.Join(lists, ", "), table, alias)}
		last := s.terms[len(s.terms)-1]
		condition := pick(d, same("TRUE"), s.expression(sortNamed("bool"), 1).text, last.plus(s.expand(form{" {<|>=|<>} {T!}", ""}, last.sort, 0)))
		if d.oneIn(2) {
			from = format("%s LEFT JOIN %s %s %s", from, rows, text{"ON", "AND"}, condition)
		} else {
			from = format("%s%s %s", from, text{pick(d, ",", " CROSS JOIN"), " JOIN"}, rows)
		}
	}
	made := filtered(s, from)
	if made.shown = s.terms; d.oneIn(5) {
		made.keys = []term{pick(d, s.terms...)}
	}
	return made
}
