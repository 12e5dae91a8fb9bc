package postgres

// A publication can break the application. PostgreSQL refuses UPDATE and DELETE in a published table unless it can send the
// table's replica identity: the table must have one, and the publication must have all of its columns. Since version 18 that
// includes generated columns, and REPLICA IDENTITY FULL includes every column.
//
// The connector therefore puts no such table into a publication. It cannot stop the tables of a publication from changing, or
// new tables from joining one for all tables, so it looks for them with each look at the catalog. It cures the case that needs
// no change of a table (see generated.go), and warns of the others.

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

const blockedOption = "publication.blocked.writes"

// obstacle is why a publication cannot send a table's replica identity.
type obstacle int

const (
	noObstacle obstacle = iota
	noIdentity
	storedColumn  // a stored generated column, which the publication must be told to send
	virtualColumn // no publication can send it
	columnList    // together with REPLICA IDENTITY FULL
)

// readIdentities reads the replica identities of the tables that have rows of their own.
func (s *source) readIdentities(ctx context.Context, c *catalogState) error {
	generated := "NULL"
	if s.catalog.major() >= 18 {
		generated = `(SELECT max(attgenerated::text) FROM pg_attribute WHERE attrelid = c.oid AND NOT attisdropped
			AND (relreplident = 'f' OR attnum = ANY (indkey[0:indnkeyatts-1])))`
	}
	rows, err := query(ctx, s.catalog.conn, `SELECT c.oid, relreplident = 'f', indexrelid IS NOT NULL, `+generated+`
		FROM pg_class c LEFT JOIN pg_index ON indrelid = c.oid AND indisvalid AND indimmediate
			AND (relreplident = 'd' AND indisprimary OR relreplident = 'i' AND indisreplident)
		WHERE relkind = 'r' AND relpersistence = 'p'`)
	for _, r := range rows {
		t := c.tables[uint32(number(r[0]))]
		if t == nil {
			continue
		}
		t.hasFullIdentity = r[1] == "t"
		switch {
		case !t.hasFullIdentity && r[2] != "t":
			t.obstacle = noIdentity
		case r[3] == "v":
			t.obstacle = virtualColumn
		case r[3] == "s":
			t.obstacle = storedColumn
		}
	}
	return err
}

// problem says what keeps a table's writes from working in a publication, and what cures that.
func (o obstacle) problem(t *catalogTable, publication string) string {
	switch o {
	case noIdentity:
		return fmt.Sprintf("%s has no replica identity; give it a primary key that is not DEFERRABLE, "+
			"or run ALTER TABLE %s REPLICA IDENTITY FULL", t.relation, t.quoted())
	case storedColumn:
		return fmt.Sprintf("the replica identity of %s has a generated column; "+
			"run ALTER PUBLICATION %s SET (publish_generated_columns = stored)", t.relation, identifier(publication))
	case virtualColumn:
		return fmt.Sprintf("%s has REPLICA IDENTITY FULL and a virtual generated column; "+
			"with a primary key, run ALTER TABLE %s REPLICA IDENTITY DEFAULT", t.relation, t.quoted())
	}
	return fmt.Sprintf("%s has REPLICA IDENTITY FULL and a column list; remove one of them", t.relation)
}

// blocked returns what makes UPDATE and DELETE fail in a table with the publication as it is.
func (c *catalogState) blocked(t *catalogTable) obstacle {
	sender := c.sender(t)
	if sender == nil || !c.sendsWrites {
		return noObstacle
	}
	hasList := len(sender.publishedColumns) > 0
	switch {
	case hasList && t.hasFullIdentity:
		return columnList
	case t.obstacle == storedColumn && (c.sendsStored || hasList):
		return noObstacle
	}
	return t.obstacle
}

