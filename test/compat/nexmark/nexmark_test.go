//go:build integration

package nexmark

import (
	"bytes"
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var (
	gregor = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	seed   = flag.Uint64("seed", 1, "chooses the events")
)

// events cover each hour and two days, and some bids of a bidder are exactly a session's gap apart.
func events() Input {
	return Input{Seed: *seed, Events: 40_000, Day: time.Date(2024, 2, 29, 0, 0, 0, 0, time.UTC), Gap: 2500 * time.Millisecond}
}

func TestOneOffQueriesGiveDuckDBsResults(t *testing.T) {
	in, c := events(), harness.StartCluster(t, *gregor, 1)
	topics := Topics{Query: Query{Reads: []string{"person", "auction", "bid", SideInput}}, Cluster: c, Partitions: 4}
	topics.Create()
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	for _, table := range []string{"person", "auction", "bid"} { // one at a time, as laterRecord assumes
		topics.Reads = []string{table}
		topics.Write(client, in)
	}
	for _, q := range Queries {
		t.Run(q.Name, func(t *testing.T) {
			out, err := runOnGregor(c, q.script(""))
			if err != nil {
				t.Fatal(err)
			}
			got := results{Query: q, in: in, appended: slices.Collect(bytes.Lines(out))}
			if err := got.rows().differenceFrom(q.Expected(t, in)); err != nil {
				t.Fatalf("SEED=%d: %v", *seed, err)
			}
		})
	}
}

func TestContinuousQueriesGiveDuckDBsResults(t *testing.T) {
	in := events()
	for _, q := range Queries {
		t.Run(q.Name, func(t *testing.T) {
			c := harness.StartCluster(t, *gregor, 1)
			topics := Topics{Query: q, Cluster: c, Partitions: 4}
			topics.Create()
			client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumeTopics(topics.Output()),
				kgo.FetchIsolationLevel(kgo.ReadCommitted()))
			defer client.Close()
			topics.Write(client, in)

			_, err := runOnGregor(c, q.Script(topics.Output()))
			if q.IsOneOff {
				if err == nil || !strings.Contains(err.Error(), "OVER cannot take a row back") {
					t.Fatalf("the error is %v, want one that rejects OVER on rows that change", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if _, err := q.Await(t.Context(), client, in, q.Expected(t, in)); err != nil {
				t.Fatalf("SEED=%d: %v\n%s", *seed, err, c.Run("gregor sql 'DESCRIBE QUERY %s'", topics.Output()))
			}
		})
	}
}

func runOnGregor(c *harness.Cluster, script string) (output []byte, _ error) {
	url, messages := "http://"+c.Nodes[0].HTTP, &strings.Builder{}
	command := exec.CommandContext(c.Context(), c.Binary, "sql", script, "-o", "json", "--connect", url+"/connect", "--registry", url+"/registry")
	command.Env, command.Stderr = c.Environment(), messages
	output, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, messages)
	}
	return output, nil
}
