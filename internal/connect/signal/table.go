package signal

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// fromTable returns the signals among the records of the stream.
func (s *Source) fromTable(ctx context.Context, records []connect.SourceRecord) (signals []signal) {
	if s.table == "" {
		return nil
	}
	if !s.tableChecked {
		s.tableChecked = true
		tables, err := s.tables(ctx)
		if err != nil && ctx.Err() == nil {
			s.logger.Warn("cannot look for the table of signal.data.collection", "error", err)
		} else if err == nil && !slices.ContainsFunc(tables, s.isSignalTable) {
			s.logger.Warn("the table of signal.data.collection does not exist; create it, or correct the name", "table", s.table)
		}
	}
	for i := range records {
		if row := s.insertedRow(&records[i]); row != nil {
			signals = append(signals, fromRow(row))
		}
	}
	return signals
}

func (s *Source) isSignalTable(name string) bool { return strings.EqualFold(name, s.table) }

// insertedRow returns the row that a record adds to the signal table, or nil.
func (s *Source) insertedRow(r *connect.SourceRecord) *connect.Struct {
	change, _ := r.Value.(*connect.Struct)
	if change == nil || change.Schema.Field("op") < 0 || change.Get("op") != "c" {
		return nil
	}
	origin := change.Get("source").(*connect.Struct)
	container := "db"
	if origin.Schema.Field("schema") >= 0 {
		container = "schema"
	}
	inside, _ := origin.Get(container).(string)
	table, _ := origin.Get("table").(string)
	if len(inside)+1+len(table) != len(s.table) || !s.isSignalTable(inside+"."+table) {
		return nil
	}
	marksUpdate := func(h connect.Header) bool { return h.Name == "__debezium.oldkey" } // a new id makes it look like an insert
	if slices.ContainsFunc(r.Headers, marksUpdate) {
		return nil
	}
	row, _ := change.Get("after").(*connect.Struct)
	return row
}

// fromRow returns the signal in a row. As in Debezium, the names of the columns do not matter.
func fromRow(row *connect.Struct) signal {
	if len(row.Values) != 3 {
		return signal{invalid: fmt.Errorf("the signal table has %d columns; it needs an id, a type and data, in this order", len(row.Values))}
	}
	text := func(column int) string {
		if row.Values[column] == nil {
			return ""
		}
		return fmt.Sprint(row.Values[column])
	}
	return signal{ID: text(0), Type: strings.TrimSpace(text(1)), Data: []byte(text(2))}
}
