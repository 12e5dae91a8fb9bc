package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// checker reads the output topics continuously and compares them with the inputs.
type checker struct {
	mu      sync.Mutex
	sent    []time.Time            // when each input was sent
	seen    map[string]map[int]int // occurrence counts, by topic and input
	sets    map[string][]byte
	totals  map[string]string // latest total for each key
	delays  []time.Duration   // time from sending each input to its first record in the copies topic
	output  output            // empty with -at-least-once
	failure error
}

func newChecker() *checker {
	return &checker{seen: map[string]map[int]int{copies.Name(): {}, joined.Name(): {}}, sets: map[string][]byte{}, totals: map[string]string{}}
}

// send registers a new input and returns it. Inputs are consecutive numbers.
func (c *checker) send() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent = append(c.sent, time.Now())
	return len(c.sent) - 1
}

func (c *checker) read(ctx context.Context, newClient func(...kgo.Opt) (*kgo.Client, error)) error {
	client, err := newClient(kgo.ConsumeTopics(copies.Name(), joined.Name(), sets.Name(), totals.Name()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read results: %w", err)
		}
		c.mu.Lock()
		fetches.EachRecord(c.take)
		c.mu.Unlock()
	}
}

func (c *checker) take(r *kgo.Record) {
	if !*atLeastOnce {
		c.output.add(r)
	}
	if r.Topic == sets.Name() {
		c.takeSet(string(r.Key), r.Value)
		return
	}
	if r.Topic == totals.Name() {
		c.takeTotal(string(r.Key), string(r.Value))
		return
	}
	n, name, _ := strings.Cut(string(r.Value), " ")
	if r.Topic == joined.Name() && name != nameOf(string(r.Key)) {
		c.failure = fmt.Errorf("input %s was joined with %q", n, name)
	}
	i := atoi(n)
	if c.seen[r.Topic][i]++; r.Topic == copies.Name() && c.seen[r.Topic][i] == 1 {
		c.delays = append(c.delays, time.Since(c.sent[i]))
	}
	if !*atLeastOnce && c.seen[r.Topic][i] > 1 {
		c.failure = fmt.Errorf("input %d is in %s more than once", i, r.Topic)
	}
}

// takeSet keeps a group's last set. Without transactions, that may be a former owner's, so the earlier ones count too.
func (c *checker) takeSet(group string, set []byte) {
	if before := c.sets[group]; *atLeastOnce {
		set = append(slices.Clone(set), before[min(len(set), len(before)):]...)
		for i, bits := range before {
			set[i] |= bits
		}
	}
	c.sets[group] = set
}

// takeTotal compares a total with the expected one. A key's inputs are the key itself, key+keys, key+2*keys, …
func (c *checker) takeTotal(key, total string) {
	before := cmp.Or(c.totals[key], "0 0")
	count, _, _ := strings.Cut(before, " ")
	if want := nextTotal(before, atoi(key)+atoi(count)*keys); total != want {
		c.failure = fmt.Errorf("the total of key %s is %q after %q, want %q", key, total, before, want)
	}
	c.totals[key] = total
}

// missing returns the number of missing results, and one of them as an example.
func (c *checker) missing() (count int, example string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.sent {
		for topic, seen := range c.seen {
			if seen[i] == 0 {
				count++
				example = fmt.Sprintf("input %d is not in %s", i, topic)
			}
		}
		if set := c.sets[fmt.Sprint(i%groups)]; !hasBit(set, i/groups) {
			count++
			example = fmt.Sprintf("input %d is not in its set", i)
		}
		if total, _, _ := strings.Cut(c.totals[fmt.Sprint(i%keys)], " "); !*atLeastOnce && atoi(cmp.Or(total, "0")) <= i/keys {
			count++
			example = fmt.Sprintf("input %d is missing from its key's total", i)
		}
	}
	return count, example, c.failure
}

// summary describes how many inputs were processed again, and the delay from an input to its first result.
func (c *checker) summary() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	again := 0
	for _, times := range c.seen[copies.Name()] {
		again += times - 1
	}
	slices.Sort(c.delays)
	at := func(q float64) time.Duration {
		return c.delays[int(float64(len(c.delays)-1)*q)].Round(10 * time.Millisecond)
	}
	return fmt.Sprintf("%d inputs, each of them in every output topic; %d were processed again. Delay from input to result: median %v, 99%% within %v, maximum %v",
		len(c.sent), again, at(0.5), at(0.99), at(1))
}
