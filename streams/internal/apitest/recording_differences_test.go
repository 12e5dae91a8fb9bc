package streams_test

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/streamstest"
	"github.com/gregorhq/gregor/test/simulation/batchmodel"
)

// Where Java contradicts the batch model, this package differs on purpose. The README lists the cases. A recording of such a
// topology may differ from the step on at which its case arises. The model then has to accept this package's results.

// javaDifference marks the topologies of one case.
type javaDifference struct {
	name       string
	topologies *regexp.Regexp
	isExpiry   bool // WithRocksDBExpiry keeps Java's results
	// arises reports whether a step can be such a case, after the earlier ones.
	arises func(operator batchmodel.Operator, r batchmodel.Record, earlier []batchmodel.Record) bool
}

var javaDifferences = []javaDifference{
	{name: "an unmatched record is final", topologies: regexp.MustCompile(`^(ss-left/|ss-outer/|x/ss-rekeyed-outer|op/ss-named)`),
		arises: func(o batchmodel.Operator, r batchmodel.Record, _ []batchmodel.Record) bool {
			join := o.(batchmodel.Join)
			return r.Now-r.Time > min(join.Before, join.After, join.Grace)
		}},
	{name: "a join keeps partners for the whole grace period", topologies: regexp.MustCompile(`^ss-inner/(b0a|b\d+a0)`), isExpiry: true,
		arises: func(o batchmodel.Operator, r batchmodel.Record, _ []batchmodel.Record) bool {
			return r.Now-r.Time >= o.(batchmodel.Join).Grace
		}},
	{name: "a suppression waits for the whole grace period", topologies: regexp.MustCompile(`^suppress/session`), arises: reachesEndOfSession},
	{name: "a session is open for its whole grace period", isExpiry: true, arises: reachesEndOfSession,
		topologies: regexp.MustCompile(`^(window/|suppress/|x/|x/cogroup-|op/)session`)},
	{name: "a cogroup forgets no records", topologies: regexp.MustCompile(`^(agg/cogroup-tumbling|x/cogroup-sliding)`),
		arises: func(_ batchmodel.Operator, r batchmodel.Record, _ []batchmodel.Record) bool { return r.Now-r.Time > 10 }},
	{name: "a late record stays in its own sliding windows", topologies: regexp.MustCompile(`^(window/|window-final/|x/)sliding`),
		arises: func(o batchmodel.Operator, r batchmodel.Record, _ []batchmodel.Record) bool {
			return r.Now-r.Time > o.(batchmodel.SlidingWindows).Grace
		}},
}

func reachesEndOfSession(o batchmodel.Operator, r batchmodel.Record, earlier []batchmodel.Record) bool {
	sessions := o.(batchmodel.Sessions)
	return slices.ContainsFunc(append(earlier, r), func(e batchmodel.Record) bool { return r.Now-e.Time == sessions.Gap+sessions.Grace })
}

// standIns have the same windows as topologies whose results do not show which records they are made from.
var standIns = map[string]string{"x/session-count": "window/session10-g10", "x/session-groupBy": "window/session10-g10",
	"x/sliding-count": "window/sliding15-g10"}

// modelOf returns the operator of a marked topology.
func modelOf(name string) batchmodel.Operator {
	n := func(mark string) int64 { return int64(number(name, mark)) }
	switch {
	case strings.HasPrefix(name, "ss-"):
		isOuter := strings.HasPrefix(name, "ss-outer")
		return batchmodel.Join{Before: n("/b"), After: n("a"), Grace: n("g"), KeepsLeft: !strings.HasPrefix(name, "ss-inner"), KeepsRight: isOuter}
	case strings.Contains(name, "/ss-"):
		return batchmodel.Join{Before: 10, After: 10, Grace: 5, KeepsLeft: true, KeepsRight: strings.HasSuffix(name, "outer")}
	case strings.Contains(name, "session10"):
		return batchmodel.Sessions{Gap: 10, Grace: n("-g"), IsFinal: strings.HasPrefix(name, "suppress")}
	case strings.Contains(name, "session"):
		return batchmodel.Sessions{Gap: 10, Grace: 10}
	case strings.Contains(name, "sliding15"):
		return batchmodel.SlidingWindows{Size: 15, Grace: n("-g"), IsFinal: strings.HasPrefix(name, "window-final")}
	case strings.Contains(name, "sliding"):
		return batchmodel.SlidingWindows{Size: 15, Grace: 10}
	}
	return batchmodel.TimeWindows{Size: 20, Advance: 20, Grace: 10}
}

var (
	recordedID     = regexp.MustCompile(`[lr]\d+|null`)
	recordedWindow = regexp.MustCompile(`^(.*)@(\d+)/(\d+)$`)
)

// modelRun translates the steps of a recording. It also returns the record of each step, even if the operator ignores it.
func modelRun(r recording) (run batchmodel.Run, byStep []batchmodel.Record) {
	_, isJoin := modelOf(r.Name).(batchmodel.Join)
	countsNulls := !isJoin && !strings.Contains(r.Name, "sliding") && r.Name != "x/session-reduce"
	now := int64(0)
	run.IsInOrder = true
	for i, s := range r.Steps {
		now = max(now, s.Time)
		record := batchmodel.Record{ID: fmt.Sprint("null", i), Key: printed(s.Key), Time: s.Time, Now: now, Right: s.Topic == "R"}
		if s.Value != nil {
			record.ID = *s.Value
		}
		if s.Topic == "" {
			record.Time = now
		} else if s.Key != nil && (s.Value != nil || countsNulls) {
			run.Records = append(run.Records, record)
		}
		byStep = append(byStep, record)
		for _, out := range s.Out {
			if out.Key != nil && standIns[r.Name] == "" {
				run.Results = append(run.Results, modelResult(out, isJoin, now, run.Records))
			}
		}
	}
	return run, byStep
}

