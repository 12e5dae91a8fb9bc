package cli

import (
	"archive/zip"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

func TestBackupVerifySaysThatTheBackupIsOff(t *testing.T) {
	n := startBackedUp(t)
	n.command("backup now", 0)
	n.command("backup verify --require-current -o json", 0, `"current": true`)
	n.produce("jobs", 1)
	n.command("backup now", 0)
	n.command("backup verify", 0, "Not checked: ", "earlier restore point", "add --all")
	if got := n.output("backup verify --all"); strings.Contains(got, "warning") || strings.Contains(got, "Not checked") {
		t.Errorf("a complete check of a running backup says: %s", got)
	}

	n.command("backup stop", 0)
	n.produce("jobs", 50)
	n.command("backup verify", 0, "warning: the backup is off, so nothing after", "gregor backup start")
	n.command("backup verify -o json", 0, `"intact": true`, `"current": false`)
	n.command("backup verify --require-current", 1, "the backup is off")
	n.command("backup verify --from file://"+n.bucket, 0, "Not checked: whether the cluster has newer records")
	n.command("backup verify --require-current --from file://"+n.bucket, 2, "leave out --from")
}

func TestRestoreNamesTheCheckOfTheTieredObjectsThatItCopies(t *testing.T) {
	n := startTiered(t)
	n.BackUp()
	n.command("backup stop", 0)
	damaged := 0
	err := filepath.WalkDir(n.bucket, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.Contains(name, "/tiered/") {
			return err
		}
		data, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		damaged++
		copy(data[100:], "four")
		return os.WriteFile(name, data, 0o600)
	})
	if err != nil || damaged == 0 {
		t.Fatal("no object was damaged:", err)
	}
	r := run("", "restore", "--from", "file://"+n.bucket, "--data-dir", filepath.Join(t.TempDir(), "data"))
	check := regexp.MustCompile(`Not checked: the contents of \d+ tiered .* run: gregor (backup verify .*)`).FindStringSubmatch(r.stdout)
	if r.status != 0 || check == nil {
		t.Fatal(r.text())
	}
	n.command(strings.ReplaceAll(check[1], "'", ""), 1, "it is corrupt", "old-0 from offset")
}

func TestRestoreSaysWhatTheBackupHasLost(t *testing.T) {
	n := startBackedUp(t)
	for range 2 {
		n.produce("jobs", 1)
		n.command("backup now", 0)
	}
	n.command("backup stop", 0)
	restore := func() string {
		return "restore --from file://" + n.bucket + " --data-dir " + filepath.Join(t.TempDir(), "data")
	}
	if got := n.output(restore()); strings.Contains(got, "Not checked") || strings.Contains(got, "later restore point") || strings.Contains(got, "incomplete") {
		t.Errorf("a whole restore says: %s", got)
	}
	remove := func(pattern string, from int) {
		names, _ := filepath.Glob(n.bucket + pattern)
		for _, name := range names[(len(names)+from)%len(names):] {
			if err := os.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	remove("/*/backup/states/*", -1)
	n.command(restore(), 0, "had begun a later restore point, which cannot be restored")
	remove("/*/backup/packs/*", 0)
	n.command(restore()+" --time -0s --accept-loss -o json", 0, "The restore is incomplete")
	n.restoreTopic("--as copy --accept-loss", 0, "The restore is incomplete")
}

func TestSupportLeavesOutTheFilesOfAnotherCluster(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	address := sh.start().Addr()
	dir, err := sh.env.DefaultDataDir()
	if err == nil {
		err = os.MkdirAll(filepath.Join(dir, "logs"), 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	meta := "version=1\ncluster.id=local\nnode.id=3\ndirectory.id=AQAAAAAAAAAAAAAAAAAAAQ\nboot.seq=1\n"
	apptest.WriteFile(t, filepath.Join(dir, "logs", "meta.properties"), meta)
	profiler.Lock()
	defer profiler.Unlock()
	read := func(part string, flags ...string) string {
		name := filepath.Join(t.TempDir(), "support.zip")
		r := sh.run("", append([]string{"support", name, "--seconds", "1"}, flags...)...)
		archive, err := zip.OpenReader(name)
		if err != nil {
			t.Fatal(err, r.stderr)
		}
		defer archive.Close()
		data, _ := fs.ReadFile(archive, part)
		return string(data)
	}
	contains(t, read("missing.txt", "-b", address), "left out files.txt", `belongs to the cluster "local"`)
	contains(t, read("files.txt", "-b", nowhere.Bootstrap), "node 3 of the cluster local", "meta.properties")
}
