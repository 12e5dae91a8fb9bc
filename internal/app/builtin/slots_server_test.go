//go:build integration

package builtin_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// slotLab is a worker and a PostgreSQL server with the table t.
type slotLab struct {
	prober
	t      *testing.T
	db     *connecttest.Postgres
	source string
}

func (p prober) withPostgres(t *testing.T) slotLab {
	db := connecttest.StartPostgres(t)
	db.Run("CREATE TABLE t (id int PRIMARY KEY, card text);\nCREATE ROLE u SUPERUSER LOGIN;\nCREATE DATABASE other")
	return slotLab{p, t, db, onPort("PostgresConnector database.dbname=postgres"+captureOptions, db.Port)}
}

func (l slotLab) slots(column string) string {
	return fmt.Sprint(l.db.Query("SELECT " + column + " FROM pg_replication_slots WHERE NOT temporary ORDER BY slot_name"))
}

func (l slotLab) create(name, options string) {
	l.t.Helper()
	wantPart(l.t, l.put(name, l.source+" topic.prefix="+name+options), succeeds)
}

// start creates a connector, and waits until it has offsets and reads its slot.
func (l slotLab) start(name, options string) {
	l.t.Helper()
	l.create(name, options)
	connecttest.Eventually(l.t, func() bool {
		var stored struct{ Offsets []any }
		err := workertest.Call("GET", l.url+"/connectors/"+name+"/offsets", nil, &stored)
		return err == nil && len(stored.Offsets) > 0 && strings.HasPrefix(l.slots("active"), "[t")
	}, "the source did not start")
}

func (l slotLab) stop(name string) {
	l.t.Helper()
	wantPart(l.t, l.call("PUT", name+"/stop", nil), succeeds)
	connecttest.Eventually(l.t, func() bool { return !strings.Contains(l.slots("active"), "t") }, "the source did not stop")
}

func (l slotLab) drop(name string) string { return l.call("DELETE", name+"/with-slot", nil) }

// wantKept checks that neither a connector nor a slot is deleted.
func (l slotLab) wantKept(name, reason string) {
	l.t.Helper()
	before := l.slots("slot_name")
	wantPart(l.t, l.drop(name), reason)
	wantPart(l.t, l.slots("slot_name"), before)
	wantPart(l.t, l.call("DELETE", name, nil), succeeds)
}

func (l slotLab) createForeignSlots() {
	l.db.Run("SELECT pg_create_logical_replication_slot('foreign_plugin', 'test_decoding');\n" +
		"SELECT pg_create_logical_replication_slot('foreign_idle', 'pgoutput');\n" +
		"SELECT pg_create_physical_replication_slot('physical')")
}

func TestOnlyItsOwnSlotIsDroppedWithASource(t *testing.T) {
	l := startProber(t).withPostgres(t)
	l.start("first", "")
	l.create("twin", " database.dbname=other")
	l.wantKept("twin", `belongs to the database \"postgres\"`)

	l.stop("first")
	l.start("alias", " database.hostname=localhost")
	l.wantKept("alias", "the connector first uses the replication slot debezium too")
	wantPart(t, l.call("DELETE", "first/offsets", nil), succeeds) // the alias has moved the slot
	wantPart(t, l.call("PUT", "first/resume", nil), succeeds)
	l.start("first", "")

	l.db.Kill()
	wantPart(t, l.drop("first"), "so first was not deleted")
	l.db.Start()
	l.start("first", "")

	far := l.withPostgres(t)
	far.start("far", "")
	far.db.Kill()
	wantPart(t, l.drop("first"), "the connector far names a replication slot debezium too")
	far.db.Start()
	l.start("first", "")
	wantPart(t, l.drop("first"), succeeds)
	wantPart(t, l.slots("slot_name"), "[]")
	wantPart(t, far.slots("slot_name"), "[debezium]")
	wantPart(t, l.call("GET", "first", nil), "404")
}

func TestSlotOfAnotherProgramIsKept(t *testing.T) {
	l := startProber(t).withPostgres(t)
	l.createForeignSlots()
	const failing = " publication.autocreate.mode=disabled publication.name=missing"
	for slot, reason := range map[string]string{
		"foreign_plugin": "has the plugin test_decoding", "physical": "is a physical slot", "foreign_idle": "offsets do not show",
	} {
		l.create(slot, failing+" slot.name="+slot)
		l.wantKept(slot, reason)
	}

	l.start("edited", "")
	l.stop("edited")
	l.create("edited", " slot.name=foreign_idle")
	l.wantKept("edited", "offsets do not show")

	l.start("replaced", "")
	l.stop("replaced")
	l.db.Run("SELECT pg_drop_replication_slot('debezium');\nINSERT INTO t VALUES (1);\n" +
		"SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')")
	l.wantKept("replaced", "is ahead of the connector's offsets")
}

func TestProbeFindsSlotsThatCannotWork(t *testing.T) {
	l := startProber(t).withPostgres(t)
	l.want(t, l.source, "checked: ", "wal_level=logical")
	wantPart(t, l.slots("slot_name")+fmt.Sprint(l.db.Query("SELECT pubname FROM pg_publication")), "[] <nil>[] <nil>")
	l.createForeignSlots()
	l.want(t, l.source+" slot.name=foreign_plugin", "failed: ", "has the plugin test_decoding")
	l.want(t, l.source+" slot.name=physical", "failed: ", "is a physical slot")
	l.want(t, l.source+" slot.name=foreign_idle database.dbname=other", "failed: ", "belongs to the database")
	l.want(t, l.source+" slot.name=foreign_idle", "checked: ")

	l.start("first", "")
	l.want(t, l.source+" name=first database.hostname=localhost", "checked: ")
	l.want(t, l.source+" snapshot.mode=initial_only", "checked: ")
	startProber(t).want(t, l.source, "failed: ", "is in use") // for that cluster, the reader is another program
	l.stop("first")
	l.want(t, l.source+" database.hostname=localhost", "failed: ", "the connector first uses")
}

func TestProbeFindsTablesThatCannotBeRead(t *testing.T) {
	l := startProber(t).withPostgres(t)
	l.want(t, l.source+" table.include.list=t", "failed: ", "matches no table")
	l.want(t, l.source+" table.include.list=public.t,public.later", "checked: ")

	l.db.Run("CREATE ROLE reader REPLICATION LOGIN")
	reader := l.source + " database.user=reader"
	l.want(t, reader, "failed: ", "public.t", "grant the connector's user SELECT")
	l.want(t, reader+" snapshot.mode=no_data", "checked: ")
	l.db.Run("GRANT SELECT (id) ON t TO reader")
	l.want(t, reader, "failed: ", "permission denied")
	l.want(t, reader+" column.exclude.list=public.t.card", "checked: ")
	l.db.Run("GRANT SELECT ON t TO reader;\nCREATE PUBLICATION dbz_publication FOR TABLE t;\nCREATE TABLE unpublished (id int)")
	l.want(t, reader, "checked: ")
	l.db.Run("ALTER TABLE t ENABLE ROW LEVEL SECURITY")
	l.want(t, reader, "failed: ", "BYPASSRLS")
}
