package postgres

// The catalog shows only how a table is now. Before the first record of each of its shapes, the stream therefore compares the
// shape in the log with the catalog. If they differ, the table has changed since, in a way that this record does not show.

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// visibilityWait limits how long the stream waits until queries see a transaction that it reads.
const visibilityWait = 250 * time.Millisecond

// awaitVisible waits briefly until queries see the current transaction, and reports whether they do.
func (s *stream) awaitVisible(ctx context.Context) (bool, error) {
	return s.source.streamed.awaitSome(ctx, s.source.catalog.conn, []uint32{s.transaction.Xid}, visibilityWait)
}

// catchUp makes sure that a table's description is at least as new as a message about it. It reports false if queries do not
// see the message's transaction yet.
func (s *stream) catchUp(ctx context.Context, m *pglogrepl.RelationMessage) (isCurrent bool, _ error) {
	w, name := s.source.watch, m.Namespace+"."+m.RelationName
	if s.transaction == nil {
		return false, nil
	}
	d := w.tables[name]
	isSettled := d != nil && d.ID == m.RelationID && !slices.ContainsFunc(d.Columns, func(a attribute) bool { return a.Pending })
	if isSettled && d.hasShape(m) {
		return true, nil
	}
	if s.transaction.FinalLSN < w.lsn && !w.hides(s.transaction.Xid) && !w.behind {
		return true, nil
	}
	if visible, err := s.awaitVisible(ctx); !visible {
		return false, err
	}
	return true, w.look(ctx, name)
}

// hasShape reports whether a message has the described columns and key.
func (d *description) hasShape(m *pglogrepl.RelationMessage) bool {
	return slices.EqualFunc(d.sentNames(), m.Columns, func(name string, c *pglogrepl.RelationMessageColumn) bool {
		a, hasKey := d.named(name), m.ReplicaIdentity != 'd' || (c.Flags == 1) == slices.Contains(d.Key, name)
		return name == c.Name && a.Type == c.DataType && a.Modifier == c.TypeModifier && hasKey
	})
}

// asAdded describes the columns that no record has had yet as they were added, if the older rows have NULL in them. Copies
// would otherwise give these rows a default that was set later, or could not add the column. If they have a value, the column gets the
// default that the last look has judged, since the catalog may have a newer one by now.
func (w *watch) asAdded(r relation, columns []definition) {
	d := w.tables[r.String()]
	if d == nil || d.ID != r.id {
		return
	}
	for i, c := range columns {
		switch a := d.named(c.name); {
		case a == nil || !a.Pending || slices.Contains(d.Key, c.name):
		case !a.Filled:
			columns[i].notNull, columns[i].ifUnset = false, ""
		case a.definition.ifUnset != "" && a.Type == c.typeID:
			columns[i].ifUnset = a.definition.ifUnset
		}
	}
}

// noteRecord is called before the first record of a table's definition, and before the first one with a new row.
func (w *watch) noteRecord(ctx context.Context, t *table, in *pglogrepl.BeginMessage) error {
	name := t.String()
	d := w.tables[name]
	if d == nil {
		if !t.isCurrent {
			return nil
		}
		d = &description{Key: t.key}
	}
	f, err := w.compareLogged(ctx, t, d, in.Xid)
	if err != nil {
		return err
	}
	if t.isCurrent {
		w.flagLogged(in.FinalLSN, name, d, f)
	}
	if t.key == nil && d.KeyIndex == 0 { // the key has not come back in time
		d.Key = nil
	}
	d.Empty = false
	for _, c := range t.columns {
		if a := d.named(c.name); a == nil {
			d.retire(c.name)
		} else if d.ID == t.id && t.hasRow { // a deletion adds no column to a copy
			a.Pending, a.Filled = false, false
		}
	}
	w.store(name, d)
	w.noteOptional(t)
	return nil
}

// flagLogged reports a finding in the transaction that commits at an LSN, unless an earlier report covers it.
func (w *watch) flagLogged(commit pglogrepl.LSN, name string, d *description, f finding) {
	if commit > d.Flagged.Any || f.extent == host.AnyRows && commit > d.Flagged.Rows || f.rebuild && commit > d.Flagged.Rebuild {
		w.flagAt(commit, name, d, f)
	}
}

// noteName reports a followed table that has changed under another name, even if it has its own name back by now.
func (w *watch) noteName(m *pglogrepl.RelationMessage, commit pglogrepl.LSN) {
	logged := m.Namespace + "." + m.RelationName
	for name, d := range w.tables {
		if d.ID == m.RelationID && name != logged && d.Member != "" && w.source.filter.Copies(d.schema, d.name) {
			w.flagLogged(commit, name, d, because("rows of the table were changed while it had the name %s", logged))
			d.Empty = false
			w.store(name, d)
		}
	}
}

// compareLogged returns why records with a definition from the log will not match the described table.
func (w *watch) compareLogged(ctx context.Context, t *table, d *description, xid uint32) (finding, error) {
	switch {
	case d.ID == 0:
		return finding{reason: goneReason}, nil
	case d.Member == "":
		return because("the publication no longer has the table"), nil
	case !slices.Equal(t.key, d.Key):
		return keyChanged(t.key, d.Key), nil
	}
	for _, c := range t.definitions {
		if !slices.Contains(d.Key, c.name) {
			continue
		}
		if f, err := w.source.retypedKey(ctx, c.typeID, c.modifier, d.named(c.name)); f.reason != "" || err != nil {
			return f, err
		}
	}
	if d.ID != t.id {
		return finding{reason: replacedReason}, nil
	}
	logged := t.definitions
	var filled finding
	for _, a := range d.Columns {
		switch isLogged := len(logged) > 0; {
		case a.Unsent && !(isLogged && logged[0].name == a.Name):
		case !isLogged && a.inRecords():
			a := d.column(a.Number)
			if a.missing != nil {
				a.fill(*a.missing)
			}
			if a.Filling != nil {
				filled = unsentDefault(a.Name)
			}
			a.Pending, a.Filled = true, a.Filled || a.Filling != nil
		case !isLogged:
		case a.Dropped && !d.couldBe(a, logged[0].name, xid):
		case a.Dropped && d.named(logged[0].name) != nil:
			return reusedName(logged[0].name), nil
		case a.inRecords() && a.Name != logged[0].name:
			return ofValues(because("the column %s was renamed to %s", logged[0].name, a.Name)), nil
		case a.inRecords() && !isSameType(a.Type, logged[0].typeID):
			return ofValues(retyped(a.Name, false)), nil
		default:
			logged = logged[1:]
		}
	}
	return filled, nil
}

// couldBe reports whether a dropped column is the one that the transaction xid has logged under a name. The log has no numbers
// of columns, and the catalog has no names of dropped ones.
func (d *description) couldBe(dropped attribute, name string, xid uint32) bool {
	isInUse, droppedAfter := d.named(name) != nil, int32(dropped.Xid-xid)
	switch {
	case dropped.Name == name:
		return !isInUse || droppedAfter > 0
	case isInUse:
		return dropped.Name == "" && droppedAfter > 0
	}
	return droppedAfter >= 0
}