// wouldBlock returns the tables whose UPDATE and DELETE would fail if the publication got some tables with their partitions.
func (c *catalogState) wouldBlock(isAdded func(*catalogTable) bool) (blocked []*catalogTable) {
	for _, t := range c.tables {
		isCured := t.obstacle == storedColumn && (c.sendsStored || !c.hasPublication)
		if t.obstacle == noObstacle || isCured || c.hasPublication && !c.sendsWrites {
			continue
		}
		for above := t; above != nil; above = c.tables[above.parent] {
			if isAdded(above) {
				blocked = append(blocked, t)
				break
			}
		}
	}
	slices.SortFunc(blocked, func(a, b *catalogTable) int { return strings.Compare(a.String(), b.String()) })
	return blocked
}

func (s *source) mayBlockWrites() bool { return debezium.Mode(s.config, blockedOption) == "allow" }

// checkWritesGoOn returns an error if a new publication for some tables would make UPDATE and DELETE fail in one of them.
func (s *source) checkWritesGoOn(ctx context.Context, isAdded func(*catalogTable) bool) error {
	c, err := s.watch.read(ctx)
	if err != nil || s.mayBlockWrites() {
		return err
	}
	const mostNamed = 10
	var problems, bystanders []string
	for _, t := range c.wouldBlock(isAdded) {
		if s.config["publication.autocreate.mode"] == "all_tables" && !s.followsRowsOf(c, t) {
			bystanders = append(bystanders, t.String())
		} else {
			problems = append(problems, t.obstacle.problem(t, s.config["publication.name"]))
		}
	}
	andFilter := ""
	if s.config[autocreateOption] == "all_tables" {
		andFilter = " and set publication.autocreate.mode=filtered"
	}
	switch {
	case len(bystanders) > 0:
		return fmt.Errorf("a publication for all tables would make UPDATE and DELETE fail in those whose replica identity it cannot send, "+
			"such as %s; set publication.autocreate.mode=filtered, or create the publication yourself",
			strings.Join(bystanders[:min(len(bystanders), mostNamed)], ", "))
	case len(problems) > 0:
		return fmt.Errorf("a publication would make the application's UPDATE and DELETE fail: %s; "+
			"or exclude such tables%s; if they only ever get INSERT, set %s=allow",
			strings.Join(problems[:min(len(problems), mostNamed)], "; also, "), andFilter, blockedOption)
	}
	return nil
}

// followsRowsOf reports whether the connector follows a table, or one that it is a partition of.
func (s *source) followsRowsOf(c *catalogState, t *catalogTable) bool {
	for ; t != nil; t = c.tables[t.parent] {
		if s.follows(t.schema, t.name) {
			return true
		}
	}
	return false
}

// whyWaiting says why a followed table stays out of a filtered publication.
func (w *watch) whyWaiting(name string) string {
	t := w.waiting[name]
	return fmt.Sprintf("%s is not followed yet, because publishing it would make UPDATE and DELETE fail: %s; "+
		"if it only ever gets INSERT, set %s=allow", name, t.obstacle.problem(t, w.source.config["publication.name"]), blockedOption)
}

// warnOfBlocked warns of the tables whose writes the publication makes fail, and of the followed ones that stay out of it for
// that reason. While the task runs, a cause must last for two looks, since migrations often add a table's key a moment later.
func (w *watch) warnOfBlocked(c *catalogState, atStart bool) {
	s, publication := w.source, w.source.config["publication.name"]
	found := map[string]time.Time{}
	note := func(warning string) { found[warning] = cmp.Or(w.blockedSince[warning], time.Now()) }
	for name := range w.waiting {
		note(w.whyWaiting(name))
	}
	for _, t := range c.tables {
		if o := c.blocked(t); o != noObstacle && !(o == noIdentity && s.mayBlockWrites()) {
			note(fmt.Sprintf("the publication %s makes the application's UPDATE and DELETE fail: %s",
				publication, o.problem(t, publication)))
		}
	}
	for _, warning := range slices.Sorted(maps.Keys(found)) {
		if atStart || time.Since(found[warning]) >= lookInterval/2 {
			w.host.Warn(warning)
		}
	}
	w.blockedSince = found
}
