//go:build integration

// Package slownodes runs real nodes that are far apart or have a slow disk, under producers in Java and librdkafka that never
// pause. It needs root. A stalled machine makes followers leave, so "make unequal" needs the machine to itself.
package slownodes

import (
	"flag"
	"path/filepath"
	"testing"
	"time"
)

var (
	binary   = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary, which must be called gregor")
	duration = flag.Duration("duration", 2*time.Minute, "how long no follower may leave")
)

const ms = time.Millisecond

func TestUnequalNodesStayInSync(t *testing.T) {
	for name, layout := range map[string]layout{
		"10ms":       lastAway(10 * ms),
		"40ms":       lastAway(40 * ms),
		"150ms":      lastAway(150 * ms),
		"slow-syncs": {lastSync: 40 * ms},
		"regions":    {roundTrips: [3]time.Duration{65 * ms, 75 * ms, 140 * ms}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, *binary, layout)
			stop := c.produce()
			time.Sleep(*duration)
			if stored, sent := len(c.Read("t")), int(*duration/ms); stored < sent*8/10 {
				t.Fatalf("only %d of %d records have arrived", stored, sent)
			}
			for _, n := range c.Nodes {
				metrics := c.Run("curl -sf http://%s/metrics | grep -E '^gregor_(isr_changes|follower_wait)'", n.HTTP)
				if shrinks := c.Find(metrics, `change="shrink"\} (\d+)`); shrinks != "0" {
					t.Fatalf("the leader at %s has lost a follower %s times", n.Address, shrinks)
				}
			}
			for id, n := range c.Nodes {
				c.Run("gregor cluster what-if --lose %d", id)
				c.restart(n)
				c.AwaitHealthy()
			}
			c.Run("gregor partition move t --to 0,1 --wait")
			c.Run("gregor partition move t --to 0,1,2 --wait")
			c.AwaitHealthy()
			stop()
		})
	}
}

func (c cluster) absolute(path string) string {
	path, err := filepath.Abs(path)
	c.Check(err)
	return path
}
