//go:build integration

package roundtrip

import (
	"maps"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
)

// testUniqueIndexes repairs a table whose key is a unique index, and refuses those whose index would let chunks skip rows.
func testUniqueIndexes(t *testing.T, s server) {
	r := startLayoutRun(t, s, "indexed", "UTF8", false)
	isPostgres := r.database() == tables.PostgreSQL
	const columns = " (tag varchar(9) NOT NULL, n int NOT NULL, v int"
	definitions := map[string]string{
		"t":        columns + ", id int NOT NULL, UNIQUE (id), UNIQUE (tag, n))",
		"nullable": " (tag varchar(9), n int NOT NULL, v int, UNIQUE (tag, n))",
		"wider":    columns + ", UNIQUE (tag, n, v))",
	}
	if isPostgres {
		definitions["postponed"] = columns + ", UNIQUE (tag, n) DEFERRABLE)"
		definitions["partial"] = columns + ")"
	} else {
		definitions["prefixed"] = columns + ", UNIQUE (tag(2), n))"
	}
	for name, definition := range definitions {
		r.execute("CREATE TABLE "+name+definition, "GRANT SELECT ON "+name+" TO reader")
		if isPostgres {
			r.execute("ALTER TABLE " + name + " REPLICA IDENTITY FULL")
		}
	}
	if isPostgres {
		r.execute("CREATE UNIQUE INDEX ON partial (tag, n) WHERE v > 0")
	}
	r.execute("CREATE TABLE "+r.copies()+".t"+columns+", id int, PRIMARY KEY (n, tag))",
		"INSERT INTO t VALUES ('b', 1, 0, 1), ('a', 2, 0, 2), ('b', 3, 0, 3), ('a', 4, 0, 4)")
	r.copyAll(slices.Sorted(maps.Keys(definitions)), nil, map[string]string{"message.key.columns": ".*:n,tag"})
	r.awaitSame("t", "t")
	r.unlogged("UPDATE t SET v = 1 WHERE n = 1", "DELETE FROM t WHERE n = 2", "INSERT INTO t VALUES ('a', 5, 0, 5)")
	r.expectEqual(r.verifyTable("t", "sink", true))
	r.awaitSame("t", "t")

	delete(definitions, "t")
	for name := range definitions {
		r.expectUnchecked(r.verifyTable(name, "", false), "no key that is known to be unique")
	}
}
