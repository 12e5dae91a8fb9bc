package connector_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
)

// produceAtOnce uses a transaction. Otherwise, a running query could read one partition to its end before another one is written, whose
// records would then rightly be late.
func (s *site) produceAtOnce(records []kgo.Record) {
	s.Helper()
	seeds := s.cluster.Client.OptValue(kgo.SeedBrokers).([]string)
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("backlog"),
		kgo.TransactionTimeout(5*time.Minute))
	s.must(err)
	defer client.Close()
	var all []*kgo.Record
	for _, r := range records {
		all = append(all, &r)
	}
	s.must(client.BeginTransaction())
	s.must(client.ProduceSync(s.Context(), all...).FirstErr())
	s.must(client.EndTransaction(s.Context(), kgo.TryCommit))
}

// The partitions have very different numbers of records for the same time. So a reader is far ahead in some of them.
func TestReplacedStreamWritesEachWindowOfItsBacklog(t *testing.T) {
	for _, hasFailed := range []bool{true, false} {
		t.Run(fmt.Sprint("failed=", hasFailed), func(t *testing.T) {
			t.Parallel()
			const seconds, window = 2000, 10
			var s *site
			var restart sync.Once
			plugin := pluginWaiting(time.Second)
			queries.AtPhaseEnd(plugin, func(ctx context.Context, phase string) {
				if phase == host.PhaseBuild {
					restart.Do(func() { _ = s.call(ctx, http.MethodPost, "/connectors/q/tasks/0/restart", nil, nil) }) // it ends this call
				}
			})
			s = newSiteWith(t, plugin, nil)
			s.createTopic("t", 4, "delete")
			record := func(partition int32, ms, v int) kgo.Record {
				return kgo.Record{Topic: "t", Partition: partition, Value: fmt.Appendf(nil, `{"k":%d,"v":%d}`, partition, v),
					Timestamp: worldStart.Add(time.Duration(ms) * time.Millisecond)}
			}
			statement := "SET 'table.exec.source.idle-timeout' = '0'; CREATE TEMPORARY TABLE t (WATERMARK FOR _timestamp AS _timestamp - INTERVAL '1' SECOND);" +
				"CREATE TABLE q AS SELECT k, COUNT(1 / v) AS n FROM TUMBLE(TABLE t, DESCRIPTOR(_timestamp), INTERVAL '10' SECOND) %s GROUP BY k, window_end"
			var first, backlog, last []kgo.Record
			var want []string
			random := rand.New(rand.NewPCG(1, 0))
			for partition, most := range []int{1, 4, 40, 400} {
				first, last = append(first, record(int32(partition), 0, 1)), append(last, record(int32(partition), 2*seconds*1000, 1))
				want = append(want, fmt.Sprintf(`{"k":%d,"n":1}`, partition))
				for start := window; start < seconds; start += window {
					n := 1 + random.IntN(most)
					for i := range n {
						backlog = append(backlog, record(int32(partition), start*1000+i, 1))
					}
					want = append(want, fmt.Sprintf(`{"k":%d,"n":%d}`, partition, n))
				}
			}
			s.produce(first...)
			s.run(fmt.Sprintf(statement, ""))
			s.awaitEnd("q")
			if hasFailed {
				s.produce(record(3, 1, 0))
				s.awaitState("q", "FAILED")
			}
			s.produceAtOnce(backlog)
			s.run(fmt.Sprintf(statement, "WHERE v > 0"))
			s.produce(last...)
			s.awaitValues("the windows differ", slices.Sorted(slices.Values(want)), func() []string { return s.values("q", false) })
		})
	}
}