func modelResult(out result, isJoin bool, now int64, records []batchmodel.Record) batchmodel.Result {
	r := batchmodel.Result{Key: *out.Key, Time: out.Time, EmittedAt: now}
	if isJoin {
		r.IDs = strings.Split(strings.ReplaceAll(*out.Value, "null", ""), "+")
		return r
	}
	window := recordedWindow.FindStringSubmatch(*out.Key)
	r.Key, r.Start, r.End = window[1], int64(atoi(window[2])), int64(atoi(window[3]))
	if out.Value == nil {
		return r
	}
	// A null value has no id. The likeliest records are those that were the least late.
	nulls := slices.DeleteFunc(slices.Clone(records), func(e batchmodel.Record) bool {
		return !strings.HasPrefix(e.ID, "null") || e.Key != r.Key || e.Time < r.Start || e.Time > out.Time
	})
	slices.SortStableFunc(nulls, func(a, b batchmodel.Record) int { return cmp.Compare(a.Now-a.Time, b.Now-b.Time) })
	for _, id := range recordedID.FindAllString(*out.Value, -1) {
		if id == "null" && len(nulls) > 0 {
			id, nulls = nulls[0].ID, nulls[1:]
		}
		r.IDs = append(r.IDs, id)
	}
	return r
}

// excusingDifferences returns the marked cases that have arisen up to a step of a recording.
func excusingDifferences(r recording, hasJavaExpiry bool, step int) (names []string) {
	for _, d := range javaDifferences {
		if !d.topologies.MatchString(r.Name) || d.isExpiry && hasJavaExpiry {
			continue
		}
		_, records := modelRun(r)
		for i, record := range records[:step+1] {
			if d.arises(modelOf(r.Name), record, records[:i:i]) {
				names = append(names, d.name)
				break
			}
		}
	}
	return names
}

// checkExcused lets the model check this package's results for the input of a recording.
func checkExcused(t *testing.T, r recording, opts []streams.BuilderOption) error {
	r.Name = cmp.Or(standIns[r.Name], r.Name)
	if slices.ContainsFunc(javaDifferences, func(d javaDifference) bool { return d.isExpiry && d.topologies.MatchString(r.Name) }) {
		opts = nil
	}
	return checkWithModel(t, r, opts)
}

func checkWithModel(t *testing.T, r recording, opts []streams.BuilderOption) error {
	b := streams.NewBuilder(opts...)
	recorded[family(r.Name)](b, r.Name)
	topology, err := b.Build()
	if err != nil {
		return err
	}
	d := streamstest.NewDriver(t, topology)
	r.Steps = slices.Clone(r.Steps)
	for i, s := range r.Steps {
		if err := feed(d, s); err != nil {
			return err
		}
		r.Steps[i].Out = results(d)
	}
	run, _ := modelRun(r)
	return modelOf(r.Name).Check(run)
}

// Each case must have a recording in which Java's results are wrong, and this package's are right.
func TestJavaContradictsTheModelWhereWeDiffer(t *testing.T) {
	t.Parallel()
	wrong := map[string]int{}
	isMarked := func(name string, _ int) bool {
		return slices.ContainsFunc(javaDifferences, func(d javaDifference) bool { return d.topologies.MatchString(name) })
	}
	read(t, "../../testdata/java-4.4-inmemory.jsonl.gz", isMarked, func(r recording) {
		if losesFinalResult("inmemory", r.Name) {
			return
		}
		if err := checkExcused(t, r, nil); err != nil {
			t.Errorf("%s seed %d: %v", r.Name, r.Seed, err)
		}
		if java, _ := modelRun(r); standIns[r.Name] == "" && modelOf(r.Name).Check(java) != nil {
			if names := excusingDifferences(r, false, len(r.Steps)-1); len(names) > 0 {
				wrong[names[0]]++
			}
		}
	})
	// In the recordings, Java's expiry only makes late records miss a partner. WithRocksDBExpiry shows it for one that is on time.
	onTime := recording{Name: "ss-inner/b0a20g5", Steps: []step{{Topic: "L", Key: s("a"), Value: s("l0"), Time: 0},
		{Topic: "L", Key: s("b"), Value: s("l1"), Time: 25}, {Topic: "R", Key: s("a"), Value: s("r2"), Time: 20}}}
	if checkWithModel(t, onTime, nil) == nil && checkWithModel(t, onTime, []streams.BuilderOption{streams.WithRocksDBExpiry()}) != nil {
		wrong[excusingDifferences(onTime, false, 2)[0]]++
	}
	for _, d := range javaDifferences {
		if t.Logf("%s: Java is wrong in %d recordings", d.name, wrong[d.name]); wrong[d.name] == 0 {
			t.Errorf("the model does not confirm this difference: %s", d.name)
		}
	}
}
