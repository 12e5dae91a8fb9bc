//go:build integration

package main

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var unorderedApp = flag.String("unordered-app", "", "path of testdata/alerts, built with a library that does not wait for upstream tasks")

// Both builds read the same input, which stays busy to the end. The log says how much later today's results come.
func TestLiveProgramEmitsTheSame(t *testing.T) {
	if *unorderedApp == "" {
		t.Fatal(`run this test with "make upgrade"`)
	}
	c := harness.NewCluster(t, "../../../bin/gregor")
	node := c.Add()
	node.Start()
	c.Run("gregor topic create payments customers then now -p 3")
	for id, program := range map[string]string{"then": *unorderedApp, "now": buildToday(t, "alerts")} {
		instance := harness.Launch(t, exec.Command(program, node.Address, id))
		harness.Eventually(t, "the instance runs", func() bool { return strings.Contains(instance.Log(), "running") })
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Address), kgo.ConsumeTopics("then", "now"))
	c.Check(err)
	defer client.Close()
	ctx, stop := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	writing.Go(func() { keepPaying(ctx, client) })
	defer writing.Wait()
	defer stop()

	seen := arrivals{}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); {
		seen.read(ctx, client)
	}
	then, now := len(seen[output{"then", "cached"}]), len(seen[output{"now", "cached"}])
	if t.Logf("cached: %d updates then, and %d now", then, now); then == 0 || 4*now > 5*then || 4*then > 5*now {
		t.Error("the cached updates differ by more than one flush")
	}
	for _, kind := range []string{"alert", "window", "join"} {
		t.Log(seen.compare(ctx, t, client, kind))
	}
}

func keepPaying(ctx context.Context, client *kgo.Client) {
	send := func(topic, key, value string) {
		client.Produce(ctx, &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}, nil)
	}
	for i := 1; ctx.Err() == nil; i++ {
		send("payments", fmt.Sprint("p", i), fmt.Sprint("c", i%7))
		send("payments", fmt.Sprint(i%10), "c0")
		if i%20 == 0 {
			send("customers", fmt.Sprint("c", i%7), "row")
		}
		if i%170 == 1 {
			send("payments", fmt.Sprint("theft", i), "thief")
		}
		time.Sleep(50 * time.Millisecond)
	}
}

type output struct{ application, kind string }

// arrivals has the time at which each result first came.
type arrivals map[output]map[string]time.Time

func (a arrivals) read(ctx context.Context, client *kgo.Client) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for r := range client.PollFetches(ctx).RecordsAll() {
		of := output{r.Topic, string(r.Key)}
		if a[of] == nil {
			a[of] = map[string]time.Time{}
		}
		if _, known := a[of][string(r.Value)]; !known {
			a[of][string(r.Value)] = time.Now()
		}
	}
}

// compare waits until both have emitted all results of a kind that either has now, and describes the delays.
func (a arrivals) compare(ctx context.Context, t *testing.T, client *kgo.Client, kind string) string {
	then, now := a[output{"then", kind}], a[output{"now", kind}]
	if len(then) < 5 || len(now) < 5 {
		t.Fatalf("%s: %d results then, and %d now", kind, len(then), len(now))
	}
	all := maps.Clone(then)
	maps.Copy(all, now)
	var delays []time.Duration
	for result := range all {
		hasBoth := func() bool { return !then[result].IsZero() && !now[result].IsZero() }
		harness.Eventually(t, "both have the "+kind+" "+result, func() bool {
			if !hasBoth() {
				a.read(ctx, client)
			}
			return hasBoth()
		})
		delays = append(delays, now[result].Sub(then[result]).Round(time.Millisecond))
	}
	slices.Sort(delays)
	return fmt.Sprintf("%s: %d equal results, later by %v (p50) and %v (p99)", kind, len(all), delays[len(all)/2], delays[len(all)*99/100])
}
