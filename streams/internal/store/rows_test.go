package store

import "testing"

func TestSnapshotKeepsARowThatChangesOften(t *testing.T) {
	var rows Rows
	key := []byte("k")
	set := func(values string) {
		for i := range values {
			rows.Set(key, []byte{values[i]})
		}
	}
	set("123")
	snapshot := rows.Snapshot()
	set("456")
	then, _ := snapshot.Get("k")
	now, _ := rows.Current().Get("k")
	if string(then.Value) != "3" || string(now.Value) != "6" {
		t.Errorf("got %s in the snapshot, and %s now", then.Value, now.Value)
	}
	rows.Delete("k")
	if value, ok := rows.Get(key); ok {
		t.Errorf("got %s after the deletion", value)
	}
}
