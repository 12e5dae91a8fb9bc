package connector_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRecordsBehindAnOpenTransactionAreNotLateForTumble(t *testing.T) {
	t.Parallel()
	const query = "SELECT COUNT(*) AS n FROM TUMBLE(TABLE t, DESCRIPTOR(at), INTERVAL '1' MINUTE) GROUP BY window_start, window_end"
	runBehindOpenTransaction(t, query, slices.Repeat([]string{`{"n":60}`}, 3))
}

func TestRecordsBehindAnOpenTransactionAreNotLateForOver(t *testing.T) {
	t.Parallel()
	var sums []string
	for i := range 180 {
		sums = append(sums, fmt.Sprintf(`{"n":%d}`, i+1))
	}
	runBehindOpenTransaction(t, "SELECT SUM(1) OVER (ORDER BY at) AS n FROM t", sums)
}

// runBehindOpenTransaction gives a query a record for each second of three minutes. Half of them are behind the transaction of a
// producer that has crashed.
func runBehindOpenTransaction(t *testing.T, query string, want []string) {
	s := newSite(t)
	s.createTopic("t", 2, "delete")
	start := time.Now().Add(-time.Hour).Truncate(time.Minute)
	event := func(second int) kgo.Record {
		at := start.Add(time.Duration(second) * time.Second)
		return kgo.Record{Topic: "t", Partition: int32(second % 2), Timestamp: at, Value: fmt.Appendf(nil, `{"ms":%d}`, at.UnixMilli())}
	}
	s.run("CREATE TEMPORARY TABLE t (ms BIGINT, at AS TO_TIMESTAMP_LTZ(ms, 3), WATERMARK FOR at AS at - INTERVAL '30' SECOND);" +
		"CREATE TABLE q AS " + query)
	s.awaitEnd("q")

	seeds := s.cluster.Client.OptValue(kgo.SeedBrokers).([]string)
	crashed, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("crashed"),
		kgo.TransactionTimeout(5*time.Minute))
	s.must(err)
	defer crashed.Close()
	s.must(crashed.BeginTransaction())
	s.must(crashed.ProduceSync(t.Context(), new(event(0))).FirstErr())
	var events []kgo.Record
	for second := range 180 {
		events = append(events, event(second))
	}
	s.produce(append(events, event(600), event(601))...)
	time.Sleep(3 * time.Second) // for a query that does not wait to pass those records
	s.must(crashed.EndTransaction(t.Context(), kgo.TryAbort))
	s.awaitRows("q", want...)
}
