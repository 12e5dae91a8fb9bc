//go:build integration && pauses

package operations

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// A frozen file system blocks every call that changes it, in the kernel.
func TestHungDiskIsAFrozenFileSystem(t *testing.T) {
	for _, isFirst := range []bool{true, false} {
		t.Run(fmt.Sprint("metadata-", isFirst), func(t *testing.T) {
			c := newCluster(t)
			hung := c.Add()
			ownDir := hung.Dir + "-first"
			mountSmallDisk(hung)
			mount := filepath.Dir(hung.Dir)
			if !isFirst {
				hung.Flags, hung.Dir = []string{"--extra-data-dir", hung.Dir}, ownDir
			}
			hung.Start()
			for range 2 {
				c.Add("--join", hung.Address).Start()
			}
			c.Run("gregor topic create t -p 12 -r 3 -c min.insync.replicas=2")
			c.AwaitHealthy()
			stop := produceSteadily(c, "t", 5*time.Millisecond)

			c.Run("fsfreeze --freeze '%s'", mount)
			// A process that waits for a frozen file system cannot be killed. After a success, this fails without harm.
			defer func() { _ = exec.Command("fsfreeze", "--unfreeze", mount).Run() }()
			c.AwaitProblem("Node 0 has a hung disk")
			c.Produce("t", 120, 100)
			c.Run("gregor topic create other -r 2 -b %s", hung.Address)
			latencies := stop() // the cluster acknowledges every record while the disk is still frozen
			t.Logf("franz-go paused for %v", latencies[len(latencies)-1].Round(100*time.Millisecond))

			stop = produceSteadily(c, "t", 5*time.Millisecond)
			c.Run("fsfreeze --unfreeze '%s'", mount)
			c.AwaitHealthy()
			stop()
			c.ExpectAll("t")
		})
	}
}
