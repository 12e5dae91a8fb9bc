//go:build integration && deploys

package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var previousCounts = flag.String("previous-counts", "", "path of testdata/counts, built with the library of the previous release")

const (
	deployedPods = 3
	countedKeys  = 12
	// killedDeploy is the index of the deploy in which an instance gets SIGKILL.
	killedDeploy = 3
)

// Three instances start with a released library, and are deployed again and again under live input. As in Kubernetes, only
// their probes say when a deploy goes on.
func TestDeploysFollowTheProbe(t *testing.T) {
	if *previousCounts == "" {
		t.Fatal(`run this test with "make streams-deploys"`)
	}
	today := buildToday(t, "counts")
	additions := strings.Fields("store filter repartition store filter store repartition filter store filter")
	for name, test := range map[string]struct {
		strategy  func(d *deployment, kills bool)
		protocol  string
		additions []string
	}{
		"rolling":         {(*deployment).roll, "streams", additions},
		"recreate":        {(*deployment).recreate, "streams", additions},
		"rolling-classic": {(*deployment).roll, "classic", []string{"filter", "store", "repartition", "store"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t, *previousCounts, test.protocol)
			d.recreate(false)
			d.awaitCounts()
			d.program = today
			for i, addition := range test.additions {
				began := time.Now()
				d.additions = append(d.additions, addition)
				test.strategy(d, i == killedDeploy)
				d.awaitCounts()
				t.Logf("deploy %d adds a %s: %v", i+1, addition, time.Since(began).Round(100*time.Millisecond))
			}
			t.Logf("%d counts are exact after %d inputs; the longest pause of a key was %v",
				len(d.rows), d.sent.Load()*countedKeys, d.longestPause.Round(100*time.Millisecond))
		})
	}
}

// deployment does what a Deployment of Kubernetes does, and checks the results.
type deployment struct {
	t                         *testing.T
	client                    *kgo.Client
	broker, program, protocol string
	additions                 []string
	pods                      []pod // oldest first

	sent         atomic.Int64 // for each key
	rows         map[string]countedRow
	longestPause time.Duration
}

type pod struct {
	*harness.Process
	address string
}

type countedRow struct {
	first, last, count int64
	seenAt             time.Time
}

func newDeployment(t *testing.T, program, protocol string) *deployment {
	c := harness.NewCluster(t, "../../../bin/gregor")
	node := c.Add().Start()
	c.Run("gregor topic create numbers counts -p 4")
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Address), kgo.ConsumeTopics("counts"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	c.Check(err)
	t.Cleanup(client.Close)
	d := &deployment{t: t, client: client, broker: node.Address, program: program, protocol: protocol, rows: map[string]countedRow{}}
	var sending sync.WaitGroup
	sending.Go(func() { d.send(t.Context()) })
	t.Cleanup(sending.Wait)
	return d
}

func (d *deployment) send(ctx context.Context) {
	for ctx.Err() == nil {
		var records []*kgo.Record
		for key := range countedKeys {
			records = append(records, &kgo.Record{Topic: "numbers", Key: fmt.Append(nil, key), Value: fmt.Append(nil, d.sent.Load()+1)})
		}
		if err := d.client.ProduceSync(ctx, records...).FirstErr(); err != nil && ctx.Err() == nil {
			d.t.Error(err)
		}
		d.sent.Add(1)
		time.Sleep(100 * time.Millisecond)
	}
}

func (d *deployment) start() pod {
	address := harness.Address()
	command := exec.Command(d.program, slices.Concat([]string{d.broker, address, d.protocol}, d.additions)...)
	p := pod{harness.Launch(d.t, command), address}
	d.pods = append(d.pods, p)
	return p
}

func (p pod) isReady() bool {
	response, err := http.Get("http://" + p.address)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// signal removes a pod from the deployment, and does not wait for its exit.
func (d *deployment) signal(p pod, signal syscall.Signal) {
	d.pods = slices.DeleteFunc(d.pods, func(other pod) bool { return other == p })
	if err := p.Signal(signal); err != nil {
		d.t.Fatal(err)
	}
}

// roll is RollingUpdate with maxSurge 1 and maxUnavailable 0. The instance that it kills is the second new one.
func (d *deployment) roll(kills bool) {
	old := slices.Clone(d.pods)
	for i, p := range old {
		next := d.start()
		d.await("the new instance is ready", next.isReady)
		if kills && i == 1 {
			d.signal(next, syscall.SIGKILL)
			d.await("its replacement is ready", d.start().isReady)
		}
		d.signal(p, syscall.SIGTERM)
	}
	d.awaitCleanExits(old)
}

// recreate is Recreate. The instance that it kills is an old one.
func (d *deployment) recreate(kills bool) {
	if kills {
		d.signal(d.pods[0], syscall.SIGKILL)
	}
	old := slices.Clone(d.pods)
	for _, p := range old {
		d.signal(p, syscall.SIGTERM)
	}
	d.awaitCleanExits(old)
	for range deployedPods {
		d.start()
	}
	for _, p := range d.pods {
		d.await("the new instance is ready", p.isReady)
	}
}

func (d *deployment) awaitCleanExits(pods []pod) {
	for _, p := range pods {
		d.await("an old instance has exited", func() bool { return !p.Running() })
		if err := p.Err(); err != nil {
			d.t.Fatalf("an instance has stopped with %v:\n%s", err, p.Tail(2000))
		}
	}
}

// await checks the instances and their results until a condition holds.
func (d *deployment) await(what string, condition func() bool) {
	d.t.Helper()
	harness.Eventually(d.t, what, func() bool {
		for _, p := range d.pods {
			if log := p.Log(); !p.Running() || strings.Contains(log, "Recreate") || strings.Contains(log, "a store lacks input") {
				d.t.Fatalf("an instance has exited, or asks for a remedy:\n%s", log)
			}
		}
		d.readCounts()
		return condition()
	})
}

// awaitCounts waits until each store has counted input of each key that was sent after the call.
func (d *deployment) awaitCounts() {
	goal, stores := d.sent.Load()+2, 1
	for _, addition := range d.additions {
		if addition != "filter" {
			stores++
		}
	}
	d.await("all counts go on", func() bool {
		current := 0
		for _, row := range d.rows {
			if row.last >= goal {
				current++
			}
		}
		return current == stores*countedKeys
	})
}

// readCounts checks that each result follows the last one of its key. Only an added store may begin after the first input.
func (d *deployment) readCounts() {
	ctx, cancel := context.WithTimeout(d.t.Context(), 50*time.Millisecond)
	defer cancel()
	for r := range d.client.PollFetches(ctx).RecordsAll() {
		key, row := string(r.Key), countedRow{seenAt: time.Now()}
		_, err := fmt.Sscan(string(r.Value), &row.first, &row.last, &row.count)
		before, isKnown := d.rows[key]
		isExact := row.count == before.count+1 && row.count == row.last-row.first+1
		if err != nil || !isExact || row.first != 1 && !strings.HasPrefix(key, "added") {
			d.t.Fatalf("%s: the first input, the last one and the count are %s, after the count %d", key, r.Value, before.count)
		}
		if isKnown {
			d.longestPause = max(d.longestPause, row.seenAt.Sub(before.seenAt))
		}
		d.rows[key] = row
	}
}
