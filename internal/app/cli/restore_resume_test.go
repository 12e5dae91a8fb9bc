package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/host"
)

// tieredFiles returns the tiered objects of all clusters in a bucket.
func tieredFiles(t *testing.T, bucket string) map[string]fs.FileInfo {
	files := map[string]fs.FileInfo{}
	err := filepath.Walk(bucket, func(name string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() && strings.Contains(name, "/tiered/") {
			files[name] = info
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestFailedRestoreIsFoundAndResumes(t *testing.T) {
	n := startTiered(t)
	n.FillTiered("other")
	n.BackUp()
	if err := n.Daemon.Close(); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "data")
	abandoned, target := t.TempDir(), t.TempDir()
	restore := func(bucket string, status int, want string) {
		t.Helper()
		r := run("", "restore", "--from", "file://"+n.bucket, "--bucket", "file://"+bucket, "--data-dir", dir)
		if r.status != status || !strings.Contains(r.stdout+r.stderr, want) {
			t.Fatalf("want %q, got %s", want, r.text())
		}
	}
	topics, _ := filepath.Glob(filepath.Join(n.bucket, "*", "tiered", "*"))
	missing, aside := topics[0], filepath.Join(t.TempDir(), "objects")
	if err := os.Rename(missing, aside); err != nil {
		t.Fatal(err)
	}
	restore(abandoned, 1, "to the new cluster's part of the bucket")
	restore(target, 1, "repeat the command to continue, with an earlier --time")
	markers, _ := filepath.Glob(filepath.Join(target, "clusters", "*", "*"))
	if len(markers) != 1 {
		t.Fatalf("an erasure would find %v", markers)
	}
	if _, err := host.Start(t.Context(), host.Config{Dir: dir}); err == nil || !strings.Contains(err.Error(), "has not finished") {
		t.Fatalf("a node in the directory: %v", err)
	}

	before := tieredFiles(t, target)
	if err := os.Rename(aside, missing); err != nil {
		t.Fatal(err)
	}
	restore(target, 0, "may have left records in file://"+abandoned)
	after := tieredFiles(t, target)
	markers, _ = filepath.Glob(filepath.Join(target, "clusters", "*", "*"))
	if len(before) == 0 || len(after) <= len(before) || len(markers) != 1 {
		t.Errorf("%d objects were copied at first, and %d in the end, for %v", len(before), len(after), markers)
	}
	for name, info := range before {
		if !os.SameFile(info, after[name]) {
			t.Errorf("%s was copied again", name)
		}
	}
	restore(target, 1, "is not empty")
}
