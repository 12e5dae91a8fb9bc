package vfs

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"syscall"
	"testing"
)

// unsyncedFile returns an unsynced file of several chunks.
func unsyncedFile(t *testing.T, fs FS, name string) (File, []byte) {
	t.Helper()
	data := make([]byte, 2*settleChunk+123)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	file, err := fs.Create(name)
	if err == nil {
		_, err = file.WriteAt(data, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Release() })
	return file, data
}

func holds(fs FS, name string, want []byte) bool {
	got, _ := ReadFile(fs, name, 1<<30)
	return bytes.Equal(got, want)
}

func TestMemoryFailsWritebackAsLinuxDoes(t *testing.T) {
	fs := NewMemory()
	first, data := unsyncedFile(t, fs, "/f")
	fs.FailWriteback(func(string) bool { return true }, syscall.EIO)
	second, _ := fs.Open("/f")
	for _, file := range []File{first, second} {
		if err, next := file.Sync(), file.Sync(); !errors.Is(err, syscall.EIO) || next != nil {
			t.Errorf("two syncs of an open file return %v and %v", err, next)
		}
	}
	if late, _ := fs.Open("/f"); late.Sync() != nil {
		t.Error("a new open file gets an error that was reported before")
	}
	if !holds(fs, "/f", data) {
		t.Error("the cache has lost the bytes")
	}
	if fs.EvictAll(); !holds(fs, "/f", make([]byte, len(data))) {
		t.Error("the bytes have survived their eviction")
	}
}

type withoutDirectReads struct{ File }

func (withoutDirectReads) ReadDisk([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }

type ignoringWrites struct{ File }

func (ignoringWrites) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }

func TestSettleRepeatsFailedWrites(t *testing.T) {
	for _, direct := range []bool{true, false} {
		fs := NewMemory()
		file, data := unsyncedFile(t, fs, "/f")
		_ = FailSync(file, syscall.EIO)
		if !direct {
			file = withoutDirectReads{file}
		}
		repaired, err := SettleRange(file, 5, int64(len(data)))
		clear(data[:5])
		if fs.EvictAll(); err != nil || repaired != direct || !holds(fs, "/f", data) {
			t.Errorf("with direct reads %v: repaired %v, %v", direct, repaired, err)
		}
	}
}

func TestSettleChecksItsWrites(t *testing.T) {
	file, data := unsyncedFile(t, NewMemory(), "/f")
	_ = FailSync(file, syscall.EIO)
	if _, err := Settle(ignoringWrites{file}, data, 0); !errors.Is(err, errDiffers) {
		t.Fatal(err)
	}
}

func TestUncachedReadsAnyRange(t *testing.T) {
	file, data := unsyncedFile(t, OS(false), filepath.Join(t.TempDir(), "f"))
	for _, r := range []struct{ at, size int }{{0, 1}, {4095, 2}, {7, len(data) - 7}, {len(data) - 3, 10}, {len(data), 1}} {
		got, want := make([]byte, r.size), data[r.at:min(r.at+r.size, len(data))]
		n, err := Uncached(file).ReadAt(got, int64(r.at))
		if !bytes.Equal(got[:n], want) || (err == io.EOF) != (n < r.size) {
			t.Errorf("%+v: read %d bytes: %v", r, n, err)
		}
	}
	if _, err := file.WriteAt([]byte("unaligned"), 1); err != nil {
		t.Fatal(err)
	}
}

func TestConcurrentSyncsAllGetTheError(t *testing.T) {
	fs := NewMemory()
	file, _ := unsyncedFile(t, fs, "/f")
	fs.FailWriteback(func(string) bool { return true }, syscall.EIO)
	var guard syncGuard
	results := make(chan error)
	for range 4 {
		go func() { results <- guard.do(file.Sync) }()
	}
	for range 4 {
		if err := <-results; !errors.Is(err, syscall.EIO) {
			t.Errorf("a sync returns %v", err)
		}
	}
}
