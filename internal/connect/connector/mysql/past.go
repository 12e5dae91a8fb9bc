package mysql

import (
	"maps"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// This file keeps the debezium.Past of each column in the table's description.

// pasts has those that are not zero, by the column's name in lower case.
type pasts map[string]debezium.Past

func (p pasts) of(column string) debezium.Past { return p[strings.ToLower(column)] }

// pastsAfter returns the pasts of the columns that a table has next.
func (t *knownTable) pastsAfter(columns []definition, added pasts) pasts {
	all, wasOptional, needsDefault := pasts{}, map[string]bool{}, map[string]bool{}
	for _, d := range t.Columns {
		wasOptional[d.name] = d.optional
		needsDefault[d.name] = d.defaultUnsent && (d.hasDefault || d.defaultUnread) && t.Pasts.of(d.name).Filling == nil
	}
	for _, d := range columns {
		past := t.Pasts.of(d.name)
		past.Optional = past.Optional || wasOptional[d.name] && !d.optional
		if losesDefault := needsDefault[d.name] && !d.hasDefault && !d.defaultUnread; losesDefault {
			past.Optional = true // no record has introduced the field with a default
		}
		if past != (debezium.Past{}) {
			all[strings.ToLower(d.name)] = past
		}
	}
	maps.Copy(all, added)
	return all
}

// filling returns what existing rows get when the column is added. Without a default, NOT NULL gives them the zero of its type.
func (d declaration) filling() *[]byte {
	switch {
	case d.computed || d.defaultUnread:
	case d.uuid != nil:
		return &d.uuid
	case d.hasDefault:
		return new(d.defaultValue())
	case d.optional:
	case d.kind == "text" || d.kind == "blob":
		return &[]byte{}
	case integerBits[d.kind] > 0:
		return new([]byte("0"))
	}
	return nil
}

// noteAdded begins the past of a column that a statement adds to an existing table.
func (a *alteration) noteAdded(d declaration) {
	if len(a.old.Columns) == 0 {
		return
	}
	past := debezium.Past{Filling: d.filling()}
	past.Optional = past.Filling == nil && !d.optional && !d.hasDefault && !d.defaultUnread // or no reader could take the earlier records
	if a.added == nil {
		a.added = pasts{}
	}
	a.added[strings.ToLower(d.name)] = past
}

// pastsOf returns the pasts of a table's columns. A chunk reader has no history. It gets the description that is committed, of which
// its columns can be ahead.
func (s *source) pastsOf(name tableName, columns []definition) (_ pasts, isAhead bool) {
	if s.history != nil {
		known, _ := s.history.get(name)
		return known.Pasts, false
	}
	known, found := debezium.Stored[knownTable](s.config, s.positions, name.String())
	for _, d := range columns {
		isAhead = isAhead || found && !d.hidden && known.column(d.name) < 0
	}
	return known.pastsAfter(columns, nil), isAhead
}
