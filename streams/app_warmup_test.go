package streams_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
)

// A new instance has the state of its tasks before they stop at their owner, so it restores nothing.
func TestTasksWarmUpBeforeTheyMove(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]streams.Config{
		"streams":                {},
		"streams, with standbys": {Standbys: 1, ExactlyOnce: true},
		"classic":                {GroupProtocol: streams.ClassicProtocol, ExactlyOnce: true},
		"classic, with standbys": {GroupProtocol: streams.ClassicProtocol, Standbys: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, map[string]int32{"lines": 4, "memory": 2, "disk": 2})
			config.StateDir = t.TempDir()
			first := c.run(config, countOnce)
			send := func(want int) {
				for i := range 500 {
					c.send("lines", fmt.Sprint(i), string(rune('a'+i%5)), 1)
				}
				c.flush()
				c.wantCounts("memory", want)
				c.wantCounts("disk", want)
			}
			send(100)
			var restored atomic.Int64
			config.StateDir = t.TempDir()
			config.OnRestoreEnd = func(_ streams.TaskID, n int, _ time.Duration) { restored.Add(int64(n)) }
			second := c.run(config, countOnce)
			waitUntil(t, "a balance", func() bool { return len(first.app.Tasks()) == 6 && len(second.app.Tasks()) == 6 })
			if n := restored.Load(); n != 0 {
				t.Errorf("the tasks stood still while %d records were restored", n)
			}
			send(200)
		})
	}
}
