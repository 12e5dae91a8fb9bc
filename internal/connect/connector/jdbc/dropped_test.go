package jdbc_test

import (
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// TestCopyDoesNotBeginInTheMiddle drops a copy between two tasks. A new table would lack the earlier rows.
func TestCopyDoesNotBeginInTheMiddle(t *testing.T) {
	s := newSQLite(t)
	notes := &memoryNotes{notes: map[connect.Partition]string{}}
	start := func(options map[string]string, records ...*connect.Record) connect.Sink {
		notes.batch = records
		return openSinkOn(t, host.Host{Notes: notes}, s, options)
	}
	gone, first, second := event("t", "d", "id", 9), event("t", "c", "id", 1), event("t", "c", "id", 2)
	put(t, start(nil, gone), gone)
	put(t, start(nil, first), first)
	s.run(t, "DROP TABLE t")
	expectFailure(t, start(nil, second), "--reset", second)
	expectFailure(t, start(map[string]string{"table.name.format": "other"}, second), "--reset", second)

	put(t, start(map[string]string{"table.name.format": "partial", "auto.create": "true"}, second), second)
	s.expect(t, "SELECT id FROM partial", "2")

	clear(notes.notes) // as a reset does
	put(t, start(nil, first, second), first, second)
	s.expect(t, "SELECT id FROM t ORDER BY id", "1 2")
}
