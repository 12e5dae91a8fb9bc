package streams_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
)

// A new instance has the state of its tasks before they stop at their owner, so it restores nothing.
func TestTasksWarmUpBeforeTheyMove(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]streams.Config{
		"streams":                {AtLeastOnce: true},
		"streams, with standbys": {Standbys: 1},
		"classic":                {GroupProtocol: streams.ClassicProtocol},
		"classic, with standbys": {GroupProtocol: streams.ClassicProtocol, Standbys: 1, AtLeastOnce: true},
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

// stuckChangelog holds up a client's fetches from the changelog of countOnDisk until it is closed.
type stuckChangelog chan struct{}

func (s stuckChangelog) OnFetchBatchRead(_ kgo.BrokerMetadata, topic string, _ int32, _ kgo.FetchBatchMetrics) {
	if topic == "app-n-changelog" {
		<-s
	}
}

func TestOwnerWorksAndCommitsDuringAWarmUp(t *testing.T) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		c := startCluster(t, map[string]int32{"in": 2, "out": 1})
		send := func() {
			for i := range 20 {
				c.sendNow("in", fmt.Sprint(i), "v")
			}
		}
		send()
		config.StateDir, config.AtLeastOnce = t.TempDir(), true
		owner := c.run(config, countOnDisk)
		c.waitUntilCommitted(owner)
		owner.close()
		config.CommitInterval = time.Hour
		owner = c.run(config, countOnDisk)
		waitUntil(t, "both tasks", func() bool { return len(owner.app.Tasks()) == 2 })

		stuck := make(stuckChangelog)
		release := sync.OnceFunc(func() { close(stuck) })
		defer release()
		config.StateDir, config.ClientOptions = t.TempDir(), []kgo.Opt{kgo.WithHooks(stuck)}
		heir := c.run(config, countOnDisk)
		waitUntil(t, "a warm-up", func() bool { return len(heir.app.Metrics().Warmups) == 1 })
		send()
		waitUntil(t, "the owner's commit", func() bool { return c.recordsIn("app-n-changelog") >= 40 })
		if m := heir.app.Metrics(); m.State == streams.StateRunning || len(m.Warmups) != 1 || m.Warmups[0].Remaining == 0 {
			t.Errorf("the new instance is %s, with the warm-ups %v", m.State, m.Warmups)
		}
		release()
		waitUntil(t, "the handover", func() bool { return len(heir.app.Tasks()) == 1 })
	})
}
