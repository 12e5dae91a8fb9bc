//go:build integration && pauses

package operations

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// maxPause is half of the time after which these clients would give up on a request by themselves.
const maxPause = 15 * time.Second

// TestHungDiskPausesProducersBriefly measures, so it needs the machine to itself. "make hung-disks" runs it.
func TestHungDiskPausesProducersBriefly(t *testing.T) {
	for name, calls := range hangingCalls {
		for role, replicas := range map[string]struct {
			hung int
			list string
		}{"leader": {1, "1,2,0"}, "leader and controller": {0, "0,1,2"}, "follower": {2, "1,2,0"}} {
			t.Run(name+" of the "+role, func(t *testing.T) {
				c := startCluster(t, 3)
				c.Run("gregor topic create t -r 3 -c min.insync.replicas=2 && gregor partition move t:0 --to %s", replicas.list)
				c.Eventually("the first replica leads", func() bool {
					_, _ = c.Try("gregor partition elect t")
					return fmt.Sprint(partitionsOf(c.Nodes[0], "t")[0].Leader) == replicas.list[:1]
				})
				clients := []string{"java", "librdkafka"}
				var stops []func() time.Duration
				for _, client := range clients {
					stops = append(stops, measurePauses(c, drive(c, client)))
				}
				c.Nodes[replicas.hung].Hang(calls)
				c.AwaitProblem("has a hung disk")
				time.Sleep(3 * time.Second) // for a second pause, if there is one
				for i, client := range clients {
					pause := stops[i]()
					if t.Logf("%s paused for %v", client, pause.Round(100*time.Millisecond)); pause >= maxPause {
						t.Fail()
					}
				}
			})
		}
	}
}

// measurePauses writes one record after another. The function stop returns the longest time that one of them has taken.
func measurePauses(c *cluster, client driver) (stop func() time.Duration) {
	write := func() {
		if result := client("append t key -1 %s", strings.Repeat("v", 1000)); !strings.HasPrefix(result[0], "ok") {
			c.Errorf("a write has %s", result[0])
		}
	}
	client("producer default")
	write()
	stopping, longest := make(chan struct{}), make(chan time.Duration, 1)
	go func() {
		for pause := time.Duration(0); ; {
			select {
			case <-stopping:
				longest <- pause
				return
			case <-c.Context().Done():
				return
			case <-time.After(20 * time.Millisecond):
				began := time.Now()
				write()
				pause = max(pause, time.Since(began))
			}
		}
	}()
	return func() time.Duration {
		close(stopping)
		return <-longest
	}
}
