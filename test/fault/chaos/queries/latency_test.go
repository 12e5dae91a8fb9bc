//go:build integration

package queries

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var (
	commits = flag.Int("commits", 20, "how many commits in PostgreSQL to time")
	nodes   = flag.Int("nodes", 1, "how many nodes keep the view that is timed")
)

// TestLatencyOfAView reports the time from a commit in PostgreSQL until a consumer has the committed result of a join with a grouping.
func TestLatencyOfAView(t *testing.T) {
	s := startShop(t, *nodes, avro)
	const view = `CREATE MATERIALIZED VIEW sales WITH ('format' = 'json') AS
		SELECT c.region, COUNT(*) AS n FROM {orders} o JOIN {customers} c ON c.id = o.customer GROUP BY c.region`
	s.Run("%s", sqlOn(s.Nodes[0], onTopics.Replace(view)))
	consumer := s.Client(kgo.ConsumeTopics("sales"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()
	s.awaitCount(consumer, 1)

	conn := s.connect()
	var times []time.Duration
	for count := 2; len(times) < *commits; count++ {
		time.Sleep(rand.N(250 * time.Millisecond)) // so that no commit follows the rhythm of the transactions before it
		_, err := conn.Exec(t.Context(), "INSERT INTO orders VALUES ($1, 1, 1, now())", count)
		committed := time.Now()
		s.Check(err)
		s.awaitCount(consumer, count)
		times = append(times, time.Since(committed).Round(time.Millisecond))
	}
	slices.Sort(times)
	t.Logf("result: from a commit to the view, the median of %d is %v; the shortest %v, the 90th percentile %v, and the longest %v",
		len(times), times[len(times)/2], times[0], times[len(times)*9/10], times[len(times)-1])
}

func (s *shop) awaitCount(consumer *kgo.Client, count int) {
	ctx, cancel := context.WithTimeout(s.Context(), harness.Patience)
	defer cancel()
	want := fmt.Sprintf(`{"region":"r1","n":%d}`, count)
	isWanted := func(r *kgo.Record) bool { return string(r.Value) == want }
	for !slices.ContainsFunc(consumer.PollFetches(ctx).Records(), isWanted) {
		if ctx.Err() != nil {
			s.Fatalf("the view has no result %s", want)
		}
	}
}
