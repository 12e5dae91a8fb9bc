//go:build integration

package lake

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
)

// pipeline copies the table t of a database, through the source shop.
type pipeline struct {
	*lake
	*database
	copy icebergtest.Table
}

func TestEventsOfTheSource(t *testing.T) {
	postgres, judge := connecttest.StartPostgres(t), icebergtest.StartPyIceberg(t)
	const truncations = "skipped.operations=none "
	const uncompacted = "topic.creation.default.cleanup.policy=delete"
	const threePartitions = "topic.creation.default.partitions=3 topic.creation.default.replication.factor=1"
	for name, event := range map[string]struct {
		happen func(*pipeline)
		source string
	}{
		"truncated":   {truncate, truncations},
		"partitioned": {truncateWithPartitions, truncations + threePartitions},
		"swapped":     {swapAndTruncate, threePartitions},
		"expired":     {truncateUnseenAfterRetention, uncompacted},
		"registered":  {eraseAndRegisterAgain, uncompacted},
		"rekeyed":     {acceptWiderKey, ""},
		"rebuilt":     {rebuildForWiderKey, ""},
		"unsent":      {changeKeyOfLargeRow, threePartitions},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			postgres.Run("CREATE DATABASE " + name)
			p := &pipeline{lake: startLake(t, judge), database: openDatabase(t, tables.PostgreSQL, postgres.Port, name)}
			p.copy = icebergtest.InDirectory(p.dir, "default.shop_public_t")
			p.sql("CREATE TABLE t (id int PRIMARY KEY, v text NOT NULL); INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')")
			p.set("shop", postgresOptions(postgres, name)+"topic.prefix=shop table.include.list=public.t "+event.source)
			p.set("lake", upserts+"topics=shop.public.t value.converter=Avro iceberg.catalog.warehouse="+p.dir)
			p.awaitEqual()
			event.happen(p)
			p.awaitEqual()
			p.sql("UPDATE t SET v = v || '!'")
			p.awaitEqual()
		})
	}
}

func (p *pipeline) sql(statements string) {
	p.Helper()
	p.execute(p.T, statements)
}

func (p *pipeline) awaitEqual() {
	p.Helper()
	var want string
	p.Check(p.QueryRow("SELECT coalesce(string_agg(id || ':' || v, ' ' ORDER BY id, v), '') FROM t").Scan(&want))
	p.awaitRows(p.copy, want)
}

// remedy waits for a failure of the sink, and sets an option as it is printed.
func (p *pipeline) remedy(reason, option string) {
	p.Helper()
	p.set("lake", p.Find(p.shows("lake", reason), option+`=[\w,]*\w`))
}

// repair waits for a warning of the source, and runs its command.
func (p *pipeline) repair(reason string) (output string) {
	p.Helper()
	return p.Run("%s --yes", p.Find(p.shows("shop", reason), `gregor connector verify .*?--repair(?: --sink \w+)?`))
}

func truncate(p *pipeline) {
	p.sql("INSERT INTO t VALUES (4, 'd'); TRUNCATE t; INSERT INTO t VALUES (2, 'new')")
	p.remedy("truncation is turned off", "truncate.enabled")
	p.awaitEqual()
	p.sql("TRUNCATE t")
	p.awaitEqual()
	p.sql("INSERT INTO t VALUES (1, 'again'), (2, 'again')")
	p.expectCalm()
}

func truncateWithPartitions(p *pipeline) {
	p.set("lake", "truncate.enabled=true")
	p.sql("TRUNCATE t; INSERT INTO t VALUES (2, 'new')")
	p.remedy("the topic has 3 partitions", "errors.tolerance")
	p.awaitRows(p.copy, "1:a 2:new 3:c")
	p.sql("INSERT INTO t VALUES (1, 'again'), (3, 'again')")
}

func swapAndTruncate(p *pipeline) {
	p.sql("CREATE TABLE u (LIKE t INCLUDING ALL); INSERT INTO u VALUES (2, 'other'), (4, 'd'); DROP TABLE t; ALTER TABLE u RENAME TO t")
	p.awaitEqual()
	p.sql("TRUNCATE t; INSERT INTO t VALUES (5, 'e')")
	p.awaitEqual()
	p.expectCalm()
}

