package journal

import (
	"errors"
	"slices"
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

func TestOneWriteAndOneSyncCoverManyLogs(t *testing.T) {
	d := newDirectory(t, 20)
	d.rounds(1)
	jobs := d.append(10, d.logs...)
	var calls []string
	d.memory.BeforeChange(func(c vfs.Change) { calls = append(calls, c.Op) })
	d.complete(d.submit(jobs))
	if !slices.Equal(calls, []string{"write", "sync"}) {
		t.Errorf("the round made the calls %v", calls)
	}
	d.cutPower().start().wantEnds(slices.Repeat([]int{20}, 20)...)
}

func TestLargeRoundTakesSeveralFrames(t *testing.T) {
	d := newDirectory(t, 3)
	d.round(frameRecords/2, d.logs...)
	if last, _ := d.journal.LastFrame(); last != 2 {
		t.Errorf("the round took %d frames", last)
	}
	d.cutPower().start()
}

func TestJobOfAnEarlierGenerationIsSkipped(t *testing.T) {
	d := newDirectory(t, 3)
	jobs := d.append(10, d.logs...)
	d.logs[1].generation++
	d.complete(d.submit(jobs))
	d.cutPower().start().wantEnds(10, 0, 10)
}

func TestAwaitWritesTheEarlierFrames(t *testing.T) {
	d := newDirectory(t, 2)
	d.submit(d.append(10, d.logs[0]))
	d.complete(d.submit(d.append(20, d.logs[1])))
	d.cutPower().start().wantEnds(10, 20)
}

func TestFailedWriteTakesTheLaterFramesAlong(t *testing.T) {
	d := newDirectory(t, 3)
	d.rounds(1)
	breaks := d.journal.Breaks()
	first := d.submit(d.append(10, d.logs[0]))
	second := d.submit(d.append(10, d.logs[1]))
	d.disk.Add(vfs.Rule{Op: "write", Err: vfs.ErrNoSpace, Times: 1})
	for _, frame := range []*OutgoingFrame{first, second} {
		if err := d.journal.Await(frame); !vfs.IsNoSpace(err) {
			t.Errorf("frame %d has the error %v", frame.number, err)
		}
	}
	if frame, err := d.journal.Submit(d.append(10, d.logs[1]), breaks, new(Draft)); frame != nil || err != nil {
		t.Errorf("a job that continues a lost frame was not turned away: %v", err)
	}
	d.round(10, d.logs[2])
	d.cutPower().start().wantEnds(10, 10, 20)
}

func TestNoSyncCountsAfterAFailedOne(t *testing.T) {
	d := newDirectory(t, 1)
	check(t, d.journal.Await(d.submit(d.append(10, d.logs...))))
	d.disk.Add(vfs.Rule{Op: "sync", Err: syscall.EIO, Times: 1})
	for range 2 {
		if err := d.journal.SyncFrames(); err == nil || !errors.Is(d.failure, syscall.EIO) {
			t.Fatalf("the sync returned %v, and the directory has failed with %v", err, d.failure)
		}
	}
}

func TestSubmitAllocatesNothingForAJob(t *testing.T) {
	d := newDirectory(t, 50)
	d.journal.FirstSize = 1 << 20
	jobs := d.append(10, d.logs...)
	draft := Draft{CompressFrom: 1}
	allocations := func(jobs []Job) float64 {
		return testing.AllocsPerRun(20, func() {
			frame, err := d.journal.Submit(jobs, 0, &draft)
			check(t, err)
			d.complete(frame)
		})
	}
	if one, many := allocations(jobs[:1]), allocations(jobs); many > one {
		t.Errorf("a round allocates %v times for one log, and %v times for many", one, many)
	}
}

func TestWorkersBuildALargeFrame(t *testing.T) {
	for _, compressFrom := range []int{0, 1} {
		d := newDirectory(t, 30)
		for i, l := range d.logs {
			l.text = i%3 == 1
		}
		draft := Draft{CompressFrom: compressFrom, Workers: loop.NewPool(loop.Real(), "test", 4)}
		frame, err := d.journal.Submit(d.append(30_000, d.logs...), 0, &draft)
		check(t, err)
		d.complete(frame)
		if (draft.Saved > 0) != (compressFrom > 0) {
			t.Errorf("compression from %d bytes has saved %d", compressFrom, draft.Saved)
		}
		d.cutPower().start().wantEnds(slices.Repeat([]int{30_000}, len(d.logs))...)
	}
}
