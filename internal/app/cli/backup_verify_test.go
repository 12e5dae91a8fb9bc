package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

func TestBackupVerifyWithAndWithoutTheCluster(t *testing.T) {
	n := startTiered(t)
	n.command("backup verify", 1, "no restore point")
	n.BackUp()
	n.command("backup stop", 0)
	commands := []string{"backup verify", "backup verify --all --from file://" + n.bucket}
	for _, line := range commands {
		n.command(line, 0, "Nothing is missing or corrupt")
		n.command(line+" -o json", 0, `"intact":`, "true")
	}
	n.command("backup verify --from=", 2, "give the bucket's URL")
	packs, _ := filepath.Glob(filepath.Join(n.bucket, "*/backup/packs/*"))
	for _, pack := range packs {
		if err := os.WriteFile(pack, []byte("other bytes"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, line := range commands {
		n.command(line, 1, "backup/packs/", "it is corrupt", "the part of old-0 from offset")
	}
}

func TestBackupVerifyFindsTheLossOfTheLastState(t *testing.T) {
	n := startTiered(t)
	n.BackUp()
	n.command("topic create later", 0)
	n.command("backup now", 0)
	n.command("backup stop", 0)
	states, _ := filepath.Glob(filepath.Join(n.bucket, "*/backup/states/*"))
	steps, _ := filepath.Glob(filepath.Join(n.bucket, "*/backup/steps/*"))
	first := filepath.Base(states[0])
	for _, state := range states[1:] {
		if err := os.Remove(state); err != nil {
			t.Fatal(err)
		}
	}
	if !strings.HasSuffix(first, "true") || len(steps) < 2 {
		t.Fatal("the backup has no earlier moment:", states)
	}
	n.command("backup verify", 1, "backup/states/", "it is missing")
	n.command("backup verify --from file://"+n.bucket, 1, "backup/states/", "it is missing")
}

func TestBackupForgetAsksAndRefusesAWorkingBucket(t *testing.T) {
	n := startTiered(t)
	n.command("backup forget --yes", 1, "the bucket is not lost")
	n.command(`consume old -e -f %k\n`, 0, apptest.TieredKeys)
	markers, _ := filepath.Glob(filepath.Join(n.bucket, "clusters/*/*"))
	for _, marker := range markers {
		_ = os.Remove(marker) // the node deletes the markers of old epochs itself
	}
	n.command("backup forget --dry-run -o json", 0, "false", "topic old keeps only the records on the disks", "lacks the cluster's marker")
	n.command("backup forget", 1, "cannot be undone", "nothing was changed")
	n.command("backup forget --yes", 0, "Forgot the bucket")
	n.command(`consume old -e -f %k\n`, 0, "k9")
}
