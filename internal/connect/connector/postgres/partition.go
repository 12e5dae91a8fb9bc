package postgres

// With publish_via_partition_root, the log names the partitioned table and its settings, but the rows come from the partitions,
// whose own settings decide what is logged. ALTER TABLE does not pass these settings on to them.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// narrowPartitions returns the quoted names of a table's partitions that lack REPLICA IDENTITY FULL, and the columns that all of
// them log of an old row. It ignores those without a replica identity, which have no updates or deletions.
func (c *catalog) narrowPartitions(ctx context.Context, table uint32) (names, identity []string, err error) {
	rows, err := query(ctx, c.conn, fmt.Sprintf(`WITH RECURSIVE below(id) AS (SELECT oid FROM pg_class WHERE oid = %d AND relkind = 'p'
		UNION SELECT inhrelid FROM pg_inherits JOIN below ON inhparent = id)
		SELECT nspname, relname, attname FROM below JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace
		JOIN pg_index ON indrelid = id AND (relreplident = 'd' AND indisprimary OR relreplident = 'i' AND indisreplident)
		JOIN pg_attribute ON attrelid = id AND attnum = ANY (indkey[0:indnkeyatts-1]) WHERE relkind = 'r' ORDER BY 1, 2`, table))
	partitionsWith := map[string]int{}
	for _, r := range rows {
		names = append(names, relation{schema: r[0], name: r[1]}.quoted())
		partitionsWith[r[2]]++
	}
	names = slices.Compact(names)
	maps.DeleteFunc(partitionsWith, func(_ string, count int) bool { return count < len(names) })
	return names, slices.Sorted(maps.Keys(partitionsWith)), err
}

// narrowIdentity limits a table's replica identity to what its partitions log. isFull says that the table's own is FULL.
func (s *source) narrowIdentity(ctx context.Context, t *table, isFull bool) error {
	names, identity, err := s.catalog.narrowPartitions(ctx, t.id)
	if len(names) == 0 {
		return err
	}
	t.narrow = names
	if isFull {
		t.identity = identity
		s.watch.host.Warn(fmt.Sprintf("updates of %s lack their old rows and unchanged large values, although it has "+
			"REPLICA IDENTITY FULL; set that on its partitions too: %s", t.relation, some(names)))
	} else {
		t.identity = slices.DeleteFunc(t.identity, func(name string) bool { return !slices.Contains(identity, name) })
	}
	return nil
}

// some lists the first of many names.
func some(names []string) string {
	const mostNamed = 10
	if len(names) > mostNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:mostNamed], ", "), len(names)-mostNamed)
	}
	return strings.Join(names, ", ")
}

// readSilentPartitions finds the partitions whose rows a query of a published table returns, but whose changes are not logged.
func (s *source) readSilentPartitions(ctx context.Context, c *catalogState) error {
	if !c.viaRoot {
		return nil
	}
	rows, err := query(ctx, s.catalog.conn, `SELECT inhparent, c.oid, nspname || '.' || relname, relkind FROM pg_inherits
		JOIN pg_class c ON c.oid = inhrelid JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relispartition AND (relkind = 'f' OR relkind = 'r' AND relpersistence = 'u') ORDER BY 3`)
	unlogged := map[*description][]string{}
	for _, r := range rows {
		top := c.topMember(c.tables[uint32(number(r[0]))])
		if top == nil || c.followed[top.String()] == nil {
			continue
		}
		d := c.followed[top.String()]
		d.silentIDs = append(d.silentIDs, uint32(number(r[1])))
		if r[3] == "r" {
			unlogged[d] = append(unlogged[d], r[2])
		} else {
			d.silent = fmt.Sprintf("the database sends no changes of the partition %s, which is a foreign table", r[2])
		}
	}
	for d, names := range unlogged {
		d.silent = "the database sends no changes of unlogged partitions; first run ALTER TABLE with SET LOGGED on " + some(names)
	}
	return err
}
