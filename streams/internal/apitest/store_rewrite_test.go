package streams_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/streamstest"
)

// After each step of each recording, a former owner spoils the rows of that step. The stores then take those rows and the
// rewritten ones, as in a restore. The later results must still be Java's.
func TestRewritesUndoForeignRowsInAllStores(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../testdata/*.jsonl.gz")
	if err != nil || len(files) == 0 {
		t.Fatal("no recordings", err)
	}
	for i, file := range files {
		read(t, file, func(name string, seed int) bool { return seed == 0 && !losesFinalResult(file, name) }, func(r recording) {
			for step := range r.Steps {
				r.Steps[step].Internal = nil
			}
			opts := options(file, r.Name)
			if i%2 == 1 {
				opts = append(opts, streams.WithDefaultBackend(diskstore.Pebble))
			}
			if _, err := replay(t, r, opts, spoilAndRewrite); err != nil {
				t.Errorf("%s: %v", r.Name, err)
			}
		})
	}
}

func spoilAndRewrite(d *streamstest.Driver, _ int) error {
	task := raw(d)
	for _, foreign := range task.Logged() {
		foreign.Value = nil
		if err := task.Rewrite(foreign.Topic, foreign.Key, []int64{foreign.Timestamp}); err != nil {
			return err
		}
		rewritten := task.Logged()
		if len(rewritten) == 0 {
			return fmt.Errorf("%s got no row for the key %q", foreign.Topic, foreign.Key)
		}
		for _, row := range append([]engine.Message{foreign}, rewritten...) {
			if err := task.Restore(row); err != nil {
				return err
			}
		}
	}
	return nil
}
