//go:build integration

package nexmark

import (
	"flag"
	"os/exec"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var (
	gregor = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	seed   = flag.Uint64("seed", 1, "chooses the events")
)

func TestContinuousQueriesGiveDuckDBsResults(t *testing.T) {
	// The events cover each hour and two days, and some bids of a bidder are exactly a session's gap apart.
	in := Input{Seed: *seed, Events: 40_000, Day: time.Date(2024, 2, 29, 0, 0, 0, 0, time.UTC), Gap: 2500 * time.Millisecond}
	for _, q := range Queries {
		t.Run(q.Name, func(t *testing.T) {
			c := harness.StartCluster(t, *gregor, 1)
			topics := Topics{Query: q, Cluster: c, Partitions: 4}
			topics.Create()
			client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumeTopics(topics.Output()),
				kgo.FetchIsolationLevel(kgo.ReadCommitted()))
			defer client.Close()
			topics.Write(client, in)

			url := "http://" + c.Nodes[0].HTTP
			start := exec.CommandContext(t.Context(), c.Binary, "sql", q.Script(topics.Output()), "--connect", url+"/connect", "--registry", url+"/registry")
			start.Env = c.Environment()
			if out, err := start.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			if _, err := q.Await(t.Context(), client, in, q.Expected(t, in)); err != nil {
				t.Fatalf("SEED=%d: %v\n%s", *seed, err, c.Run("gregor sql 'DESCRIBE QUERY %s'", topics.Output()))
			}
		})
	}
}