// truncateUnseenAfterRetention leaves rows in the copy of which the topic knows nothing.
func truncateUnseenAfterRetention(p *pipeline) {
	p.Run("gregor topic trim shop.public.t --before latest --yes")
	p.sql("TRUNCATE t; INSERT INTO t VALUES (5, 'e')")
	advice := p.repair("first records have been deleted")
	p.shows("shop", "truncated")
	p.set("lake", strings.Replace(p.Find(advice, `iceberg.topic\S+\w`), "NAMESPACE.NAME", "default.again", 1))
	p.copy = icebergtest.InDirectory(p.dir, "default.again")
	restart := p.Find(p.shows("lake", "gregor connector restart"), `gregor connector restart \w+`) // the topic has lost its start
	p.Run("%s && %s", p.Find(advice, `gregor connector snapshot [^"]+`), restart)
	p.Run("%s", p.Find(advice, `gregor connector verify [^"]+--dismiss`))
	if status := p.status("shop"); strings.Contains(status, "truncated") {
		p.Fatalf("the warning stays: %s", status)
	}
}

func eraseAndRegisterAgain(p *pipeline) {
	p.Run(`gregor topic erase shop.public.t --key '{"id":3}' --key-schema shop.public.t-key --yes`)
	p.awaitRows(p.copy, "1:a 2:b")
	p.Run("gregor connector stop shop")
	schemaID := func() string {
		_, text := p.node.Get("/registry/subjects/shop.public.t-key/versions/latest")
		return p.Find(text, `"id": ?\d+`)
	}
	before := schemaID()
	for _, part := range []string{"key", "value"} {
		p.Run("gregor schema delete shop.public.t-%s --permanent --yes", part)
	}
	p.Run("gregor connector resume shop && gregor connector restart lake")
	p.sql("DELETE FROM t WHERE id <> 2; UPDATE t SET v = 'new'")
	p.awaitEqual()
	if schemaID() == before {
		p.Fatalf("the keys still have the %s", before)
	}
	p.expectCalm()
}

func (p *pipeline) widenKey() {
	p.sql("ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id, v); INSERT INTO t VALUES (1, 'z'); DELETE FROM t WHERE id = 2")
	allow := p.Find(p.shows("shop", "gregor schema level"), `gregor schema level none --subject \S+-key`)
	p.Run("%s && gregor connector restart shop", allow)
}

func rebuildForWiderKey(p *pipeline) {
	p.widenKey()
	status := p.shows("shop", "drop their tables, and resume them")
	p.Run("gregor connector stop lake")
	p.shows("lake", `"tasks":[]`)
	p.Run("%s --yes", p.Find(status, `gregor topic delete [\w.]+`))
	p.Check(os.RemoveAll(p.copy.Directory))
	p.Run("gregor connector resume lake && %s", p.Find(status, `gregor connector restart \w+`))
}

// acceptWiderKey lets both connectors go on with the new key, and then starts again.
func acceptWiderKey(p *pipeline) {
	p.widenKey()
	p.Run("%s && gregor connector restart shop", p.Find(p.shows("shop", "--dismiss"), `gregor connector verify [^"]+--dismiss`))
	p.remedy("its keys have changed", "iceberg.accept")
	p.awaitRows(p.copy, "1:a 1:z 2:b 3:c")

	p.Run("gregor connector stop lake")
	p.shows("lake", `"tasks":[]`)
	p.Run("gregor topic delete shop.public.t --yes")
	p.Check(os.RemoveAll(p.copy.Directory))
	p.Run("gregor connector resume lake && gregor connector verify shop --repair --yes")
}

func changeKeyOfLargeRow(p *pipeline) {
	p.sql(fmt.Sprintf("ALTER TABLE t ALTER v SET STORAGE EXTERNAL; UPDATE t SET v = '%s' WHERE id = 1", strings.Repeat("large", 2000)))
	p.awaitEqual()
	p.sql("UPDATE t SET id = 4 WHERE id = 1") // the source reads the value from the table
	p.awaitEqual()
	p.sql("UPDATE t SET id = 5 WHERE id = 4; UPDATE t SET id = 6 WHERE id = 5") // it finds no row 5
}
