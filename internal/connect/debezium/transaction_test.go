package debezium_test

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

func TestTransactionCountsLeaveOutWhatWasRolledBack(t *testing.T) {
	changes := debezium.NewChanges(connect.Config{"topic.prefix": "p", "provide.transaction.metadata": "true"}, "mysql")
	table, err := changes.NewTable("d", "t", []connect.Field{debezium.Field("id", connect.TypeInt32)}, []string{"id"})
	if err != nil {
		t.Fatal(err)
	}
	x, now := changes.Transactions(nil), time.Now()
	insert := func() []connect.SourceRecord {
		row := connect.NewStruct(table.Row).Set("id", int32(1))
		return x.Add("a", now, table, changes.Records(table, "c", nil, row, nil, changes.Origin(now, "false", "d")))
	}
	x.Undo(insert())
	if end := x.End("a", now); end != nil {
		t.Errorf("got an END record without a BEGIN record: %v", end)
	}
	if records := insert(); len(records) != 2 || records[0].Topic != "p.transaction" {
		t.Errorf("got %v, want a BEGIN record and the change", records)
	}
	x.Undo(insert())
	insert()
	if count := x.End("a", now)[0].Value.(*connect.Struct).Get("event_count"); count != int64(2) {
		t.Errorf("got %v events, want 2", count)
	}
}
