//go:build integration

package main

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var previousApp = flag.String("previous-app", "", "path of testdata/payments, built with the library of the previous release")

func buildToday(t *testing.T, program string) (path string) {
	path = filepath.Join(t.TempDir(), program)
	if out, err := exec.Command("go", "build", "-o", path, "./testdata/"+program).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return path
}

// Two instances are upgraded, rolled back and upgraded again, one after the other, while payments and updates of their
// table keep coming.
func TestStreamApplicationIsReplacedInstanceByInstance(t *testing.T) {
	if *previousApp == "" {
		t.Fatal(`run this test with "make upgrade"`)
	}
	today := buildToday(t, "payments")
	p := startPayments(t, "exactly-once")
	p.replaceInTurn(*previousApp, today, *previousApp, today)
	p.checkTotals()
}

// Version 0.9 runs without transactions by default. The same program continues with its state, and then survives a kill exactly.
func TestStreamApplicationWithDefaultsBecomesExactlyOnce(t *testing.T) {
	if *previousApp == "" {
		t.Fatal(`run this test with "make upgrade"`)
	}
	today := buildToday(t, "payments")
	for name, upgrade := range map[string]func(*payments){
		"instance by instance": func(p *payments) { p.replaceInTurn(today, *previousApp, today) },
		"all at once": func(p *payments) {
			for i := range p.instances {
				p.stop(i)
			}
			p.replaceInTurn(today)
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := startPayments(t, "default")
			p.replaceInTurn(*previousApp)
			upgrade(p)
			p.instances[0].Kill()
			p.start(0, today)
			p.checkTotals()
		})
	}
}

// payments runs two instances of testdata/payments under load, and checks each of their results.
type payments struct {
	t                 *testing.T
	client            *kgo.Client
	broker, guarantee string
	dirs              [2]string
	instances         [2]*harness.Process // nil if stopped

	totals     map[string]int
	stopPaying func() (want map[string]int)
}

func startPayments(t *testing.T, guarantee string) *payments {
	c := harness.NewCluster(t, "../../../bin/gregor")
	node := c.Add()
	node.Start()
	c.Run("gregor topic create payments customers totals -p 4")
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Address), kgo.ConsumeTopics("totals"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	c.Check(err)
	t.Cleanup(client.Close)
	p := &payments{t: t, client: client, broker: node.Address, guarantee: guarantee, totals: map[string]int{}}
	p.dirs = [2]string{t.TempDir(), t.TempDir()}

	paying, stop := context.WithCancel(t.Context())
	paid := make(chan map[string]int, 1)
	go func() { paid <- pay(paying, t, client) }()
	p.stopPaying = func() map[string]int {
		stop()
		return <-paid
	}
	return p
}

// replaceInTurn deploys each program, one instance after the other.
func (p *payments) replaceInTurn(programs ...string) {
	for _, program := range programs {
		for i := range p.instances {
			p.stop(i)
			p.start(i, program)
		}
	}
}

func (p *payments) stop(i int) {
	if p.instances[i] == nil {
		return
	}
	if err := p.instances[i].Stop(harness.Patience); err != nil {
		p.t.Fatal(err)
	}
	p.instances[i] = nil
}

func (p *payments) start(i int, program string) {
	p.instances[i] = harness.Launch(p.t, exec.Command(program, p.broker, p.dirs[i], p.guarantee))
	harness.Eventually(p.t, "the instance has a task", func() bool { return strings.Contains(p.instances[i].Log(), "started") })
	goal := p.totals["c0"] + 20
	harness.Eventually(p.t, "the counts go on", func() bool { return readTotals(p.t, p.client, p.totals)["c0"] >= goal })
}

// checkTotals ends the load.
func (p *payments) checkTotals() {
	want := p.stopPaying()
	harness.Retry(p.t, func() error {
		if !maps.Equal(readTotals(p.t, p.client, p.totals), want) {
			return fmt.Errorf("got %v, want %v", p.totals, want)
		}
		return nil
	})
}

// pay returns the right totals when the context ends.
func pay(ctx context.Context, t *testing.T, client *kgo.Client) map[string]int {
	want := map[string]int{}
	for i := 0; ctx.Err() == nil; i++ {
		customer, now := fmt.Sprint("c", i%11), time.Now()
		record := &kgo.Record{Topic: "payments", Key: fmt.Append(nil, i), Value: []byte(customer), Timestamp: now}
		if i%5 == 0 { // a customer who has yet to pay
			record = &kgo.Record{Topic: "customers", Key: fmt.Append(nil, "new", i), Value: []byte("row"), Timestamp: now}
		} else {
			want[customer]++
			want[customer+"@"+now.UTC().Format(time.TimeOnly)]++
		}
		if err := client.ProduceSync(context.WithoutCancel(ctx), record).FirstErr(); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
		time.Sleep(time.Millisecond)
	}
	return want
}

// readTotals adds the new results. Each has to be one more than the last of its key.
func readTotals(t *testing.T, client *kgo.Client, totals map[string]int) map[string]int {
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	for r := range client.PollFetches(ctx).RecordsAll() {
		totals[string(r.Key)]++
		if want := strconv.Itoa(totals[string(r.Key)]); string(r.Value) != want {
			t.Fatalf("the total of %s is %s, want %s", r.Key, r.Value, want)
		}
	}
	return totals
}
