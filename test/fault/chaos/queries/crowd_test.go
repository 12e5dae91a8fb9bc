//go:build integration

package queries

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

const crowd = 20

const finalPayments = "CREATE TEMPORARY TABLE payments (WATERMARK FOR at AS at - INTERVAL '30' SECOND);"

var kinds = []string{
	"SELECT * FROM payments WHERE cents > %d",
	"SELECT p.*, a.name FROM payments p JOIN accounts a ON a._key = p.account WHERE cents > %d",
	"SELECT id, COUNT(*) AS n FROM payments WHERE cents > %d GROUP BY id",
	"SELECT account, SUM(cents) AS total FROM HOP(TABLE payments, DESCRIPTOR(at), INTERVAL '30' SECOND, INTERVAL '1' MINUTE) " +
		"WHERE cents > %d GROUP BY account, window_start",
	"SELECT a.id FROM payments a JOIN payments b ON a.id = b.id AND b.at BETWEEN a.at AND a.at + INTERVAL '1' SECOND WHERE a.cents > %d",
}

func TestQueriesShareLittleMemory(t *testing.T) {
	c, n := harness.StartLimited(t, *gregor)
	client := createInputs(c)
	for from := 0; from < *backlog; from += 10_000 {
		c.Check(pay(t.Context(), client, from, min(from+10_000, *backlog)))
	}
	c.Run("gregor connector create --connect http://%s/connect name=neighbour connector.class=DatagenConnector kafka.topic=users "+
		"quickstart=users max.interval=2000", n.HTTP)
	c.Eventually("the connector process", func() bool { return len(childrenOf(n)) == 1 })
	process := childrenOf(n)
	var script strings.Builder
	script.WriteString(finalPayments)
	for i := range crowd {
		fmt.Fprintf(&script, "CREATE TABLE q%d AS "+kinds[i%len(kinds)]+";\n", i, i)
	}
	began := time.Now()
	c.Run("%s", sqlOn(n, script.String()))
	awaitNoLag(c, n, crowd)
	if now := childrenOf(n); !slices.Equal(now, process) {
		t.Fatalf("the connector process was %v, and is %v:\n%s", process, now, n.Process.Tail(4000))
	}
	t.Logf("result: %d queries have read %d records each in %v; the peaks were %d MB for the connector process and %d MB for the node",
		crowd, *backlog, time.Since(began).Round(time.Second), peakMB(c, process[0]), peakMB(c, n.Process.PID()))
	want := map[string]bool{}
	for id := range *backlog {
		if id%97 > 4 {
			want[fmt.Sprintf(`{"id":%d}`, id)] = true
		}
	}
	expectOnce(c, "q4", false, want)

	const settling, watched = 40 * time.Second, 20 * time.Second // the repartition topics are purged meanwhile
	time.Sleep(settling)
	own, nodes := cpuTime(c, process[0]), cpuTime(c, n.Process.PID())
	time.Sleep(watched)
	t.Logf("result: idle, the connector process takes %d%% of a core, and the node %d%%",
		100*(cpuTime(c, process[0])-own)/watched, 100*(cpuTime(c, n.Process.PID())-nodes)/watched)

	for i := crowd; ; i++ {
		out, err := c.Try(sqlOn(n, fmt.Sprintf("CREATE TABLE q%d AS "+kinds[2], i, 95)))
		if err != nil && strings.Contains(out, fmt.Sprintf("the query q%d does not fit into memory", i)) {
			break
		} else if err != nil || i > 20*crowd {
			t.Fatalf("no query was refused for its memory: %v", err)
		}
	}
}

func TestViewsShareLittleMemory(t *testing.T) {
	const views = 10
	c, n := harness.StartWithMemory(t, 512<<20, *gregor)
	client := createInputs(c)
	c.Run("gregor topic alter payments --partitions 8")
	c.Check(pay(t.Context(), client, 0, accounts))
	for i := range views {
		c.Run("%s", sqlOn(n, fmt.Sprintf("CREATE TABLE q%d AS SELECT a.name, COUNT(*) AS n "+
			"FROM payments p JOIN accounts a ON a._key = p.account GROUP BY a.name", i)))
	}
	awaitNoLag(c, n, views)
	process := childrenOf(n)
	for from := accounts; from < accounts+*backlog; from += 10_000 {
		c.Check(pay(t.Context(), client, from, min(from+10_000, accounts+*backlog)))
	}
	awaitNoLag(c, n, views)
	counts, want := map[int]int{}, map[string]bool{}
	for id := range accounts + *backlog {
		counts[id%accounts]++
	}
	for account, count := range counts {
		want[fmt.Sprintf(`{"name":"n%d","n":%d}`, account, count)] = true
	}
	for i := range views {
		expectOnce(c, fmt.Sprint("q", i), true, want)
	}
	if now := childrenOf(n); !slices.Equal(now, process) {
		t.Fatalf("the connector process was %v, and is %v:\n%s", process, now, n.Process.Tail(4000))
	}
	t.Logf("result: the peaks were %d MB for the connector process and %d MB for the node", peakMB(c, process[0]), peakMB(c, n.Process.PID()))
}

func TestStateOfWindowsLevelsOff(t *testing.T) {
	const rounds = 8
	c, n := harness.StartLimited(t, *gregor)
	client := createInputs(c)
	c.Check(pay(t.Context(), client, 0, 1))
	c.Run("%s", sqlOn(n, finalPayments+
		"CREATE TABLE notes AS SELECT id, MAX(CAST(note AS STRING)) AS note "+
		"FROM TUMBLE(TABLE payments, DESCRIPTOR(at), INTERVAL '1' MINUTE) GROUP BY id, window_start"))
	var sizes []int64
	for round := range rounds {
		for from := round * *backlog; from < (round+1)**backlog; from += 10_000 {
			c.Check(pay(t.Context(), client, from+1, from+10_001))
		}
		awaitNoLag(c, n, 1)
		var status struct {
			Tasks []struct {
				Query struct {
					Bytes int64 `json:"state_bytes"`
				}
			}
		}
		_, body := n.Get("/connect/connectors/notes/status")
		c.Check(json.Unmarshal([]byte(body), &status))
		sizes = append(sizes, status.Tasks[0].Query.Bytes)
	}
	t.Logf("result: after each %d records, the state on disk had %v bytes", *backlog, sizes)
	const slack = 4 << 20 // files that wait for their compaction
	if early, late := slices.Max(sizes[:rounds/2]), slices.Min(sizes[rounds-2:]); early == 0 || late > early+early/4+slack {
		t.Error("the state keeps growing")
	}
}

func peakMB(c *harness.Cluster, pid int) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	c.Check(err)
	kB, err := strconv.Atoi(c.Find(string(text), `VmHWM: (\d+)`))
	c.Check(err)
	return kB * 1024 / 1e6
}

func cpuTime(c *harness.Cluster, pid int) time.Duration {
	const userField, tick = 11, 10 * time.Millisecond
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	c.Check(err)
	var user, system int64
	_, err = fmt.Sscan(strings.Join(strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))[userField:], " "), &user, &system)
	c.Check(err)
	return time.Duration(user+system) * tick
}
