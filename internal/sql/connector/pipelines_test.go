package connector_test

// A pipeline is two or three queries, of which each later one reads an earlier one's output. It starts from one script, and meets
// some events. Its last output must then equal a single one-off query over the original inputs.

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness"
)

var pipelineCount = flag.Int("pipelines", 3, "how many generated pipelines to compare with their one-off results")

const (
	// Event times are those of the clock, so idle time is real. A long pause outlasts the timeout, the lateness and a window.
	pipelineSettings = "SET 'table.exec.source.idle-timeout' = '2 s';\n"
	pipelineLateness = "(WATERMARK FOR t AS t - INTERVAL '2' SECOND);\n"
	longPause        = 7 * time.Second
	// slowWrite is how long a write may take before the lateness no longer covers it.
	slowWrite = time.Second
	customers = 2000
)

type pipeline struct {
	*site
	generator
	names      []string // upstream first
	scripts    map[string]string
	answer     string
	isUpdating bool
	hasWindows bool

	orders  int
	history []string
	// excuses are the warnings that its events justify. Only after one of the causes may the rows differ.
	excuses, causes []string
}

func TestPipelinesLoseNothingInSilence(t *testing.T) {
	t.Parallel()
	for i := range uint64(*pipelineCount) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			p := &pipeline{site: newSite(t), generator: generator{Rand: rand.New(rand.NewPCG(seed, 1))}, scripts: map[string]string{}}
			p.plan()
			p.start()
			events := []func(){p.pause, p.pause, p.restart}
			if isCalm := seed%3 == 0; !isCalm {
				events = append(events, p.fail, p.expireOffsets, p.expireOffsets, p.backfill, p.runAhead)
			}
			for _, i := range p.Perm(len(events))[:2] {
				events[i]()
				p.catchUp()
				p.write(20, 0)
			}
			p.judge()
		})
	}
}

func (p *pipeline) add(name, declaration, selection string) {
	p.names = append(p.names, name)
	p.scripts[name] = declaration + "CREATE TABLE " + name + " AS " + selection + ";\n"
}

// plan chooses the queries, and puts their clauses together for the answer.
func (p *pipeline) plan() {
	input, joined, conditions := "orders", "", []string{"TRUE"}
	for i, stage := range strings.Fields(p.pick("filter", "filter filter", "table", "table filter")) {
		if stage == "table" {
			condition := p.pick("weight > 0", "label <> 'red'")
			p.add("known", "", "SELECT id, label FROM customers WHERE "+condition)
			joined = " JOIN customers c ON c.id = o.k AND " + condition
			continue
		}
		condition, name := p.pick("o.amount > 1", "MOD(o.id, 5) <> 0", "o.k >= 100"), fmt.Sprint("kept", i)
		p.add(name, "", fmt.Sprintf("SELECT id, k, amount, t FROM %s o WHERE %s", input, condition))
		input, conditions = name, append(conditions, condition)
	}
	list, source, grouping, emit := "o.id, o.amount", "%s", "", ""
	switch kind := p.pick("rows", "rows", "totals", "windows", "windows", "windows", "changes"); kind {
	case "totals":
		list, grouping, p.isUpdating = "MOD(o.k, 7) AS g, COUNT(*) AS n, SUM(o.amount) AS total", " GROUP BY 1", true
	case "windows", "changes":
		list, source = "window_start, MOD(o.k, 3) AS g, COUNT(*) AS n, SUM(o.amount) AS total", "TUMBLE(TABLE %s, DESCRIPTOR(t), INTERVAL '1' SECOND)"
		grouping, p.hasWindows = " GROUP BY window_start, window_end, 2", true
		if kind == "changes" {
			emit, p.isUpdating = " EMIT CHANGES", true
		}
	}
	declaration, lookup := "", ""
	if p.hasWindows {
		declaration = "CREATE TEMPORARY TABLE " + input + pipelineLateness
	}
	if joined != "" {
		lookup = " JOIN known c ON c.id = o.k"
	}
	p.add("result", declaration, fmt.Sprintf("SELECT %s FROM "+source+" o%s%s%s", list, input, lookup, grouping, emit))
	p.answer = fmt.Sprintf("SELECT %s FROM "+source+" o%s WHERE %s%s", list, "orders", joined, strings.Join(conditions, " AND "), grouping)
}

func (p *pipeline) note(format string, args ...any) {
	p.history = append(p.history, fmt.Sprintf(format, args...))
}

func (p *pipeline) start() {
	p.createTopic("orders", 3, "delete")
	p.createTopic("customers", 2, "compact")
	var rows []kgo.Record
	for id := range customers {
		value := fmt.Appendf(nil, `{"id":%d,"label":"%s","weight":%d}`, id, p.pick("red", "green", "blue", "grey"), p.IntN(9))
		rows = append(rows, kgo.Record{Topic: "customers", Partition: int32(id % 2), Key: fmt.Append(nil, id), Value: value})
	}
	p.produce(rows...)
	p.write(60, 0)
	script, isHeld := pipelineSettings, p.IntN(3) == 0
	for i, name := range p.names {
		if script += p.scripts[name]; i == 0 && isHeld {
			script += "PAUSE QUERY " + name + ";\n"
		}
	}
	p.note("%s", script)
	if p.run(script); isHeld {
		time.Sleep(time.Second)
		p.run("RESUME QUERY " + p.names[0])
	}
	p.catchUp()
}

