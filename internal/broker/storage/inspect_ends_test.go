package storage

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

func expectEnd(t *testing.T, event string, fs *vfs.Memory, epoch int32, end int64) {
	t.Helper()
	fs.BeforeChange(func(c vfs.Change) {
		if c.Op != "sync" {
			t.Errorf("%s: the inspection makes a change: %v", event, c)
		}
	})
	got, err := InspectEnds(fs, "/data")
	if want := []InspectedEnd{{TopicID: ordersA, Epoch: epoch, End: end}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%s: got %v, %v, want %v", event, got, err, want)
	}
}

func TestInspectedEndIncludesTheJournal(t *testing.T) {
	h := newHeldLog(t)
	appendOne(t, h.Log, 0, batch(1, kv{"key", "shares a journal entry with the next record"}))
	if err := h.active().flushTail(); err != nil {
		t.Fatal(err)
	}
	appendOne(t, h.Log, 7, batch(1, kv{"key", "in a new epoch"}))
	h.dir.flusher.markDirty(h.Log)
	h.dir.RunRound()
	expectEnd(t, "kill", h.memory.Clone(), 7, 5)
	for seed := range uint64(20) {
		expectEnd(t, "power cut", h.memory.Crash(rand.New(rand.NewPCG(seed, 1))), 7, 5)
	}

	downgraded, meta := h.memory.Clone(), h.dir.Meta()
	meta.Journal = false
	if err := vfs.WriteFile(downgraded, "/data/"+metaFile, meta.encode()); err != nil {
		t.Fatal(err)
	}
	expectEnd(t, "an older version has used the directory", downgraded, 0, 4)

	if _, err := h.Truncate(4); err != nil {
		t.Fatal(err)
	}
	expectEnd(t, "truncation", h.memory.Clone(), 0, 4)
}
