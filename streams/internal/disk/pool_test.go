package disk

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// openIn opens the database of another application.
func openIn(t *testing.T, shared Shared) (d *database, hold func(int64)) {
	open, hold := shared.NewOpener(new(Trouble))
	opened, err := open(t.TempDir(), 1)
	check(err)
	opened.ShareWriteBuffer()
	t.Cleanup(func() { check(opened.Close()) })
	return opened.(*database), hold
}

func TestApplicationThatCannotCommitDoesNotHurryOthers(t *testing.T) {
	t.Parallel()
	const size = 16 << 20
	shared := NewShared(size)
	stuck, hold := openIn(t, shared)
	bystander, _ := openIn(t, shared)
	hold(size)
	for row := range 100 {
		bystander.KeyValue("s").Put(fmt.Append(nil, row), make([]byte, 1000))
	}
	if !stuck.WantsCommit() || bystander.WantsCommit() || bystander.Uncommitted() {
		t.Errorf("a commit is wanted by the stuck one: %v, and by the other: %v", stuck.WantsCommit(), bystander.WantsCommit())
	}
	if hold(-size); stuck.WantsCommit() {
		t.Error("a commit is wanted after the release")
	}
}

func TestBusyStoreUsesFreeMemoryAndGivesItBack(t *testing.T) {
	t.Parallel()
	const size, rows = 64 << 20, 16_000
	shared := NewShared(size)
	quiet, _ := openIn(t, shared)
	busy, _ := openIn(t, shared)
	random := rand.NewChaCha8([32]byte{})
	for row := range rows {
		value := make([]byte, 1000)
		_, _ = random.Read(value)
		if busy.KeyValue("s").Put(fmt.Append(nil, row), value); row%100 == 99 {
			check(busy.Commit(nil))
			check(quiet.Commit(nil))
		}
	}
	check(busy.db.Flush())
	if n := busy.KeyValue("s").Len(); n != rows || busy.cache.Size() < rows*1000/2 {
		t.Errorf("the cache has %d bytes after a scan of %d rows", busy.cache.Size(), n)
	}
	if quiet.memTableBytes != minSharedMemTableBytes || busy.memTableBytes < size/32 {
		t.Errorf("the memtables have %d and %d bytes", quiet.memTableBytes, busy.memTableBytes)
	}
	if shared.Resize(size / 16); busy.cache.Size() > size/16 {
		t.Errorf("the smaller cache has %d bytes", busy.cache.Size())
	}
}

func TestCommitWithoutChangesWritesNothing(t *testing.T) {
	t.Parallel()
	d, _ := openIn(t, NewShared(16<<20))
	number := d.Number("s", "time", 0)
	offsets := map[string]int64{"log": 0}
	for name, change := range map[string]func(){
		"row":    func() { d.KeyValue("s").Put([]byte("k"), nil) },
		"offset": func() { offsets["log"]++ },
		"number": func() { *number++ },
		"range":  func() { d.table("s").deleteBefore([]byte("a")) },
	} {
		check(d.Commit(offsets))
		before := d.written
		if check(d.Commit(offsets)); d.written != before {
			t.Error("a commit without changes has written")
		}
		change()
		if check(d.Commit(offsets)); d.written == before {
			t.Errorf("the commit of a changed %s has written nothing", name)
		}
	}
}
