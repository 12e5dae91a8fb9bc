package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

func TestSecondClusterIsFound(t *testing.T) {
	c := newCluster(nil, nil, "", t.TempDir(), 3)
	for id, cluster := range []string{"first", "second"} {
		dir := filepath.Join(c.nodes[id].Dir, "logs")
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "meta.properties"), []byte("version=1\ncluster.id="+cluster+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	stop := c.watchClusterIDs()
	harness.Eventually(t, "there is a violation", func() bool { return len(c.takeViolations()) > 0 })
	stop()
	if found := c.takeViolations(); len(found) != 1 || !strings.Contains(found[0].Text, "node 1 belongs to the cluster second") {
		t.Errorf("got %v", found)
	}
}
