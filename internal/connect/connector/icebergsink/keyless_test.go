package icebergsink

import (
	"slices"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// backfill commits the rows 100 and 101 as another engine does, in place of some files.
func (l *lake) backfill(withKeys bool, replaced []iceberg.File) []iceberg.File {
	table, mapper := l.load(), rows.NewMapper(rows.Options{Frozen: true})
	ok(mapper.Use(table.Schema))
	out := fileSet{ctx: l.Context(), charge: l.pool.Add, layout: layout{table: table, schema: table.Schema, fileSize: defaultFileSize}}
	for _, id := range []int64{100, 101} {
		r := &connect.Record{Value: structOf("", "id", id, "text", "backfilled")}
		if withKeys {
			r.Key = structOf("", "id", id)
		}
		ok(out.write(iceberg.Partition{}, must(mapper.Map(nil, r))))
	}
	ok(out.closeAll())
	l.commitAsOther(iceberg.Change{Operation: "overwrite", Added: out.closed, Removed: replaced})
	return out.closed
}

// send changes a row, or deletes it if the text is empty. A null partition must not pass for 0, so it uses another.
func (l *lake) send(id int64, text string) {
	key := structOf("", "id", id)
	r := l.produce(key, nil)
	r.KeySchema, *r.Partition = key.Schema, 2
	if text != "" {
		r.Value = structOf("", "id", id, "text", text)
	}
}

const fillKeys = "UPDATE `default`.`orders` SET _key = to_json(struct(`id`)) WHERE _key IS NULL"

func TestRowsWithoutKeysStopUpsertsUntilTheyHaveKeys(t *testing.T) {
	l := newUpserts(t)
	l.send(1, "old")
	k := l.start()
	ok(k.catchUp())
	inserted := l.backfill(false, nil)
	k = k.restart()
	ok(k.mergeAll())
	wantError(t, k.warning(), fillKeys)
	l.send(100, "new")
	l.send(101, "")
	wantError(t, k.catchUp(), fillKeys)

	l.backfill(true, inserted)
	k = k.restart()
	ok(k.catchUp())
	l.wantRows(l.scan("id", "text"), "1|old", "100|new")
	k.wantNoWarning()
}

func TestRowsWithoutKeysOnlyWarnIfAcceptedOrOlderThanTheCheck(t *testing.T) {
	for _, isOld := range []bool{false, true} {
		l := newUpserts(t)
		l.merges = true
		l.send(1, "old")
		ok(l.start().catchUp())
		l.backfill(false, nil)
		l.send(2, "new")
		if isOld {
			l.editLedger(`"needs_keys"`, `"unknown"`)
		} else {
			err := l.start().catchUp()
			wantError(t, err, "2 rows without a _key")
			l.set(printed(err, host.AcceptOption.Name))
		}
		for range tierWidth { // so that a merge mixes them with other rows
			k := l.start()
			l.send(int64(len(l.log)+1), "new")
			ok(k.catchUp())
			wantError(t, k.warning(), "2 rows without a _key")
		}
	}
}

func TestUpsertsTakeOverAFilledTable(t *testing.T) {
	l := newUpserts(t)
	columns := []rows.Column{{Name: "id", Type: rows.Type{Kind: rows.Long}}, {Name: "text", Type: rows.Type{Kind: rows.String}}}
	definition := iceberg.Definition{Schema: &rows.Schema{Columns: slices.Clip(columns)}}
	must(l.start().catalog.Create(t.Context(), must(tableName(l.config, topic)), definition))
	inserted := l.backfill(false, nil)
	l.set(printed(l.newTask().open(), host.AcceptOption.Name))
	k := l.start()
	if err := k.commit(); err != nil { // the worker stores the position at once
		t.Fatal(err)
	}
	l.send(100, "new")
	wantError(t, k.catchUp(), fillKeys)
	l.backfill(true, inserted)
	ok(k.restart().catchUp())
	l.wantRows(l.scan("id", "text"), "100|new", "101|backfilled")
}
