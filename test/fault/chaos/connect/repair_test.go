//go:build integration

package connect

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/test/harness"
)

var repairRows = flag.Int("repair-rows", 500_000, "rows in the larger table that is repaired")

// TestRepairInLittleMemory gives every tenth row another value without a change event, and kills the node during the repair.
func TestRepairInLittleMemory(t *testing.T) {
	var peaks []int
	for _, rows := range []int{*repairRows / 10, *repairRows} {
		t.Run(strconv.Itoa(rows), func(t *testing.T) { peaks = append(peaks, startRepair(t, rows).run()) })
	}
	if len(peaks) == 2 && peaks[1] > peaks[0]*3/2 {
		t.Errorf("ten times the rows need %d MiB instead of %d", peaks[1], peaks[0])
	}
}

// repair has the table t. Its row 1 gets the live changes.
type repair struct {
	*harness.Cluster
	node     *harness.Node
	database *connecttest.Postgres
	reader   *kgo.Client
	rows     int

	updated map[int]bool // by the repair
	live    int          // the last value of row 1 in the topic
}

const repairTopic = "shop.public.t"

func startRepair(t *testing.T, rows int) *repair {
	r := &repair{database: connecttest.StartPostgres(t), rows: rows, updated: map[int]bool{}}
	r.database.Run(fmt.Sprintf(`CREATE TABLE t (id int PRIMARY KEY, v int, note text);
		INSERT INTO t SELECT n, 0, md5(n::text) FROM generate_series(1, %d) n`, rows))
	r.Cluster, r.node = harness.StartLimited(t, *gregor)
	r.Run("gregor connector create name=shop connector.class=PostgresConnector topic.prefix=shop database.hostname=127.0.0.1 "+
		"database.port=%d database.user=postgres database.dbname=postgres --connect http://%s/connect", r.database.Port, r.node.HTTP)
	client := r.Client()
	defer client.Close()
	var end kadm.ListedOffset
	r.await(func() bool {
		ends, _ := kadm.NewClient(client).ListCommittedOffsets(t.Context(), repairTopic) // the topic may not exist yet
		end = ends[repairTopic][0]
		return end.Offset > int64(rows)
	})
	from := map[string]map[int32]kgo.Offset{repairTopic: {0: kgo.NewOffset().At(end.Offset)}}
	r.reader = r.Client(kgo.ConsumePartitions(from), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	t.Cleanup(r.reader.Close)
	r.change()
	return r
}

// run returns the peak memory of the connectors' process after the kill, in MiB.
func (r *repair) run() int {
	began := time.Now()
	r.database.Run("ALTER TABLE t ALTER v TYPE bigint USING v + (id % 10 = 0)::int")
	r.await(func() bool {
		r.read()
		return len(r.updated) > 0
	})
	r.node.Kill()
	before := len(r.updated)
	r.node.Start()
	changes, longest := r.changeDuringRepair()
	if len(r.updated) != r.rows/10 || before == len(r.updated) || changes == 0 {
		r.Fatalf("the repair has updated %d rows, %d of them before the kill, beside %d live changes", len(r.updated), before, changes)
	}
	r.Logf("repaired in %v, beside %d live changes, of which the slowest took %v", time.Since(began).Round(time.Second), changes, longest)

	began = time.Now()
	r.database.Run("ALTER TABLE t ALTER v TYPE bigint USING v + 0") // read fails at a second update of a row
	r.await(r.isRepairing)
	changes, longest = r.changeDuringRepair()
	if len(r.updated) != r.rows/10 {
		r.Fatalf("after the second repair, %d rows are updated", len(r.updated))
	}
	peak := r.peak()
	r.Logf("the second repair wrote nothing in %v, beside %d live changes of up to %v; the peak is %d MiB",
		time.Since(began).Round(time.Second), changes, longest, peak)
	return peak
}

// changeDuringRepair changes row 1 until the repair has ended. It returns how many changes arrived before that.
func (r *repair) changeDuringRepair() (changes int, longest time.Duration) {
	r.change() // the task has started
	r.await(func() bool {
		began := time.Now()
		r.change()
		if !r.isRepairing() {
			return true
		}
		changes, longest = changes+1, max(longest, time.Since(began).Round(time.Millisecond))
		return false
	})
	r.change()
	return changes, longest
}

// change updates row 1, and reads the topic up to that change.
func (r *repair) change() {
	want := r.live + 1
	r.database.Run(fmt.Sprintf("UPDATE t SET v = %d WHERE id = 1", want))
	r.await(func() bool {
		r.read()
		return r.live == want
	})
}

func (r *repair) read() {
	ctx, cancel := context.WithTimeout(r.Context(), time.Second)
	defer cancel()
	for record := range r.reader.PollFetches(ctx).RecordsAll() {
		var event struct {
			Op    string
			After struct{ ID, V int }
		}
		r.Check(json.Unmarshal(record.Value, &event))
		switch row := event.After; {
		case event.Op == "r": // the end of the snapshot
		case row.ID == 1:
			r.live = row.V
		case event.Op != "u" || row.ID%10 != 0 || row.V != 1 || r.updated[row.ID]:
			r.Fatalf("the event %s is wrong or repeated", record.Value)
		default:
			r.updated[row.ID] = true
		}
	}
}

func (r *repair) await(done func() bool) {
	r.Helper()
	r.Check(harness.AwaitEvery(r.Context(), 50*time.Millisecond, 30*time.Minute, harness.Until("done", done)))
}

func (r *repair) isRepairing() bool {
	var status struct{ Repairs, Mismatches []any }
	r.Check(workertest.Call("GET", "http://"+r.node.HTTP+"/connect/connectors/shop/status", nil, &status))
	if len(status.Mismatches) > 0 {
		r.Fatal(status.Mismatches)
	}
	return len(status.Repairs) > 0
}

func (r *repair) peak() int {
	child := strings.TrimSpace(r.Run("pgrep -P %d", r.node.Process.PID()))
	status, err := os.ReadFile("/proc/" + child + "/status")
	r.Check(err)
	kibibytes, err := strconv.Atoi(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindStringSubmatch(string(status))[1])
	r.Check(err)
	return kibibytes >> 10
}
