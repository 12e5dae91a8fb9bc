package jdbc

// A change event has a placeholder for a large value if the source could no longer read it. The row is then gone, and its deletion
// follows. So the sink keeps the value that the table has, or skips the record if the table lacks the row. But a source can also be
// told not to read such values, and then the skipped row stays missing. The sink reports a skipped record if no deletion follows.

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
)

const (
	// deletionPatience is how long the deletion of a skipped row may take to arrive.
	deletionPatience = time.Minute
	// mostAwaited bounds the memory of sink.awaited. The sink reports further records at once.
	mostAwaited = 100_000
)

// errNoRow means that a record lacks some values, and the table has no row that could supply them.
var errNoRow = errors.New("the table has no row with this key")

func unsentError(fields []string, obstacle, remedy string) error {
	return fmt.Errorf("field %s: the source did not send the unchanged value, and %s; %s; "+
		"to prevent this in later changes, set REPLICA IDENTITY FULL on the source table and its partitions",
		strings.Join(fields, ", field "), obstacle, remedy)
}

// awaitDeletion skips a record whose batch has failed with errNoRow.
func (s *sink) awaitDeletion(r *connect.Record, b *batch) {
	obstacle := fmt.Sprintf("the table %s has no row with this key", b.table)
	err := unsentError(b.unsent, obstacle, "if the source still has the row, "+repairRemedy)
	place := &connect.Record{Topic: cmp.Or(r.Origin, r.Topic), Partition: r.Partition, Offset: r.Offset}
	report := func() { s.host.SkipRecord(place, err) }
	key := b.rowID(b.rows[0])
	if earlier := s.awaited[key]; earlier != nil {
		earlier.Stop()
	} else if len(s.awaited) >= mostAwaited {
		report()
		return
	}
	s.awaited[key] = time.AfterFunc(deletionPatience, report)
}

// settleAwaited ends the wait for the rows that a transaction has deleted or written.
func (s *sink) settleAwaited(batches []*batch) {
	if len(s.awaited) == 0 {
		return
	}
	for _, b := range batches {
		for _, row := range b.rows {
			if key := b.rowID(row); s.awaited[key] != nil {
				s.awaited[key].Stop()
				delete(s.awaited, key)
			}
		}
	}
}

func (b *batch) rowID(row []any) string { return b.table.String() + " " + keyText(row[:b.keys]) }
