package vfs

import (
	"sync"
	"testing"
	"time"
)

// gated is a file system whose syncs of directories and removals wait until the gate opens.
type gated struct {
	FS
	entered, gate chan struct{}
}

func (g gated) wait() error {
	g.entered <- struct{}{}
	<-g.gate
	return nil
}

func (g gated) SyncDir(string) error   { return g.wait() }
func (g gated) RemoveAll(string) error { return g.wait() }

func TestWatchTellsHowLongACallHasBeenRunning(t *testing.T) {
	for name, c := range map[string]struct {
		call func(FS) error
		want time.Duration
	}{
		"quick": {func(fs FS) error { return fs.SyncDir("/a/b/logs") }, 24 * time.Second},
		"bulk":  {func(fs FS) error { return fs.RemoveAll("/a/b") }, 24 * time.Second / bulkPatience},
	} {
		disk := gated{NewMemory(), make(chan struct{}), make(chan struct{})}
		w := Watch(disk, []string{"/a", "/a/b"})
		var running sync.WaitGroup
		running.Go(func() { _ = c.call(w) })
		<-disk.entered
		var outer, inner time.Duration
		for range 25 {
			_, _ = w.List("/a/b") // calls that return do not hide the one that hangs
			outer, inner = w.Look(0, time.Second), w.Look(1, time.Second)
		}
		if outer != 0 || inner != c.want {
			t.Errorf("%s: the directories have waited for %v and %v; want 0 and %v", name, outer, inner, c.want)
		}
		close(disk.gate)
		running.Wait()
		if waited := w.Look(1, time.Second); waited != 0 {
			t.Errorf("%s: after the call has returned, the directory has waited for %v", name, waited)
		}
	}
}

func TestWatchedFilesKeepTheFastPaths(t *testing.T) {
	dir := t.TempDir()
	w := Watch(OS(false), []string{dir})
	file, err := w.Create(dir + "/log")
	if err != nil {
		t.Fatal(err)
	}
	files, data := []File{file}, []byte("record")
	allocations := testing.AllocsPerRun(3, func() {
		if _, err := file.WriteAt(data, 0); err != nil || w.SyncFiles(files) != nil || files[0] != file {
			t.Errorf("the write or the sync has failed, or the list has changed: %v", err)
		}
	})
	if allocations > 0 {
		t.Errorf("a write and a sync allocate %v times", allocations)
	}
	lent, _ := Lend(NewTail(file))
	if o, _ := osFSOf(w); o.files.lent.Load() != 1 || NewReserve(w, dir+"/reserve") == nil {
		t.Error("the view hides the operating system's file system")
	}
	if err := lent.Release(); err != nil {
		t.Error(err)
	}
}
