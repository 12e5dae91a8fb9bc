package released

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/saturated"
)

// writeCompressedJournal has a release write until its journal compresses, cuts the power, and leaves the node's directory in dir.
func writeCompressedJournal(t *testing.T, binary, dir string) {
	c := harness.NewCluster(t, binary)
	n := saturated.Start(c)
	c.Run("gregor topic create %s -p 1 -c retention.ms=-1", compressedTopic)
	n.ProduceUntilCompressed(compressedTopic, "key", "text ")
	n.Kill()
	c.Check(n.Disk.CutPower(rand.New(rand.NewPCG(1, 1)), 1))
	c.Check(os.CopyFS(filepath.Join(dir, "data"), os.DirFS(n.Dir)))

	values := make([]string, len(c.Acked))
	for at, value := range c.Acked {
		values[at.Offset] = value
	}
	writeLines(t, filepath.Join(dir, acknowledgedFile), []string{describeValues(values)})
}
