package streams_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/test/simulation/batchmodel"
)

var (
	firstBatchSeed = flag.Uint64("batch-seed", 1, "the first seed of TestResultsAreThoseOfABatchJob")
	batchSeeds     = flag.Uint64("batch-seeds", 20, "how many seeds it runs")
)

// Each seed draws a topology and an input, and runs them live and as a backlog. The tasks have different speeds, and now and
// then restart from their changelogs, which brokers have compacted and cut as far as they may.
func TestResultsAreThoseOfABatchJob(t *testing.T) {
	t.Parallel()
	for seed := *firstBatchSeed; seed < *firstBatchSeed+*batchSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			runBatchSeed(t, seed, true)
			runBatchSeed(t, seed, false)
		})
	}
}

func runBatchSeed(t *testing.T, seed uint64, isLive bool) {
	random := rand.New(rand.NewPCG(seed, 4))
	config := streams.Config{ApplicationID: "app", ExactlyOnce: random.IntN(3) > 0, IdleTimeout: millis(2000 * random.Int64N(2))}
	var opts []streams.BuilderOption
	stores := []string{"in memory", "in memory", "in memory", "in memory", "in Pebble", "in Pebble", "on disk"}[random.IntN(7)]
	if stores != "in memory" {
		opts = append(opts, streams.WithDefaultBackend(diskstore.Pebble))
	}
	if stores == "on disk" {
		config.StateDir = t.TempDir()
	}
	c := newChain(random, opts...)
	topology, err := c.b.Build()
	if err != nil {
		t.Fatal(err, c)
	}
	today, partitions := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), []int32{1, 3, 3}[random.IntN(3)]
	start := today.AddDate(-random.IntN(2), 0, 0)
	input := c.input(start, config.IdleTimeout)
	fail := func(err any) {
		t.Helper()
		t.Fatalf("%v\n-batch-seed %d: live %v, %s, %d partitions, exactly once %v, idle timeout %v, from %v%v",
			err, seed, isLive, stores, partitions, config.ExactlyOnce, config.IdleTimeout, start.Year(), c)
	}

	var sim *streams.Simulation
	config.Errors.OnLate = func(e *streams.RecordError) streams.ErrorAction {
		if !strings.HasPrefix(e.Node, "table-") {
			sim.Note("late", c.current)
		}
		return streams.Skip
	}
	sim = streams.NewSimulation(t, random, topology, config, partitions, today)
	defer sim.Close()
	for _, r := range input {
		for isLive && sim.Now.Sub(today) < r.due {
			sim.Step(min(max(r.due-sim.Now.Sub(today), 200*time.Millisecond), time.Second))
		}
		m := engine.Message{Topic: r.topic, Partition: -1, Key: []byte(r.Key), Value: []byte(r.ID), Timestamp: r.Time}
		if r.Deletes {
			m.Value = nil
		}
		sim.Write(m)
	}
	finish := func(until int64) {
		for steps := 0; sim.Unfinished(until) != ""; steps++ {
			if steps == 3000 {
				fail(sim.Unfinished(until))
			}
			sim.Step(millis(200 + 20*min(int64(steps), 40)))
		}
	}
	if config.IdleTimeout == 0 {
		finish(0)
		sim.SetIdleTimeout(2 * time.Second)
	}
	for range len(c.stages) + 1 { // an operator that nothing waits for forgets in a restart that it holds results
		finish(batchmodel.Forever)
		for range 20 {
			sim.Step(time.Second)
		}
	}
	finish(batchmodel.Forever)
	if err := c.check(sim, input); err != nil {
		fail(err)
	}
}

// check compares each stage with the model. Its records are the results of the stage before it.
func (c *chain) check(sim *streams.Simulation, input []batchInput) error {
	dropped := map[string]bool{}
	for _, r := range sim.Read("late") {
		dropped[string(r.Value)] = true
	}
	recordsOf := func(topic string) (records []batchmodel.Record) {
		for _, r := range input {
			if r.topic == topic {
				records = append(records, r.Record)
			}
		}
		return records
	}
	records := recordsOf("in")
	for _, s := range c.stages {
		records = slices.DeleteFunc(records, func(r batchmodel.Record) bool { return s.filters && !passesFilter(r.ID) })
		run := batchmodel.Run{Records: append(records, recordsOf(s.name+"-side")...), Until: batchmodel.Forever, ReportsLate: s.reportsLate}
		nowOf := map[string]int64{}
		for i := range run.Records {
			r := &run.Records[i]
			if r.Dropped, nowOf[r.ID] = dropped[r.ID], r.Now; s.rekeys && !r.Right || s.rekeysSide && r.Right {
				r.Key = newKeyOf(r.Key, r.ID)
			}
		}
		records = nil
		for _, out := range sim.Read(s.name) {
			result := parseResult(string(out.Key), string(out.Value), out.Timestamp.UnixMilli())
			run.Results = append(run.Results, result)
			records = append(records, batchmodel.Record{ID: idOf(s, string(out.Value)), Key: result.Key, Time: result.Time,
				Now: max(s.nowOf(result, nowOf), result.Time)})
		}
		if err := s.model.Check(run); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

func parseResult(key, value string, at int64) batchmodel.Result {
	fields := strings.SplitN(value, " ", 3)
	result := batchmodel.Result{Key: key, Start: int64(atoi(fields[0])), End: int64(atoi(fields[1])), Time: at, EmittedAt: batchmodel.Forever}
	if fields[2] != "" {
		result.IDs = strings.Split(fields[2], ",")
	}
	return result
}

// nowOf returns how far the input had come when a result was sure to follow. That an operator has held it back since then
// does not make it late for the next one.
func (s *stage) nowOf(result batchmodel.Result, byID map[string]int64) int64 {
	var times []int64
	for i, id := range result.IDs {
		if isRow := s.sideIsTable && i == 1; id != "" && !isRow {
			times = append(times, byID[id])
		}
	}
	switch {
	case len(times) == 0:
		return 0
	case s.hasSide:
		return slices.Max(times)
	}
	return slices.Min(times)
}
