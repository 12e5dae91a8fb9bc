//go:build integration

package queries

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// Windows expire and misses wait by the clock, so the records come at a steady rate. The node keeps tombstones for a second.
func TestStateWithoutDeclarationsLevelsOff(t *testing.T) {
	const rounds, secondsPerRound = 28, 15
	perSecond := *backlog / 50
	c, n := harness.StartLimited(t, *gregor, "--set", "log.cleaner.delete.retention.ms=1000", "--set", "log.cleaner.backoff.ms=500",
		"--set", "log.segment.bytes=1048576")
	client := createInputs(c)
	c.Run("gregor config set --topic payments retention.ms=-1 segment.bytes=268435456")
	c.Check(pay(t.Context(), client, 0, 1))
	c.Run("%s", sqlOn(n, `
		CREATE TABLE corrected WITH ('retention.ms' = '5000', 'partitions' = '2') AS SELECT id,
			MAX(CAST(note AS STRING)) AS note
			FROM TUMBLE(TABLE payments, DESCRIPTOR(_timestamp), INTERVAL '5' SECOND) GROUP BY id, window_end;
		CREATE TABLE missed WITH ('partitions' = '2') AS SELECT p.id, p.note FROM payments p JOIN accounts a ON a._key = p.id + 1000;
		CREATE TABLE revised WITH ('partitions' = '2') AS SELECT a.name, COUNT(*) AS n, SUM(p.id) AS total,
			MAX(CAST(p.note AS STRING)) AS note
			FROM payments p JOIN accounts a ON a._key = p.account GROUP BY a.name`))
	sizes, id := map[string][]int64{}, 1
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for range rounds {
		for range secondsPerRound {
			var records []*kgo.Record
			for range perSecond {
				r := payment(id)
				if id++; id%100 == 0 { // its window has closed
					r.Timestamp = time.Now().Add(-38 * time.Second)
				}
				records = append(records, r)
			}
			c.Check(client.ProduceSync(t.Context(), records...).FirstErr())
			<-ticker.C
		}
		for _, query := range []string{"corrected", "missed", "revised"} {
			status, failure := statusOf(c, n, query)
			if failure != "" {
				t.Fatalf("%s has failed: %s", query, failure)
			}
			state, changelogs := fmt.Sprint("the state of ", query), fmt.Sprint("the changelogs of ", query)
			sizes[state], sizes[changelogs] = append(sizes[state], status.StateBytes), append(sizes[changelogs], changelogBytes(c, client, query))
		}
	}
	const slack = 4 << 20 // files and segments that wait for their compaction
	for what, all := range sizes {
		t.Logf("result: with %d records a second, %s had these bytes each %d s: %v", perSecond, what, secondsPerRound, all)
		if early, late := slices.Max(all[:rounds/2]), slices.Min(all[rounds-2:]); late > early+early/4+slack {
			t.Errorf("%s keeps growing", what)
		}
	}
}
