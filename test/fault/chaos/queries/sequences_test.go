//go:build integration

package queries

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/test/harness"
)

const onTime = "SET 'table.exec.source.idle-timeout' = '5 s'; CREATE TEMPORARY TABLE ticks (WATERMARK FOR at AS at - INTERVAL '1' SECOND);\n"

// writeTicks writes those with some numbers, one for each millisecond.
func writeTicks(c *harness.Cluster, client *kgo.Client, from, before int, fields func(n int) string) {
	const batch = 10_000
	for ; from < before; from += batch {
		var records []*kgo.Record
		for n := from; n < min(from+batch, before); n++ {
			at := firstPayment.Add(time.Duration(n) * time.Millisecond).Format(time.RFC3339Nano)
			records = append(records, &kgo.Record{Topic: "ticks", Value: fmt.Appendf(nil, `{"at":"%s",%s}`, at, fields(n))})
		}
		c.Check(client.ProduceSync(c.Context(), records...).FirstErr())
	}
}

func statusOf(c *harness.Cluster, n *harness.Node, query string) (status host.QueryStatus, failure string) {
	var parsed struct {
		Tasks []struct {
			Trace string
			Query host.QueryStatus
		}
	}
	_, body := n.Get("/connect/connectors/" + query + "/status")
	if c.Check(json.Unmarshal([]byte(body), &parsed)); len(parsed.Tasks) == 0 {
		return status, ""
	}
	return parsed.Tasks[0].Query, parsed.Tasks[0].Trace
}

func changelogBytes(c *harness.Cluster, client *kgo.Client, query string) (bytes int64) {
	dirs, err := kadm.NewClient(client).DescribeAllLogDirs(c.Context(), nil)
	c.Check(err)
	dirs.Each(func(dir kadm.DescribedLogDir) {
		dir.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if strings.HasPrefix(p.Topic, "sql-"+query+"-") && strings.HasSuffix(p.Topic, "-changelog") {
				bytes += p.Size
			}
		})
	})
	return bytes
}

// The node keeps tombstones for a second instead of a day, so that the changelog shows within minutes where it ends up.
func TestStateThatExpiresLevelsOff(t *testing.T) {
	const rounds = 10
	perRound := 5 * *backlog
	c, n := harness.StartLimited(t, *gregor, "--set", "log.cleaner.delete.retention.ms=1000", "--set", "log.cleaner.backoff.ms=500", "--set", "log.segment.bytes=2097152")
	c.Run("gregor topic create ticks -p 1 -c segment.bytes=268435456")
	client := c.Client()
	t.Cleanup(client.Close)
	withRepeats := func(n int) string { // each tenth tick repeats an id
		if n%10 == 9 {
			n -= 5
		}
		return fmt.Sprintf(`"id":"%x"`, uint64(n)*0x9e3779b97f4a7c15)
	}
	ticks := perRound * 10 / 9
	writeTicks(c, client, 0, 1, withRepeats)
	c.Run("%s", sqlOn(n, fmt.Sprintf("SET 'table.exec.state.ttl' = '%d ms'; SET 'table.exec.source.idle-timeout' = '0';"+
		"CREATE TEMPORARY TABLE ticks (WATERMARK FOR at AS at - INTERVAL '0' SECOND); CREATE TABLE firsts WITH ('partitions' = '2') AS "+
		"SELECT id FROM ticks QUALIFY ROW_NUMBER() OVER (PARTITION BY id ORDER BY at) = 1", ticks/4)))
	var states, changelogs []int64
	for round := range rounds {
		writeTicks(c, client, 1+round*ticks, 1+(round+1)*ticks, withRepeats)
		awaitNoLag(c, n, 1)
		status, _ := statusOf(c, n, "firsts")
		states, changelogs = append(states, status.StateBytes), append(changelogs, changelogBytes(c, client, "firsts"))
	}
	ids := int64(rounds*ticks - rounds*ticks/10)
	harness.Retry(c, func() error {
		if status, _ := statusOf(c, n, "firsts"); status.Written != ids || status.Expired < ids-int64(ticks)/4 {
			return fmt.Errorf("for %d ids, the status is %+v", ids, status)
		}
		return nil
	})
	t.Logf("result: of %d ids, after each tenth, the state on disk had %v bytes, and its changelog %v", ids, states, changelogs)
	const slack = 8 << 20 // files and segments that wait for their compaction
	for what, sizes := range map[string][]int64{"state": states, "changelog": changelogs} {
		if early, late := slices.Max(sizes[:rounds/2]), slices.Min(sizes[rounds-2:]); early == 0 || late > early+early/4+slack {
			t.Errorf("the %s keeps growing", what)
		}
	}
}

func TestOneKeyWithALongSequenceInLittleMemory(t *testing.T) {
	rows := 5 * *backlog
	c, n := harness.StartLimited(t, *gregor)
	c.Run("gregor topic create ticks -p 1")
	client := c.Client()
	t.Cleanup(client.Close)
	writeTicks(c, client, 0, rows, func(n int) string { return fmt.Sprintf(`"v":%d`, n) })
	writeTicks(c, client, 100*rows, 100*rows+1, func(int) string { return `"v":-1` }) // all others leave the frame at once

	began := time.Now()
	c.Run("%s", sqlOn(n, onTime+fmt.Sprintf(`
		CREATE TABLE frames AS SELECT v, COUNT(*) OVER w AS n, SUM(v) OVER w AS total, MIN(v) OVER w AS least, COUNT(DISTINCT v) OVER w AS kinds FROM ticks
			WINDOW w AS (ORDER BY at RANGE INTERVAL '%d' SECOND PRECEDING) QUALIFY v IN (-1, %d);
		CREATE TABLE rises AS SELECT * FROM ticks MATCH_RECOGNIZE (ORDER BY at MEASURES COUNT(*) AS n AFTER MATCH SKIP PAST LAST ROW
			PATTERN (up+ down) WITHIN INTERVAL '99' DAY DEFINE up AS v >= 0, down AS v < 0);
		CREATE TABLE neighbour AS SELECT COUNT(*) AS n FROM ticks`, rows/1000, rows-1)))
	c.Eventually("the connector process", func() bool { return len(childrenOf(n)) == 1 })
	process := childrenOf(n)
	c.Check(harness.AwaitEvery(c.Context(), time.Second, 10*time.Minute, func() error {
		for name, results := range map[string]int64{"frames": 2, "rises": 1} {
			if status, failure := statusOf(c, n, name); status.Written < results {
				return fmt.Errorf("the status of %s is %+v %s", name, status, failure)
			}
		}
		return nil
	}))
	expectOnce(c, "frames", false, map[string]bool{`{"v":-1,"n":1,"total":-1,"least":-1,"kinds":1}`: true,
		fmt.Sprintf(`{"v":%d,"n":%d,"total":%d,"least":0,"kinds":%[2]d}`, rows-1, rows, rows*(rows-1)/2): true})
	expectOnce(c, "neighbour", true, map[string]bool{fmt.Sprintf(`{"n":%d}`, rows+1): true})
	expectOnce(c, "rises", false, map[string]bool{fmt.Sprintf(`{"n":%d}`, rows+1): true})
	if now := childrenOf(n); !slices.Equal(now, process) {
		t.Fatalf("the connector process was %v, and is %v", process, now)
	}
	t.Logf("result: a frame and a match of %d rows took %v; the connector process has peaked at %d MB",
		rows, time.Since(began).Round(time.Second), peakMB(c, process[0]))
}
