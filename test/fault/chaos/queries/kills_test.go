//go:build integration

package queries

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

// One statement for each kind of step. Time moves only with the records, so an outage makes none of them late.
const statements = `SET 'table.exec.source.idle-timeout' = '0';
CREATE TABLE large AS SELECT id FROM payments WHERE cents > 50;
CREATE TABLE named AS SELECT p.id, a.name FROM payments p JOIN accounts a ON a._key = p.account;
CREATE TABLE totals AS SELECT account, COUNT(*) AS n FROM payments GROUP BY account;
CREATE TABLE windows AS SELECT account, MIN(id) AS first, COUNT(*) AS n
  FROM TUMBLE(TABLE payments, DESCRIPTOR(at), INTERVAL '5' SECOND) GROUP BY account, window_start;
CREATE TABLE firsts AS SELECT FLOOR(id / 100) AS hundred FROM payments EMIT FIRST PER FLOOR(id / 100) EVERY INTERVAL '1' DAY;
CREATE TEMPORARY TABLE payments (WATERMARK FOR at AS at - INTERVAL '1' HOUR);
CREATE TABLE pairs AS SELECT a.id, b.id AS next FROM payments a JOIN payments b
  ON a.account = b.account AND b.at BETWEEN a.at + INTERVAL '0.1' SECOND AND a.at + INTERVAL '0.9' SECOND;`

var names = []string{"large", "named", "totals", "windows", "pairs", "firsts"}

const (
	perWindow = 500          // payments
	perGrace  = 30 * 100     // payments in the default lateness
	perStep   = 2 * accounts // payments that are written together
)

func TestEachResultIsWrittenOnce(t *testing.T) {
	chosen := cmp.Or(*seed, rand.Uint64())
	t.Log("seed", chosen)
	binary, err := filepath.Abs(*gregor)
	if err != nil {
		t.Fatal(err)
	}
	c := harness.StartCluster(t, binary, 3)
	client := createInputs(c)
	c.Check(pay(t.Context(), client, 0, perStep))
	c.Run("%s", sqlOn(c.Nodes[0], statements))
	awaitNoLag(c, c.Nodes[0], len(names))

	paying, stopPaying := context.WithCancel(t.Context())
	defer stopPaying()
	paid, ended := perStep, make(chan error, 1)
	go func() {
		var err error
		for ; paying.Err() == nil && err == nil; paid += perStep {
			err = pay(t.Context(), client, paid, paid+perStep)
			time.Sleep(200 * time.Millisecond)
		}
		ended <- err
	}()
	injectFaults(c, rand.New(rand.NewPCG(chosen, 0)))
	stopPaying()
	c.Check(<-ended)

	// The last payments close all windows up to a known one, in every task.
	closed := paid + perWindow - paid%perWindow
	end := closed + perGrace + perWindow/2
	c.Check(pay(t.Context(), client, paid, end))
	awaitNoLag(c, c.Nodes[0], len(names))
	for name, want := range model(closed, end) {
		expectOnce(c, name, name == "totals", want)
	}
}

func injectFaults(c *harness.Cluster, random *rand.Rand) {
	pause := func(most int) { time.Sleep(time.Duration(random.IntN(most*1000)) * time.Millisecond) }
	faults := map[string]func(n *harness.Node){
		"kill a node": func(n *harness.Node) {
			n.Kill()
			pause(15)
			n.Start()
		},
		"kill a connector process": func(n *harness.Node) { signalChildren(n, syscall.SIGKILL) },
		"freeze a node": func(n *harness.Node) {
			c.Check(n.Process.Signal(syscall.SIGSTOP))
			signalChildren(n, syscall.SIGSTOP)
			pause(20)
			signalChildren(n, syscall.SIGCONT)
			c.Check(n.Process.Signal(syscall.SIGCONT))
		},
		"pause a query": func(n *harness.Node) {
			name := names[random.IntN(len(names))]
			c.Eventually("the pause", c.Succeeds(sqlOn(n, "PAUSE QUERY "+name)))
			pause(5)
			c.Eventually("the resumption", c.Succeeds(sqlOn(n, "RESUME QUERY "+name)))
		},
	}
	kinds, counts, began := []string{"kill a node", "kill a connector process", "freeze a node", "pause a query"}, map[string]int{}, time.Now()
	until := func(share time.Duration) {
		for time.Since(began) < *duration*share/3 {
			kind, n := kinds[random.IntN(len(kinds))], random.IntN(len(c.Nodes))
			c.Logf("%v: %s, on node %d", time.Since(began).Round(time.Second), kind, n)
			faults[kind](c.Nodes[n])
			counts[kind]++
			c.Settle()
			pause(20)
		}
	}
	until(1)
	c.Add("--join", c.Nodes[0].Address).Start()
	until(2)
	for _, n := range c.Nodes {
		n.Stop()
		n.Start()
		c.Settle()
	}
	until(3)
	c.Logf("result: in %v, an added node, a rolling restart, and %v", time.Since(began).Round(time.Second), counts)
}

func signalChildren(n *harness.Node, signal syscall.Signal) {
	for _, pid := range childrenOf(n) {
		_ = syscall.Kill(pid, signal) // it may just have ended
	}
}

// model returns the results of each query for the payments before end. The windows of those before closed have ended.
func model(closed, end int) map[string]map[string]bool {
	want := map[string]map[string]bool{}
	add := func(name, format string, args ...any) {
		if want[name] == nil {
			want[name] = map[string]bool{}
		}
		want[name][fmt.Sprintf(format, args...)] = true
	}
	for id := range end {
		account := id % accounts
		add("named", `{"id":%d,"name":"n%d"}`, id, account)
		add("firsts", `{"hundred":%d}`, id/100)
		if id%97 > 50 {
			add("large", `{"id":%d}`, id)
		}
		if id < closed && id%perWindow < accounts {
			add("windows", `{"account":%d,"first":%d,"n":%d}`, account, id, perWindow/accounts)
		}
		if id+accounts < end {
			add("pairs", `{"id":%d,"next":%d}`, id, id+accounts)
		} else {
			add("totals", `{"account":%d,"n":%d}`, account, id/accounts+1)
		}
	}
	return want
}
