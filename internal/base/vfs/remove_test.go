package vfs

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// waitForRemovals waits until the space used by all removed files has been freed.
func waitForRemovals(fs *osFS) {
	left := func() int64 {
		fs.removals.mu.Lock()
		defer fs.removals.mu.Unlock()
		return fs.removals.bytes
	}
	for left() > 0 {
		time.Sleep(time.Millisecond)
	}
}

func TestLargeFilesAreClosedAfterRemoval(t *testing.T) {
	fs := OS(false).(*osFS)
	name := filepath.Join(t.TempDir(), "large")
	for i := range 3 { // a name can be reused while the removed file is still open
		f, err := fs.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Truncate(largeFile); err != nil {
			t.Fatal(err)
		}
		if i == 1 {
			err = errors.Join(WriteFile(fs, name+".new", nil), fs.Rename(name+".new", name))
		}
		if err := errors.Join(err, fs.Remove(name)); err != nil {
			t.Fatal(err)
		}
		if _, err := f.ReadAt(make([]byte, 1), largeFile-1); err != nil {
			t.Errorf("read a removed file that is still open: %v", err)
		}
		if err := f.Release(); err != nil {
			t.Fatal(err)
		}
	}
	waitForRemovals(fs)
	if open := fs.files.count.Load(); open != 0 {
		t.Errorf("%d files are still open", open)
	}
}

// TestRemovalKeepsContentInUse removes a file that a reader has open, and a file that has a second hard link, as a
// backup might.
func TestRemovalKeepsContentInUse(t *testing.T) {
	fs := OS(false).(*osFS)
	dir := t.TempDir()
	content := bytes.Repeat([]byte("gregor"), largeFile/6+1)
	for _, name := range []string{"read", "linked"} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	reader, err := os.Open(filepath.Join(dir, "read"))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	if err := os.Link(filepath.Join(dir, "linked"), filepath.Join(dir, "backup")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"read", "linked"} {
		if err := fs.Remove(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	waitForRemovals(fs)
	got, err := io.ReadAll(reader)
	if err != nil || !bytes.Equal(got, content) {
		t.Errorf("read %d of %d bytes from an open file after removing it: %v", len(got), len(content), err)
	}
	if got, err = os.ReadFile(filepath.Join(dir, "backup")); err != nil || !bytes.Equal(got, content) {
		t.Errorf("read %d of %d bytes from a hard link after removing the original: %v", len(got), len(content), err)
	}
}
