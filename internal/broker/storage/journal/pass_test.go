package journal

import (
	"slices"
	"testing"
	"time"
)

func (d *plainDirectory) syncedLogs() (total int) {
	for _, n := range d.syncs {
		total += n
	}
	return total
}

func TestPassSyncsEachLogOnceInSmallSteps(t *testing.T) {
	d := newDirectory(t, 40)
	for len(d.journal.full) < 2 {
		d.rounds(1)
	}
	d.world.Run(PassTime)
	if d.syncedLogs() != len(d.logs) || slices.Max(d.syncs) > MinStep || len(d.journal.full) > 0 {
		t.Errorf("the steps synced %v logs, and left %d full files", d.syncs, len(d.journal.full))
	}
	d.rounds(1)
	d.cutPower().start()
}

func TestPassSkipsSyncedLogs(t *testing.T) {
	d := newDirectory(t, 3)
	d.rounds(4)
	d.logs[1].synced = d.logs[1].durable
	d.world.Run(PassTime)
	if d.syncedLogs() != 2 {
		t.Errorf("the steps synced %v logs", d.syncs)
	}
}

func TestFileIsKeptUntilItsLastLogIsSynced(t *testing.T) {
	d := newDirectory(t, 3)
	d.logs[1].busy = true
	d.rounds(4)
	d.world.Run(time.Second)
	d.rounds(1) // this frame says which ones are still needed
	d.cutPower().start()
	d.logs[1].busy = false
	d.world.Run(time.Second)
	if len(d.journal.full) > 0 || d.logs[1].NeedsFrames() {
		t.Error("the pass has not come back to the log")
	}
}

func TestRoundsSlowDownBeforeTheJournalIsFull(t *testing.T) {
	d := newDirectory(t, 1)
	d.total = 16 * smallFile * diskShare
	d.journal.pass.perLog = time.Second
	for !d.journal.SlowDown(10, 1) {
		d.rounds(1)
	}
	_, used := d.journal.Size()
	if limit, delayed := d.journal.Limit(); used < limit/2 || used > limit*3/4 || delayed == 0 {
		t.Errorf("at %d of %d bytes, rounds have waited for %v", used, limit, delayed)
	}
	d.world.Run(time.Second)
	if d.journal.SlowDown(10, 1) {
		t.Error("rounds still wait after the pass")
	}
}
