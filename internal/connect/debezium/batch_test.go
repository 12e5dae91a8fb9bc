package debezium

import "testing"

// TestEmptySnapshotStoresPosition checks that a snapshot without rows is not repeated after a restart.
func TestEmptySnapshotStoresPosition(t *testing.T) {
	var c Copy
	end := c.End(map[string]any{"server": "p"}, map[string]any{"lsn": int64(1)})
	if len(end) != 1 || end[0].Topic != "" || end[0].Source == nil || end[0].Position == nil {
		t.Errorf("got %v, want a record that only has a position", end)
	}
	if again := c.End(nil, nil); again != nil {
		t.Errorf("the second call returns %v", again)
	}
}
