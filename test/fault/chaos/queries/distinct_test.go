//go:build integration

package queries

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// visit has a UUID that depends only on the visitor's number.
func visit(visitor int, at time.Time) *kgo.Record {
	id := sha256.Sum256(fmt.Append(nil, visitor))
	return &kgo.Record{Topic: "visits", Value: fmt.Appendf(nil, `{"visitor":"%x-%x-%x-%x-%x","at":"%s"}`,
		id[:4], id[4:6], id[6:8], id[8:10], id[10:16], at.Format(time.RFC3339Nano))}
}

func TestMillionsOfDistinctValuesInLittleMemory(t *testing.T) {
	const batch = 10_000
	visitors := 25 * *backlog
	visits := visitors + visitors/10 // the first ones come back at the end
	c, n := harness.StartLimited(t, *gregor)
	c.Run("gregor topic create visits -p 4")
	client := c.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	t.Cleanup(client.Close)
	for from := 0; from < visits; from += batch {
		var records []*kgo.Record
		for i := from; i < min(from+batch, visits); i++ {
			records = append(records, visit(i%visitors, firstPayment.Add(time.Duration(i)*(23*time.Hour/time.Duration(visits)))))
		}
		c.Check(client.ProduceSync(t.Context(), records...).FirstErr())
	}
	for range 4 { // the next day closes the window
		c.Check(client.ProduceSync(t.Context(), visit(0, firstPayment.Add(25*time.Hour))).FirstErr())
	}

	began := time.Now()
	c.Run("%s", sqlOn(n, "CREATE TABLE daily AS SELECT COUNT(DISTINCT visitor) AS visitors, COUNT(*) AS visits "+
		"FROM TUMBLE(TABLE visits, DESCRIPTOR(at), INTERVAL '1' DAY) GROUP BY window_start"))
	c.Eventually("the connector process", func() bool { return len(childrenOf(n)) == 1 })
	process := childrenOf(n)
	awaitNoLag(c, n, 1)
	expectOnce(c, "daily", false, map[string]bool{fmt.Sprintf(`{"visitors":%d,"visits":%d}`, visitors, visits): true})
	if now := childrenOf(n); !slices.Equal(now, process) {
		t.Fatalf("the connector process was %v, and is %v:\n%s", process, now, n.Process.Tail(4000))
	}
	t.Logf("result: %d distinct values took %v; the peaks were %d MB for the connector process and %d MB for the node",
		visitors, time.Since(began).Round(time.Second), peakMB(c, process[0]), peakMB(c, n.Process.PID()))
}
