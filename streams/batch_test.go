package streams_test

import (
	"flag"
	"fmt"
	"hash/fnv"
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
	config := streams.Config{ApplicationID: "app", AtLeastOnce: random.IntN(3) == 0, IdleTimeout: millis(2000 * random.Int64N(2))}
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
			err, seed, isLive, stores, partitions, !config.AtLeastOnce, config.IdleTimeout, start.Year(), c)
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

// This file makes the topologies and inputs of TestResultsAreThoseOfABatchJob. A record's value is its id. Each stateful
// operator writes its results to a topic, as "start end id,id,…", and passes them on as records with new ids.

type ids = *streams.Stream[string, string]

// stage is a stateful operator with the way to it.
type stage struct {
	name        string // of its results' topic; its second input is name-side
	description string
	model       batchmodel.Operator
	reportsLate bool
	hasSide     bool
	sideIsTable bool
	filters     bool // it gets only a few records, so that it is often quiet
	rekeys      bool
	rekeysSide  bool
}

// chain is a topology of up to three stages.
type chain struct {
	random  *rand.Rand
	b       *streams.Builder
	stages  []*stage
	current string // the id of the record that has last reached an operator
}

func hashOf(text string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(text))
	return h.Sum64() >> 8
}

// keyFor makes some keys rare.
func keyFor(n uint64) string { return string("aaaabbbccdef"[n%12]) }

func passesFilter(id string) bool       { return hashOf("filter"+id)%3 == 0 }
func newKeyOf(_, id string) string      { return keyFor(hashOf("key" + id)) }
func idOf(s *stage, text string) string { return fmt.Sprintf("%x", hashOf(s.name+text)) }

// Times are mostly multiples of this, so that many records are exactly at the end of a window or a grace period.
const grid = 50

func (c *chain) among(steps ...int64) int64 { return grid * steps[c.random.IntN(len(steps))] }
func (c *chain) sometimes() bool            { return c.random.IntN(3) == 0 }
func millis(n int64) time.Duration          { return time.Duration(n) * time.Millisecond }

func newChain(random *rand.Rand, opts ...streams.BuilderOption) *chain {
	c := &chain{random: random, b: streams.NewBuilder(opts...)}
	records := stream(c.b, "in")
	for i, count := 0, 1+random.IntN(3); i < count; i++ {
		s := &stage{name: fmt.Sprint("stage", i), filters: random.IntN(6) == 0, rekeys: random.IntN(2) == 0, rekeysSide: c.sometimes()}
		followsWindows := i > 0 && !c.stages[i-1].hasSide
		c.stages = append(c.stages, s)
		if s.filters {
			records = records.Filter(func(_, id string) bool { return passesFilter(id) })
		}
		records = c.arrive(records, s.rekeys, followsWindows)
		switch kind := random.IntN(8); {
		case kind < 3:
			records = c.join(s, records)
		case kind == 3:
			records = c.lookUp(s, records)
		default:
			records = c.aggregate(s, records.GroupByKey(), i == count-1)
		}
		records = records.WithSerdes(plain, plain)
		records.To(topicOf(s.name))
		records = streams.MapValues(records, func(result string) string { return idOf(s, result) }).WithSerdes(plain, plain)
	}
	return c
}

func (c *chain) arrive(records ids, rekeys, repartitions bool) ids {
	if rekeys {
		records = streams.SelectKey(records, newKeyOf).WithSerdes(plain, plain)
	}
	if rekeys || repartitions {
		records = records.Repartition()
	}
	return records.Peek(func(_, id string) { c.current = id })
}

func (c *chain) join(s *stage, left ids) ids {
	o := batchmodel.Join{Before: c.among(0, 2, 6), After: c.among(0, 3, 12), Grace: c.among(0, 2, 20)}
	if o.After > grid && c.random.IntN(6) == 0 {
		o.Before = -grid
	}
	kind := c.random.IntN(3)
	o.KeepsLeft, o.KeepsRight = kind > 0, kind > 1
	s.model, s.hasSide, s.reportsLate = o, true, c.random.IntN(2) == 0
	var opts []streams.Option
	if s.reportsLate {
		opts = append(opts, streams.WithOnLate())
	}
	right := c.arrive(stream(c.b, s.name+"-side"), s.rekeysSide, false)
	w := streams.JoinWindow{Before: millis(o.Before), After: millis(o.After)}.WithGrace(millis(o.Grace))
	switch {
	case o.KeepsRight:
		return streams.OuterJoinStreams(left, right, w, pairOf, opts...)
	case o.KeepsLeft:
		return streams.LeftJoinStreams(left, right, w, func(key, l string, r *string) string { return pairOf(key, &l, r) }, opts...)
	}
	return streams.JoinStreams(left, right, w, func(key, l, r string) string { return pairOf(key, &l, &r) }, opts...)
}

func pairOf(_ string, left, right *string) string {
	return "0 0 " + strings.ReplaceAll(printed(left)+","+printed(right), "null", "")
}

func (c *chain) lookUp(s *stage, records ids) ids {
	o := batchmodel.Lookup{Grace: c.among(0, 4, 20)}
	o.History = o.Grace + c.among(0, 10, 200)
	s.model, s.hasSide, s.sideIsTable, s.rekeysSide = o, true, true, false
	updates := stream(c.b, s.name+"-side")
	if c.sometimes() {
		s.description, updates = "repartitioned", updates.Repartition()
	}
	rows := updates.ToTable(kv(s.name).WithHistory(millis(o.History)), streams.WithName("table-"+s.name))
	var opts []streams.Option
	if o.Grace > 0 {
		opts = append(opts, streams.WithJoinGrace(millis(o.Grace)))
	}
	return streams.LeftJoinStreamTable(records, rows, func(key, id string, row *string) string { return pairOf(key, &id, row) }, opts...)
}

