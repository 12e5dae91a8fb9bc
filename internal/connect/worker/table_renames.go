package worker

// A renamed table can keep its topic, as "line items" does when it becomes line_items. The ledger of tableTopics then has two names
// for one table. Only the database can tell that from a collision, so the task asks it when two names meet, and forgets one of them.

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/tabletopic"
)

// withoutOldNames forgets the names that written tables had before they were renamed, and returns the other tables.
func (c *collisions) withoutOldNames(ctx context.Context, written []tabletopic.Table) ([]tabletopic.Table, error) {
	all := tabletopic.Set{Host: c.Host, Config: c.Config}
	for _, t := range written {
		t.IsWritten = false // so that the set reports nothing
		all.Add(t)
	}
	suspects := slices.DeleteFunc(slices.Clone(written), func(t tabletopic.Table) bool { return len(all.Rivals(t)) == 0 })
	identities, err := c.identify(ctx, suspects)
	if identities == nil {
		return written, err
	}
	old := map[string]bool{}
	for _, t := range suspects {
		isSame := func(rival tabletopic.Table) bool {
			return debezium.IsRenamed(identities[t.Name], identities[rival.Name])
		}
		if !identities[t.Name].Exists && slices.ContainsFunc(all.Rivals(t), isSame) {
			old[t.Name] = true
			all.Remove(t)
			c.forget(t)
		}
	}
	return slices.DeleteFunc(written, func(t tabletopic.Table) bool { return old[t.Name] }), nil
}

// forgetOtherNames forgets the other names under which a table has been written to its topic.
func (c *collisions) forgetOtherNames(ctx context.Context, table tabletopic.Table) error {
	rivals := c.Rivals(table)
	if len(rivals) == 0 || table.IsWritten {
		return nil
	}
	identities, err := c.identify(ctx, append(rivals, table))
	if identities == nil {
		return err
	}
	for _, rival := range rivals {
		if debezium.IsRenamed(identities[rival.Name], identities[table.Name]) {
			c.forget(rival)
			if identities[rival.Name].ID == 0 && !table.IsKeyless { // without an ID, it may also be another table
				reason := "the table has taken over the topic of " + rival.Name
				c.task.reportMismatch(host.Mismatch{Table: table.Name, Reason: reason, Event: fmt.Sprint(c.task.lastMismatch(table.Name))})
			}
		}
	}
	return nil
}

// forget makes a name's next record that of a new table.
func (c *collisions) forget(t tabletopic.Table) {
	c.Remove(t)
	c.ledger.Delete(t.Name)
	maps.DeleteFunc(c.admitted, func(name debezium.TableName, _ bool) bool { return name.String() == t.Name })
	maps.DeleteFunc(c.task.tableTopics.seen, func(r tableRoute, _ *connect.Schema) bool { return r.table.String() == t.Name })
}

// identify returns nil if there are no tables, or if the source cannot identify them.
func (c *collisions) identify(ctx context.Context, tables []tabletopic.Table) (map[string]debezium.Identity, error) {
	if len(tables) == 0 {
		return nil, nil
	}
	var names []string
	for _, t := range tables {
		names = append(names, t.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	failure := func(err error) error { // the source itself fails if the cause is not temporary
		return &connect.RetryError{Err: fmt.Errorf("check whether the table %s was renamed: %w", names[0], err)}
	}
	reader, err := c.db.OpenChunks(ctx)
	if err != nil {
		return nil, failure(err)
	}
	defer reader.Close()
	identifier, canIdentify := reader.(debezium.Identifier)
	if !canIdentify {
		return nil, nil
	}
	identities, err := identifier.Identify(ctx, names, c.task.position)
	if err != nil {
		return nil, failure(err)
	}
	return identities, nil
}
