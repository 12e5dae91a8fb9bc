package postgres

import "testing"

func TestUnwrittenChangesAreNotConfirmed(t *testing.T) {
	var c confirmation
	c.handOver(100)
	if c.skipTo(200); c.lsn() != 0 {
		t.Errorf("confirmed %d while the worker is writing the changes up to 100", c.lsn())
	}
	if c.written(); c.lsn() != 100 {
		t.Errorf("confirmed %d after the worker has written the changes up to 100", c.lsn())
	}
	if c.skipTo(300); c.lsn() != 300 {
		t.Errorf("confirmed %d, although there are no changes up to 300", c.lsn())
	}
}