func listed(list, id string) string { return list + "," + id }

func (c *chain) aggregate(s *stage, grouped *streams.GroupedStream[string, string], isLast bool) ids {
	emits := []string{"on close", "on close", "suppressed", "cached and suppressed"}
	if isLast {
		emits = append(emits, "updates", "cached updates")
	}
	emit := emits[c.random.IntN(len(emits))]
	isFinal, isCached := !strings.HasSuffix(emit, "updates"), strings.HasPrefix(emit, "cached")
	s.description, s.reportsLate = emit, true
	size, grace := c.among(2, 6, 20), c.among(0, 0, 3, 20)
	var results *streams.Table[streams.Windowed[string], string]
	if kind := c.random.IntN(4); kind == 0 {
		s.model = batchmodel.Sessions{Gap: size, Grace: grace, IsFinal: isFinal}
		windows, rows := grouped.WindowedBySession(streams.Sessions(millis(size)).WithGrace(millis(grace))), streams.NewSessionStore(s.name, plain, plain)
		if emit == "on close" {
			windows = windows.EmitOnWindowClose()
		} else if isCached {
			rows = rows.WithCaching()
		}
		results = streams.ReduceBySession(windows, listed, rows)
	} else {
		windows, rows := grouped.WindowedBySliding(streams.Sliding(millis(size)).WithGrace(millis(grace))), streams.NewWindowStore(s.name, plain, plain)
		s.model = batchmodel.SlidingWindows{Size: size, Grace: grace, IsFinal: isFinal}
		if advance := size / int64(max(kind-1, 1)); kind > 1 {
			windows = grouped.WindowedBy(streams.Hopping(millis(size), millis(advance)).WithGrace(millis(grace)))
			s.model = batchmodel.TimeWindows{Size: size, Advance: advance, Grace: grace, IsFinal: isFinal}
		}
		if emit == "on close" {
			windows = windows.EmitOnWindowClose()
		} else if isCached {
			rows = rows.WithCaching()
		}
		results = streams.ReduceByWindow(windows, listed, rows)
	}
	if strings.HasSuffix(emit, "suppressed") {
		results = results.Suppress(streams.UntilWindowCloses(streams.BufferConfig{}))
	}
	return streams.Process(results.ToStream(), func() streams.Processor[streams.Windowed[string], string, string, string] {
		return &windowWriter{}
	})
}

// windowWriter turns the updates of windows into results, also their deletions.
type windowWriter struct {
	c *streams.ProcessorContext[string, string]
}

func (w *windowWriter) Init(c *streams.ProcessorContext[string, string]) error {
	w.c = c
	return nil
}

func (w *windowWriter) Process(r streams.Record[streams.Windowed[string], string]) error {
	text := fmt.Sprintf("%d %d %s", r.Key.Start.UnixMilli(), r.Key.End.UnixMilli(), r.Value)
	return w.c.Forward(streams.Record[string, string]{Key: r.Key.Key, Value: text, Timestamp: r.Timestamp})
}

func (c *chain) String() string {
	var text strings.Builder
	for _, s := range c.stages {
		fmt.Fprintf(&text, "\n  %T%+v", s.model, *s)
	}
	return text.String()
}

// batchInput is a record with its topic, and the time after the start at which a live run writes it.
type batchInput struct {
	batchmodel.Record
	topic string
	due   time.Duration
}

// input returns records with disorder on both sides of the grace periods, and with pauses. A live application that closes
// idle windows goes on with the wall clock, so that can make a record late too.
func (c *chain) input(start time.Time, idleTimeout time.Duration) (all []batchInput) {
	topics, isTable := []string{"in", "in"}, map[string]bool{}
	for _, s := range c.stages {
		if s.hasSide {
			topics, isTable[s.name+"-side"] = append(topics, s.name+"-side"), s.sideIsTable
		}
	}
	disorderly := []int{1000, 8, 3}[c.random.IntN(3)]
	clock, now, taken := start.UnixMilli(), int64(0), map[string]bool{}
	for i := range 40 * len(topics) {
		clock += c.among(0, 1, 1, 2) + int64(c.random.IntN(20)/19)
		if c.random.IntN(50) == 0 {
			clock += c.among(30, 100, 500)
		}
		r := batchInput{topic: topics[c.random.IntN(len(topics))], due: millis(clock - start.UnixMilli())}
		r.ID, r.Key, r.Time, r.Right = fmt.Sprint("r", i), keyFor(c.random.Uint64()), clock, r.topic != "in"
		if c.random.IntN(disorderly) == 0 {
			r.Time -= c.among(1, 2, 3, 4, 8, 20, 21, 40)
		}
		now = max(now, r.Time)
		if idleTimeout > 0 {
			now = max(now, clock-idleTimeout.Milliseconds())
		}
		r.Now, r.Deletes = now, isTable[r.topic] && c.random.IntN(8) == 0
		if version := fmt.Sprint(r.topic, r.Key, r.Time); !isTable[r.topic] || !taken[version] {
			all, taken[version] = append(all, r), true
		}
	}
	return all
}
