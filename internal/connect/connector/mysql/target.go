package mysql

// With binlog_format=STATEMENT or MIXED, the log can have a statement instead of the rows that it has changed. This file finds the
// tables that such a statement changes, as opposed to those that it only reads.

import (
	"slices"
	"strings"
)

// reference is a table in a join.
type reference struct {
	tableName
	alias string // or its name
}

// targets returns the tables whose rows a statement changes.
func (q *statement) targets(s tokens) []tableName {
	verb := s.next()
	s.skip("LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "QUICK", "IGNORE")
	switch {
	case verb.is("INSERT", "REPLACE"):
		s.take("INTO")
		return []tableName{q.table(&s)}
	case verb.is("LOAD"):
		s.until("TABLE")
		s.next()
		return []tableName{q.table(&s)}
	case verb.is("UPDATE"):
		joined := q.references(s.until("SET"))
		s.next()
		return q.updated(joined, s.until("WHERE", "ORDER", "LIMIT").list())
	case verb.is("DELETE") && !s.take("HISTORY FROM"):
		s.take("FROM")
		targets := s.until("FROM", "USING", "WHERE", "ORDER", "LIMIT", "RETURNING")
		if !s.take("FROM", "USING") {
			return []tableName{q.table(&targets)}
		}
		return q.deleted(q.references(s.until("WHERE")), targets.list())
	}
	return nil
}

// references returns the tables of a join, without those of subqueries.
func (q *statement) references(s tokens) (all []reference) {
	for len(s) > 0 {
		if first := s.peek(); first.isName() {
			r := reference{tableName: q.table(&s)}
			if s.take("PARTITION") {
				s.next()
			}
			r.alias = r.name
			s.take("AS")
			continues := s.peek().is("JOIN", "STRAIGHT_JOIN", "INNER", "CROSS", "LEFT", "RIGHT", "NATURAL",
				"ON", "USING", "USE", "IGNORE", "FORCE")
			if s.peek().isName() && !continues {
				r.alias = s.next().text
			}
			all = append(all, r)
		} else if !first.inner.peek().is("SELECT", "WITH", "VALUES", "TABLE") {
			all = append(all, q.references(first.inner)...)
		}
		for len(s) > 0 && !s.takeSign(",") && !s.take("JOIN", "STRAIGHT_JOIN") {
			s.next()
		}
	}
	return all
}

// path reads names that are separated by dots.
func (s *tokens) path() []string {
	names := []string{s.next().text}
	for s.takeSign(".") && s.peek().isName() {
		names = append(names, s.next().text)
	}
	return names
}

// isCalled reports whether the last names of a path, such as shop.orders, mean the table.
func (r reference) isCalled(path []string) bool {
	return strings.EqualFold(path[len(path)-1], r.alias) && (len(path) == 1 || strings.EqualFold(path[0], r.database))
}

func (q *statement) updated(joined []reference, assignments []tokens) (all []tableName) {
	for _, r := range joined {
		t, isKnown := q.get(r.tableName)
		changes := func(assignment tokens) bool {
			path := assignment.path()
			if len(path) > 1 {
				return r.isCalled(path[:len(path)-1])
			}
			return len(joined) == 1 || !isKnown || t.isAhead(q.at) || t.column(path[0]) >= 0
		}
		if slices.ContainsFunc(assignments, changes) {
			all = append(all, r.tableName)
		}
	}
	return all
}

func (q *statement) deleted(joined []reference, targets []tokens) (all []tableName) {
	for _, r := range joined {
		if slices.ContainsFunc(targets, func(target tokens) bool { return r.isCalled(target.path()) }) {
			all = append(all, r.tableName)
		}
	}
	return all
}
