package storage

import (
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestUsedUpQuotaCountsAsAFullDisk(t *testing.T) {
	_, disk, d, l, _ := newFaultyLog(t)
	mustAppend(t, l, 0, batch(1, kv{"a", "1"}))
	isFull := func() bool {
		if err := d.RemoveDeleted(0); err != nil {
			t.Fatal(err)
		}
		total, free, err := d.Usage()
		return err == nil && kafka.DiskFull(total, free) && d.Full()
	}
	disk.Add(vfs.Rule{Op: "write", Err: syscall.EDQUOT, Partial: true})
	appendRefused(t, l, batch(1, kv{"a", "2"}))
	d.Touch()
	if d.Failed() != nil || !isFull() {
		t.Fatalf("the directory has failed with %v; full: %t", d.Failed(), isFull())
	}
	disk.Clear()
	if isFull() {
		t.Error("the directory is still full after its quota was raised")
	}
	mustAppend(t, l, 0, batch(1, kv{"a", "3"}))
	if records := readAll(t, l, 1000); len(records) != 2 {
		t.Errorf("the log has %v", records)
	}
}

func TestDirectoryWithoutAppendsStopsBeingFull(t *testing.T) {
	_, disk, d, l, _ := newFaultyLog(t)
	mustAppend(t, l, 0, batch(1, kv{"a", "1"}))
	disk.Add(vfs.Rule{Op: "write", Err: syscall.ENOSPC, Partial: true})
	appendRefused(t, l, batch(1, kv{"a", "2"}))
	if err := d.RemoveDeleted(0); err != nil || !d.Full() {
		t.Fatalf("while writes fail: %v; full: %t", err, d.Full())
	}
	disk.Clear()
	if err := d.RemoveDeleted(0); err != nil || d.Full() {
		t.Errorf("with space again: %v; full: %t", err, d.Full())
	}
}

func TestTouchLeavesAClosedDirectoryAlone(t *testing.T) {
	_, disk, d, _, _ := newFaultyLog(t)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d.Touch()
	if _, err := disk.Size("/data/" + probeFile); err == nil {
		t.Error("the closed directory has a new file")
	}
}

func TestFailedTouchTakesDirectoryOffline(t *testing.T) {
	_, disk, d, _, _ := newFaultyLog(t)
	disk.Add(vfs.Rule{Op: "sync", Name: probeFile, Err: syscall.EIO})
	if d.Touch(); d.Failed() == nil {
		t.Error("the directory is online after a failed sync")
	}
}

func TestStuckDirectoryDoesNotFailWhenItsJournalGrows(t *testing.T) {
	rt, _, d, _, _ := newFaultyLog(t)
	d.SetStuck(true)
	check(t, d.journal.Forget(orders, 0)) // its frame needs a first file
	rt.run()
	if size, _ := d.Journal(); d.Failed() != nil || size == 0 {
		t.Errorf("the journal has %d bytes, and the directory has failed with %v", size, d.Failed())
	}
}

func TestTouchDoesNotHearOfAnEarlierProcess(t *testing.T) {
	disk := vfs.NewMemory()
	d := openDirectory(t, newManualRuntime(1), disk)
	name := d.path + "/" + probeFile
	file, err := new(prober).write(disk, name, []byte{'x'})
	check(t, err)
	check(t, file.Release())
	if disk.FailWriteback(func(other string) bool { return other == name }, syscall.EIO) != 1 {
		t.Fatal("the file has no unsynced write")
	}
	d.Touch()
	check(t, d.Failed())
}
