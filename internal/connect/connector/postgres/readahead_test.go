package postgres

import (
	"strings"
	"testing"
)

func TestUnwrittenChangesAreNotConfirmed(t *testing.T) {
	var c confirmation
	c.handOver(100)
	if c.lsn() != 0 {
		t.Errorf("confirmed %d while the worker is writing the changes up to 100", c.lsn())
	}
	if c.written(); c.lsn() != 100 {
		t.Errorf("confirmed %d after the worker has written the changes up to 100", c.lsn())
	}
}

// TestPanicWhileReadingAheadIsAnError reads from a stream that has no connection.
func TestPanicWhileReadingAheadIsAnError(t *testing.T) {
	s := &stream{source: &source{}}
	s.readAhead(t.Context())
	if _, err := s.poll(t.Context()); err == nil || !strings.Contains(err.Error(), "panicked") {
		t.Errorf("got the error %v", err)
	}
}
