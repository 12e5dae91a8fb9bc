package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

func TestBackupAdoptAsksAndEndsTheProblem(t *testing.T) {
	n := startTiered(t)
	n.command("backup adopt", 0, "nothing to adopt")
	newer := "epoch" + strings.Repeat("-0000000000000007", 3)
	if err := os.WriteFile(filepath.Join(n.bucket, "clusters", n.Daemon.Node.ClusterID(), newer), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	n.Until("GET /v1/cluster", `"critical":1`)
	n.command("backup adopt --dry-run -o json", 0, `"adopted":`, "false", "this cluster owns the bucket")
	n.command("backup adopt", 1, "Never do this in a rehearsal", "nothing was changed")
	n.command("backup start", 1, "behind its bucket")
	n.command("backup adopt --yes", 0, "Adopted the bucket")
	n.command("backup adopt", 0, "nothing to adopt")
	n.command(`consume old -e -f %k\n`, 0, apptest.TieredKeys)
}
