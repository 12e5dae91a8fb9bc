package journal

import (
	"bytes"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

func TestLightLoadReusesTwoFiles(t *testing.T) {
	d := newDirectory(t, 2)
	for range 50 {
		d.rounds(1)
		d.world.Run(GrowInterval)
	}
	if size, _ := d.journal.Size(); size != 2*smallFile {
		t.Errorf("the journal has %d bytes in %v", size, d.files())
	}
	d.cutPower().start()
}

func TestJournalAtItsLimitTakesNoJobsButCanForget(t *testing.T) {
	const limit = 4 * smallFile
	d := newDirectory(t, 1)
	d.total = limit * diskShare
	d.rounds(4 * 3)
	frame := d.submit(d.append(10, d.logs...))
	if size, _ := d.journal.Size(); frame != nil || size != limit {
		t.Fatalf("a journal of %d bytes has not stopped at its limit", size)
	}
	check(t, d.journal.Forget(d.logs[0].tp, 0))
}

func TestFullDiskLeavesNoFile(t *testing.T) {
	d := newDirectory(t, 1)
	d.disk.Add(vfs.Rule{Op: "preallocate", Err: vfs.ErrNoSpace, Times: 1})
	jobs := d.append(10, d.logs...)
	if frame := d.submit(jobs); frame != nil || len(d.files()) > 0 || d.failure != nil {
		t.Fatalf("the journal has the files %v, and the error %v", d.files(), d.failure)
	}
	d.complete(d.submit(jobs))
}

func TestSizeFollowsTheLoad(t *testing.T) {
	d := newDirectory(t, 2)
	d.rounds(50)
	busy, _ := d.journal.Size()
	for range 2 * SpareLifetime / time.Minute {
		d.world.Run(time.Minute)
		check(t, d.journal.Shrink())
	}
	if idle, _ := d.journal.Size(); busy < fileGrowth*fileGrowth*smallFile || idle > 2*smallFile {
		t.Errorf("the journal went from %d to %d bytes", busy, idle)
	}
	d.cutPower().start()
}

func TestPurgeLeavesNoCopyOfTheRecords(t *testing.T) {
	d := newDirectory(t, 1)
	d.round(100, d.logs...)
	d.journal.Condemn()
	for _, want := range []bool{false, true} { // the pass has to sync the log first
		if done, err := d.journal.Purged(); done != want || err != nil {
			t.Fatalf("purged: %v, want %v (%v)", done, want, err)
		}
		d.world.Run(time.Second)
	}
	after := d.cutPower().start()
	for _, name := range after.files() {
		if data, err := vfs.ReadFile(after.memory, "/data/"+name, MaxSize); err != nil || bytes.Contains(data, d.logs[0].data) {
			t.Errorf("%s still has the records (%v)", name, err)
		}
	}
}

func TestCleanCloseSurvivesPowerCuts(t *testing.T) {
	d := newDirectory(t, 1)
	d.rounds(40)
	_, err := d.SyncLogs([]Log{d.logs[0]}, 1)
	check(t, err)
	d.memory.BeforeChange(func(vfs.Change) {
		for range 5 {
			d.next(d.memory.Crash(d.world.Rand())).start()
		}
	})
	check(t, d.journal.Close(true))
	if names := d.files(); len(names) > 0 {
		t.Errorf("files remain: %v", names)
	}
}
