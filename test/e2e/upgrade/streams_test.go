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

var releasedApps = flag.String("released-app", "", "paths of testdata/payments, built with the streams libraries of releases, with commas")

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
	if *releasedApps == "" {
		t.Fatal(`run this test with "make upgrade"`)
	}
	today := buildToday(t, "payments")
	for released := range strings.SplitSeq(*releasedApps, ",") {
		t.Run(filepath.Base(released), func(t *testing.T) { replaceInstances(t, released, today) })
	}
}

func replaceInstances(t *testing.T, released, today string) {
	c := harness.NewCluster(t, "../../../bin/gregor")
	node := c.Add()
	node.Start()
	c.Run("gregor topic create payments customers totals -p 4")
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Address), kgo.ConsumeTopics("totals"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	c.Check(err)
	defer client.Close()

	paying, stopPaying := context.WithCancel(t.Context())
	defer stopPaying()
	paid := make(chan map[string]int, 1)
	go func() { paid <- pay(paying, t, client) }()
	dirs, instances := []string{t.TempDir(), t.TempDir()}, make([]*harness.Process, 2)
	got := map[string]int{}
	for _, program := range []string{released, today, released, today} {
		for i, dir := range dirs {
			if instances[i] != nil {
				c.Check(instances[i].Stop(harness.Patience))
			}
			instances[i] = harness.Launch(t, exec.Command(program, node.Address, dir))
			harness.Eventually(t, "the instance has a task", func() bool { return strings.Contains(instances[i].Log(), "started") })
			goal := got["c0"] + 20
			harness.Eventually(t, "the counts go on", func() bool { return readTotals(t, client, got)["c0"] >= goal })
		}
	}
	stopPaying()
	want := <-paid
	harness.Retry(t, func() error {
		if !maps.Equal(readTotals(t, client, got), want) {
			return fmt.Errorf("got %v, want %v", got, want)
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