// write adds orders whose time is that of the clock, plus a shift.
func (p *pipeline) write(count int, shift time.Duration) {
	began := time.Now()
	var all []kgo.Record
	for range count {
		p.orders++
		value := fmt.Appendf(nil, `{"id":%d,"k":%d,"amount":%d,"t":"%s"}`, p.orders, p.IntN(customers), 1+p.IntN(9),
			began.Add(shift).UTC().Format("2006-01-02T15:04:05.000Z"))
		all = append(all, kgo.Record{Topic: "orders", Partition: p.skewed(3), Value: value})
	}
	if p.produce(all...); time.Since(began) > slowWrite {
		p.note("a write was slow")
		p.causes = append(p.causes, "too late")
	}
}

func (p *pipeline) catchUp() {
	for _, name := range p.names {
		p.awaitEnd(name)
	}
}

// anyName prefers the queries that others wait for.
func (p *pipeline) anyName() string { return p.names[p.IntN(2*len(p.names)-1)/2] }

func (p *pipeline) pause() {
	name, length := p.anyName(), time.Second
	if p.hasWindows {
		length = longPause
	}
	p.note("pause %s for %v", name, length)
	p.write(20, 0) // idle time goes on from the latest record, which may be old by now
	p.catchUp()
	p.run("PAUSE QUERY " + name)
	p.awaitState(name, "PAUSED")
	p.write(40, 0)
	time.Sleep(length)
	p.run("RESUME QUERY " + name)
}

func (p *pipeline) restart() {
	name := p.anyName()
	p.note("restart %s", name)
	p.write(40, 0)
	p.must(p.call(p.Context(), http.MethodPost, "/connectors/"+name+"/restart?includeTasks=true", nil, nil))
}

// fail stops the query that reads the orders at a record that does not fit, and later lets it skip that.
func (p *pipeline) fail() {
	const skips = "SET 'errors.tolerance' = 'all';\n"
	name := p.names[slices.IndexFunc(p.names, func(name string) bool { return name != "known" })]
	p.note("%s fails", name)
	p.produce(kgo.Record{Topic: "orders", Value: []byte(`{"id":`)})
	p.write(40, 0)
	p.awaitState(name, "FAILED")
	time.Sleep(time.Duration(p.IntN(2)) * longPause)
	p.run(skips + pipelineSettings + p.scripts[name] + "RESUME QUERY " + name)
	p.awaitState(name, "RUNNING")
	p.answer, p.excuses = skips+p.answer, append(p.excuses, "has skipped")
}

// expireOffsets deletes the group of a paused query, as the brokers do after a week.
func (p *pipeline) expireOffsets() {
	name := p.anyName()
	p.note("the offsets of %s expire", name)
	p.run("PAUSE QUERY " + name)
	p.awaitState(name, "PAUSED")
	var config map[string]string
	p.must(p.call(p.Context(), http.MethodGet, "/connectors/"+name+"/config", nil, &config))
	harness.Retry(p, func() error {
		deleted, err := kadm.NewClient(p.cluster.Client).DeleteGroup(p.Context(), config[wire.QueryApplicationOption])
		return cmp.Or(err, deleted.Err)
	})
	p.write(10, 0)
	p.run("RESUME QUERY " + name)
}

func (p *pipeline) backfill() {
	p.note("a backfill")
	p.write(40, -30*24*time.Hour)
	p.causes = append(p.causes, "too late")
}

func (p *pipeline) runAhead() {
	p.note("one clock is fast")
	p.write(3, 20*time.Minute)
	p.excuses = append(p.excuses, "ahead of the clock")
}

// isOver is false for a window that is still ahead of the clock, and so may be open.
func isOver(row string) bool {
	var window struct {
		Start time.Time `json:"window_start"`
	}
	return json.Unmarshal([]byte(row), &window) != nil || time.Until(window.Start) < 10*time.Minute
}

func (p *pipeline) judge() {
	finished := func(rows []string) []string {
		return slices.DeleteFunc(slices.Sorted(slices.Values(rows)), func(row string) bool { return !isOver(row) })
	}
	isIn := func(warning string) func(string) bool {
		return func(part string) bool { return strings.Contains(warning, part) }
	}
	want := finished(p.run(p.answer))
	p.catchUp()
	differs := func() error {
		if got := finished(p.values("result", p.isUpdating)); !slices.Equal(got, want) {
			return fmt.Errorf("got %d rows, want %d", len(got), len(want))
		}
		return nil
	}
	isExplained := func() bool {
		return slices.ContainsFunc(p.progressOf("result").Warnings, func(warning string) bool { return slices.ContainsFunc(p.causes, isIn(warning)) })
	}
	await := func(what string, holds func() bool) {
		for began := time.Now(); !holds(); time.Sleep(200 * time.Millisecond) {
			if time.Since(began) > *patience {
				p.Fatalf("%s: %v, with %+v\n%s\n%s", what, differs(), p.progressOf("result"), strings.Join(p.history, "\n"), p.answer)
			}
		}
	}
	await("the rows differ in silence", func() bool { return differs() == nil || isExplained() })
	if differs() != nil {
		p.must(p.call(p.Context(), http.MethodPost, "/connectors/result/tasks/0/restart", nil, nil))
		await("the warning does not last", func() bool { return p.progressOf("result").Read == 0 && isExplained() })
		p.Log("rows differ, with a lasting warning")
	}
	for _, name := range p.names {
		await(name+" warns without a cause", func() bool {
			return !slices.ContainsFunc(p.progressOf(name).Warnings, func(warning string) bool {
				return !slices.ContainsFunc(slices.Concat(p.excuses, p.causes), isIn(warning))
			})
		})
	}
	if len(want) < 3 {
		p.Errorf("%d rows are too few to prove much", len(want))
	}
}
