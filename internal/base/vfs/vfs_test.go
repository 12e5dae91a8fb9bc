package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"syscall"
	"testing"
)

// forEachFS runs a test for each implementation.
func forEachFS(t *testing.T, test func(t *testing.T, fs FS, dir string)) {
	t.Run("os", func(t *testing.T) { test(t, OS(false), t.TempDir()) })
	t.Run("memory", func(t *testing.T) { test(t, NewMemory(), "/") })
	t.Run("faulty", func(t *testing.T) { test(t, NewFaulty(NewMemory()), "/") })
}

func readString(t *testing.T, fs FS, name string) string {
	t.Helper()
	data, err := ReadFile(fs, name, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestFiles(t *testing.T) {
	forEachFS(t, func(t *testing.T, fs FS, dir string) {
		name := path.Join(dir, "f")
		f, err := fs.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := fs.Create(name); !errors.Is(err, ErrExist) {
			t.Fatalf("created twice: %v", err)
		}
		var want []byte
		var buffers [][]byte
		for i := range 3000 { // more buffers than one system call accepts
			b := bytes.Repeat([]byte{byte(i)}, i%5)
			buffers = append(buffers, b)
			want = append(want, b...)
		}
		if n, err := f.WritevAt(buffers, 0); err != nil || n != int64(len(want)) {
			t.Fatal(n, err)
		}
		if err := f.Preallocate(int64(len(want)), 1<<20); err != nil {
			t.Log("preallocate:", err)
		}
		f.StartWriteback(0, int64(len(want)))
		if err := fs.SyncFiles([]File{f, f, f, f}); err != nil {
			t.Fatal(err)
		}
		if got := readString(t, fs, name); got != string(want) {
			t.Fatalf("%d bytes, want %d", len(got), len(want))
		}
		if err := f.Truncate(3); err != nil || readString(t, fs, name) != string(want[:3]) {
			t.Fatal(err)
		}
		if n, err := f.WriteAt([]byte("x"), 5); err != nil || n != 1 || readString(t, fs, name) != string(want[:3])+"\x00\x00x" {
			t.Fatal(err)
		}
		if !f.Retain() || f.Release() != nil || f.Release() != nil || f.Retain() {
			t.Fatal("wrong reference count")
		}
	})
}

func TestDirectories(t *testing.T) {
	forEachFS(t, func(t *testing.T, fs FS, dir string) {
		in := func(name string) string { return path.Join(dir, name) }
		if err := fs.MkdirAll(in("a/b")); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"a/2", "a/1", "a/b/3"} {
			if err := WriteFile(fs, in(name), []byte(name)); err != nil {
				t.Fatal(err)
			}
		}
		if err := fs.Rename(in("a/1"), in("a/2")); err != nil || readString(t, fs, in("a/2")) != "a/1" {
			t.Fatal(err)
		}
		if names, err := fs.List(in("a")); err != nil || fmt.Sprint(names) != "[2 b/]" {
			t.Fatal(names, err)
		}
		if err := fs.Remove(in("a/b")); err == nil {
			t.Fatal("removed a directory that is not empty")
		}
		if err := fs.RemoveAll(in("a")); err != nil || fs.RemoveAll(in("a")) != nil {
			t.Fatal(err)
		}
		for _, err := range []error{fs.Remove(in("a")), fs.Rename(in("a"), in("b")), errorOf(fs.Open(in("a"))), errorOf(fs.Size(in("a"))), errorOf(fs.List(in("a")))} {
			if !errors.Is(err, ErrNotExist) {
				t.Fatalf("missing file: %v", err)
			}
		}
		lock, err := fs.Lock(in("lock"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := fs.Lock(in("lock")); !errors.Is(err, ErrLocked) {
			t.Fatalf("locked twice: %v", err)
		}
		lock.Close()
		if lock, err = fs.Lock(in("lock")); err != nil {
			t.Fatal(err)
		}
		lock.Close()
		if total, free, err := fs.Usage(dir); err != nil || free > total || total == 0 {
			t.Fatal(total, free, err)
		}
	})
}

func errorOf[T any](_ T, err error) error { return err }

func TestCrashKeepsSyncedData(t *testing.T) {
	lost, kept, torn := 0, 0, 0
	for seed := range uint64(200) {
		m := NewMemory()
		f, _ := m.Create("/f")
		f.WriteAt([]byte("durable"), 0)
		f.Sync()
		m.SyncDir("/")
		f.WriteAt([]byte("123456"), 7)
		g, _ := m.Create("/g")
		g.Sync()
		crash := m.Crash(rand.New(rand.NewPCG(seed, 0)))
		got := readString(t, crash, "/f")
		switch {
		case got == "durable":
			lost++
		case got == "durable123456":
			kept++
		case len(got) < 13 && got == "durable123456"[:len(got)]:
			torn++
		default:
			t.Fatalf("%q", got)
		}
		if readString(t, m, "/f") != "durable123456" {
			t.Fatal("Crash changed the original")
		}
	}
	if lost == 0 || kept == 0 || torn == 0 {
		t.Fatalf("lost %d kept %d torn %d", lost, kept, torn)
	}
}

func TestCrashLosesNamesUntilDirectoryIsSynced(t *testing.T) {
	lost := 0
	for seed := range uint64(50) {
		m := NewMemory()
		m.MkdirAll("/d")
		m.SyncDir("/")
		if err := ReplaceFile(m, "/d/f", []byte("x"), true); err != nil {
			t.Fatal(err)
		}
		if _, err := m.Crash(rand.New(rand.NewPCG(seed, 0))).Size("/d/f"); err != nil {
			lost++
		}
		m.SyncDir("/d")
		if readString(t, m.Crash(rand.New(rand.NewPCG(seed, 0))), "/d/f") != "x" {
			t.Fatal("the file was lost even though its directory was synced")
		}
	}
	if lost == 0 {
		t.Fatal("the file survived every crash even though its directory was not synced")
	}
}

func TestFaultyMatchesRules(t *testing.T) {
	fs := NewFaulty(NewMemory())
	f, err := fs.Create("/a.log")
	if err != nil {
		t.Fatal(err)
	}
	fs.Add(Rule{Op: "write", Name: "*.log", Skip: 1, Times: 1, Err: ErrNoSpace, Partial: true})
	fs.Add(Rule{Op: "sync", Name: "/b*", Err: syscall.EIO})
	for i, want := range []struct {
		n   int
		err error
	}{{4, nil}, {2, ErrNoSpace}, {4, nil}} {
		if n, err := f.WriteAt([]byte("1234"), 0); n != want.n || !errors.Is(err, want.err) {
			t.Errorf("write %d: %d %v", i, n, err)
		}
	}
	if err := fs.SyncFiles([]File{f}); err != nil {
		t.Error(err)
	}
	g, _ := fs.Create("/b")
	if err := fs.SyncFiles([]File{f, g}); !errors.Is(err, syscall.EIO) {
		t.Error(err)
	}
	fs.Clear()
	if err := fs.SyncFiles([]File{f, g}); err != nil {
		t.Error(err)
	}
}

func TestSyncManyFilesWithSyncfs(t *testing.T) {
	fs, dir := OS(true), t.TempDir()
	var files []File
	for i := range 40 {
		f, err := fs.Create(path.Join(dir, fmt.Sprint(i)))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Release()
		files = append(files, f)
	}
	if err := fs.SyncFiles(files); err != nil {
		t.Fatal(err)
	}
}

func TestMkdirAllSyncSurvivesCrash(t *testing.T) {
	for seed := range uint64(20) {
		m := NewMemory()
		if err := MkdirAllSync(m, "/a/b/c"); err != nil {
			t.Fatal(err)
		}
		left := m.Crash(rand.New(rand.NewPCG(seed, 1)))
		if _, err := left.List("/a/b/c"); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	if err := MkdirAllSync(NewMemory(), "relative"); err != nil {
		t.Fatal(err)
	}
}

func TestWriteFilesIsAtomicPerFile(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 2))
		m := NewMemory()
		disk := NewFaulty(m)
		var old, fresh []FileContent
		for i := range 6 {
			dir := fmt.Sprintf("/d%d", i/2)
			if err := MkdirAllSync(m, dir); err != nil {
				t.Fatal(err)
			}
			name := path.Join(dir, fmt.Sprint(i))
			old, fresh = append(old, FileContent{name, []byte("old")}), append(fresh, FileContent{name, []byte("fresh")})
		}
		if err := WriteFiles(disk, old); err != nil {
			t.Fatal(err)
		}
		failing := seed%2 == 1
		if failing {
			disk.Add(Rule{Skip: random.IntN(35), Times: 1, Err: syscall.EIO})
		}
		err := WriteFiles(disk, fresh)
		left := m.Crash(random)
		for i, whole := range fresh {
			got := readString(t, left, whole.Name)
			if got != "fresh" && (err == nil || got != string(old[i].Data)) {
				t.Fatalf("seed %d: %s is %q after WriteFiles returned %v and a power cut", seed, whole.Name, got, err)
			}
		}
	}
}

// TestConnectionsCloseIdleFiles opens as many files as the limit allows. Opening connections must then make the file
// system close idle files.
func TestConnectionsCloseIdleFiles(t *testing.T) {
	fs := &osFS{files: &openFiles{total: 100}}
	dir, open := t.TempDir(), make(chan File, 100)
	closed := make(chan struct{})
	OnManyFiles(fs, func(enough func() bool) {
		for !enough() {
			if err := (<-open).Release(); err != nil {
				t.Error(err)
			}
		}
		close(closed)
	})
	for i := range 75 {
		f, err := fs.Create(path.Join(dir, fmt.Sprint(i)))
		if err != nil {
			t.Fatal(err)
		}
		open <- f
	}
	select {
	case <-closed:
		t.Fatal("files were closed before any connection was opened")
	default:
	}
	CountConnections(fs, 10)
	<-closed
	if len(open) != 40 {
		t.Errorf("%d files are open alongside 10 connections, want 40", len(open))
	}
	for len(open) > 0 {
		_ = (<-open).Release()
	}
}
