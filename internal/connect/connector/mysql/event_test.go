package mysql

import (
	"testing"

	"github.com/go-mysql-org/go-mysql/replication"
)

// TestTransactionForgetsTables checks that the stream's table map does not grow without bound. The map is keyed by
// table ID, and the database often assigns a new ID to the same table.
func TestTransactionForgetsTables(t *testing.T) {
	s := &stream{source: &source{}, tables: map[uint64]*table{}}
	for id := range uint64(10) {
		if err := s.begin(4, nil); err != nil {
			t.Fatal(err)
		}
		s.tables[id] = nil
	}
	if len(s.tables) != 1 {
		t.Errorf("the stream keeps %d tables", len(s.tables))
	}
}

// TestEventWithoutPosition uses an event header from MariaDB 11.4, in which LogPos can be 0.
func TestEventWithoutPosition(t *testing.T) {
	s := &stream{now: place{begin: 400}}
	if got := s.startOf(&replication.EventHeader{EventSize: 50}); got != 400 {
		t.Errorf("got %d, want the start of the transaction", got)
	}
	if got := s.startOf(&replication.EventHeader{EventSize: 50, LogPos: 550}); got != 500 {
		t.Errorf("got %d, want 500", got)
	}
}
