package streams_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
)

// Only directories of tasks that are not running on this instance are deleted, and only after a delay. Other files are
// left alone.
func TestUnusedStateDirsAreDeleted(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 1, "counts": 1})
	dir := t.TempDir()
	createDir := func(name string, age time.Duration) string {
		path := filepath.Join(dir, "app", name)
		file := filepath.Join(path, "000001.sst")
		if err := os.MkdirAll(path, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte("rows"), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(file, time.Now(), time.Now().Add(-age)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	old, fresh, foreign := createDir("1_7", 2*time.Hour), createDir("1_8", -time.Hour), createDir("notes", 2*time.Hour)
	exists := func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}
	config := streams.Config{StateDir: dir, StateCleanupDelay: 20 * time.Millisecond}
	c.run(config, wordCountOnDisk)
	c.send("lines", "k", "a", 1)
	c.flush()
	c.waitForTable("counts", map[string]string{"a": "1"})
	for deadline := time.Now().Add(20 * time.Second); exists(old); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the unused directory was not deleted")
		}
	}
	// Let several more cleanups run. They must keep the running task's directory, although it is now older than
	// StateCleanupDelay.
	time.Sleep(100 * time.Millisecond)
	if !exists(fresh) || !exists(foreign) || !exists(filepath.Join(dir, "app", "1_0")) {
		t.Errorf("deleted: fresh %v, foreign %v, in use %v", !exists(fresh), !exists(foreign), !exists(filepath.Join(dir, "app", "1_0")))
	}
	c.send("lines", "k", "a", 1)
	c.flush()
	c.waitForTable("counts", map[string]string{"a": "2"})
}

// On a disk that ignores case, the applications "app" and "App" find each other's files.
func TestRowsOfAnotherApplicationAreNotUsed(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	first, second := t.TempDir(), t.TempDir()
	c.sendKeys("a")
	r := c.run(streams.Config{StateDir: first}, countOnDisk)
	c.waitUntilCommitted(r)
	r.close()
	if err := os.Rename(filepath.Join(first, "app"), filepath.Join(second, "App")); err != nil {
		t.Fatal(err)
	}
	r = c.run(streams.Config{ApplicationID: "App", StateDir: second}, countOnDisk)
	c.waitUntilCommitted(r)
	if n, _, err := counts("n").Query(r.app, "a"); n != 1 || err != nil {
		t.Errorf("got a count of %d, %v; want 1", n, err)
	}
}
