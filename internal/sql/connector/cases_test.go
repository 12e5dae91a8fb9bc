package connector_test

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

var patience = flag.Duration("patience", time.Minute, "how long a case waits for a continuous query's outcome")

// The modes of a query.
const oneOff, continuously, firstVersion, secondVersion = "one-off", "continuous", "version-1", "version-2"

// case_files_test.go describes the files. Select cases as in -run 'Cases/times/weekend'.
func TestCases(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../*/*.cases")
	if err != nil || len(files) == 0 {
		t.Fatal("found no files with cases", err)
	}
	for _, file := range files {
		cases, err := readCases(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range cases {
			t.Run(strings.TrimSuffix(filepath.Base(file), ".cases")+"/"+c.name, func(t *testing.T) {
				t.Parallel()
				r := &caseRun{site: newSite(t), file: file, schemas: map[string]registered{}, written: map[string]int64{},
					clock: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
				r.runSteps(c.steps)
			})
		}
	}
}

// caseRun is a case that is running.
type caseRun struct {
	*site
	file    string
	schemas map[string]registered
	rows    map[string]*connect.Schema // of the steps "types"
	written map[string]int64           // records, by topic
	clock   time.Time
	columns string    // of the next queries with the first plan version
	pending []attempt // of the last query or script
}

// attempt is a query in one mode, or a script.
type attempt struct {
	step
	mode    string
	observe func() observation
}

// observation is the outcome of an attempt so far.
type observation struct {
	outcome
	isRunning bool
	isBehind  bool // it is running, and has input left
}

func (r *caseRun) runSteps(steps []step) {
	verbs := map[string]func(step){"topic": r.topic, "schema": r.register, "types": r.setTypes, "write": r.write,
		"trim": r.trim, "delete": r.deleteTopic, "grow": r.grow, "commit": r.commit,
		"query": r.query, "script": r.script, "columns": r.setColumns, "stored": r.store,
		"await": r.endOf, "restart": r.restart, "status": r.status, "state": r.state, "records": r.checkRecords, "table": r.checkRecords}
	for len(steps) > 0 {
		expectations := slices.IndexFunc(append(slices.Clip(steps), step{}), func(s step) bool { return !s.isExpectation() })
		judged := []string{"query", "script", "stored", "await", "restart", "status", "state", "records", "table"}
		if expectations > 0 || slices.Contains(judged, steps[0].verb) {
			r.judge(steps[:expectations])
		}
		if steps = steps[expectations:]; expectations > 0 {
			continue
		}
		if verbs[steps[0].verb] == nil {
			r.Fatalf("%s:%d: unknown step %s", r.file, steps[0].line, steps[0].verb)
		}
		verbs[steps[0].verb](steps[0])
		steps = steps[1:]
	}
	r.judge(nil)
}

func (r *caseRun) number(s step, option string, usual int) int {
	n, err := strconv.Atoi(cmp.Or(s.options[option], strconv.Itoa(usual)))
	r.must(err)
	return n
}

func (r *caseRun) topic(s step) {
	configs := map[string]*string{"retention.ms": new("-1")}
	for key, value := range s.options {
		configs[key] = &value
	}
	delete(configs, "partitions")
	_, err := kadm.NewClient(r.cluster.Client).CreateTopic(r.Context(), int32(r.number(s, "partitions", 1)), 1, configs, s.words[0])
	r.must(err)
}

func (r *caseRun) trim(s step) {
	var before kadm.Offsets
	before.AddOffset(s.words[0], int32(r.number(s, "partition", 0)), int64(r.number(s, "before", 0)), -1)
	trimmed, err := kadm.NewClient(r.cluster.Client).DeleteRecords(r.Context(), before)
	r.must(cmp.Or(err, trimmed.Error()))
}

func (r *caseRun) deleteTopic(s step) {
	_, err := kadm.NewClient(r.cluster.Client).DeleteTopic(r.Context(), s.words[0])
	r.must(err)
	r.cluster.Client.PurgeTopicsFromClient(s.words[0])
}

func (r *caseRun) commit(s step) {
	offsets := map[admin.TopicPartition]admin.Commit{{Topic: s.words[1]}: {Offset: int64(r.number(s, "offset", 0))}}
	r.must(r.cluster.Admin().Groups.Commit(r.Context(), s.words[0], offsets))
}

func (r *caseRun) grow(s step) {
	r.must(r.cluster.Admin().AddPartitions(r.Context(), s.words[0], r.number(s, "partitions", 0)))
	r.cluster.Client.PurgeTopicsFromClient(s.words[0])
}

func (r *caseRun) register(s step) {
	name, format := s.words[0], strings.ToUpper(s.words[1])
	text := sr.Schema{Schema: s.text()}
	r.must(text.Type.UnmarshalText([]byte(format)))
	stored, err := r.registry.CreateSchema(r.Context(), cmp.Or(s.options["subject"], name), text)
	r.must(err)
	parsed, err := r.schema(r.Context(), schema.Identity{ID: stored.ID})
	r.must(err)
	r.schemas[name] = registered{parsed, stored.ID}
}

func (r *caseRun) write(s step) {
	var records []kgo.Record
	for _, line := range s.body {
		record := kgo.Record{Topic: s.words[0], Partition: int32(r.number(s, "partition", 0))}
		var keyErr, valueErr error
		if key, value, hasKey := strings.Cut(line+" ", " => "); hasKey {
			record.Key, keyErr = r.encode(s.options["key"], key)
			line = strings.TrimSpace(value)
		}
		if line != "" {
			record.Value, valueErr = r.encode(s.options["value"], line)
		}
		if err := errors.Join(keyErr, valueErr); err != nil {
			r.Fatalf("%s:%d: %v", r.file, s.line, err)
		}
		record.Headers = r.headers(s, &record)
		for range r.number(s, "copies", 1) {
			r.clock = r.clock.Add(time.Second)
			record.Timestamp = time.UnixMilli(int64(r.number(s, "time", int(r.clock.UnixMilli()))))
			records = append(records, record)
		}
	}
	r.produce(records...)
	r.written[s.words[0]] += int64(len(records))
}

func (r *caseRun) query(s step) {
	modes := s.words
	if modes == nil {
		modes = []string{oneOff, continuously}
	}
	for _, mode := range modes {
		a := attempt{step: s, mode: mode}
		switch mode {
		case oneOff:
			a.observe = func() observation { return observation{outcome: r.try(s.text())} }
		case continuously, firstVersion, secondVersion:
			a.observe = r.start(s, mode)
		default:
			r.Fatalf("%s:%d: unknown mode %s", r.file, s.line, mode)
		}
		r.pending = append(r.pending, a)
	}
}

// start runs the SELECT at the end of a script as a continuous query.
func (r *caseRun) start(s step, mode string) func() observation {
	script, name := s.text(), fmt.Sprintf("line%d_%s", s.line, strings.ReplaceAll(mode, "-", ""))
	if statements, err := syntax.Parse(script); err == nil {
		at := statements[len(statements)-1].At().Start
		script = script[:at] + "CREATE TABLE " + name + " WITH ('format' = 'json') AS " + script[at:]
	}
	var started outcome
	switch mode {
	case firstVersion:
		r.storeFirstVersion(script+";", r.columns, continuous.JSON)
	case secondVersion:
		started.err = r.createSecondVersion(name, script)
	default:
		started = r.try(script)
	}
	return func() observation {
		if started.err != nil {
			return observation{outcome: started}
		}
		o := r.observe(name)
		o.warnings = append(o.warnings, started.warnings...)
		configs, err := r.cluster.Configs(r.Context(), name)
		r.must(err)
		o.rows = r.values(name, tables.IsCompacted(configs))
		return o
	}
}

// observe returns the warnings of a continuous query, or its error.
func (r *caseRun) observe(name string) observation {
	p := r.progressOf(name)
	if p.failure != "" {
		return observation{outcome: outcome{err: errors.New(p.failure)}}
	}
	return observation{outcome{warnings: p.Warnings, notices: p.Notes}, true, !p.isAtEnd || p.Read < r.inputOf(name)}
}

func (r *caseRun) status(s step) {
	r.pending = append(r.pending, attempt{step: s, observe: func() observation {
		o := r.observe(s.words[0])
		o.isBehind = o.isRunning && !r.progressOf(s.words[0]).isAtEnd // a task that has been restarted has read less
		return o
	}})
}

func (r *caseRun) state(s step) {
	r.awaitState(s.words[0], s.words[1])
	r.pending = append(r.pending, attempt{step: s, observe: func() observation {
		o := r.observe(s.words[0])
		o.isBehind = false
		return o
	}})
}

// inputOf returns how many records have been written to a query's inputs.
func (r *caseRun) inputOf(name string) (records int64) {
	var config map[string]string
	r.must(r.call(r.Context(), http.MethodGet, "/connectors/"+name+"/config", nil, &config))
	for topic := range strings.SplitSeq(config[wire.QueryInputsOption], ",") {
		records += r.written[topic]
	}
	return records
}

// endOf waits until a continuous query has committed all its input.
func (r *caseRun) endOf(s step) { r.awaitEnd(s.words[0]) }

// restart returns once the new task runs.
// restart pauses and resumes a query, since only a pause shows when the old task has ended.
func (r *caseRun) restart(s step) {
	path := "/connectors/" + s.words[0]
	r.must(r.call(r.Context(), http.MethodPut, path+"/pause", nil, nil))
	r.awaitState(s.words[0], "PAUSED")
	r.must(r.call(r.Context(), http.MethodPut, path+"/resume", nil, nil))
	r.await(s, "", func() (bool, error) {
		var status struct{ Tasks []struct{ State string } }
		r.must(r.call(r.Context(), http.MethodGet, path+"/status", nil, &status))
		if len(status.Tasks) == 0 || status.Tasks[0].State == "PAUSED" {
			return true, errors.New("the task is still paused")
		}
		return true, nil
	})
}

func (r *caseRun) setColumns(s step) { r.columns = s.text() }

func (r *caseRun) store(s step) {
	if s.options["version"] == "2" {
		r.must(r.createSecondVersion(s.words[0], s.text()))
		return
	}
	r.storeFirstVersion(s.text()+";", r.columns, cmp.Or(s.options["format"], continuous.JSON))
}

func (r *caseRun) script(s step) {
	o := r.try(s.text())
	r.pending = append(r.pending, attempt{step: s, observe: func() observation { return observation{outcome: o} }})
}

// judge compares the outcomes of the last query or script with the expectations. Without any, it must give nothing.
func (r *caseRun) judge(expectations []step) {
	if len(r.pending) == 0 && len(expectations) > 0 {
		r.Fatalf("%s:%d: no query or script precedes this", r.file, expectations[0].line)
	}
	for _, a := range r.pending {
		want := map[string][]string{}
		for _, isSpecific := range []bool{false, true} {
			for _, e := range expectations {
				if (e.words != nil) == isSpecific && (!isSpecific || slices.Contains(e.words, a.mode)) {
					want[e.verb] = e.body
				}
			}
		}
		r.await(a.step, a.mode, func() (bool, error) {
			o := a.observe()
			if err := o.difference(want); err != nil || !o.isBehind {
				return o.isRunning, err
			}
			return true, errors.New("the query has not read all its input")
		})
	}
	r.pending = nil
}

// await repeats a check until it passes, its result cannot change, or the patience ends.
func (r *caseRun) await(s step, mode string, check func() (mayChange bool, err error)) {
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		mayChange, err := check()
		if err == nil {
			return
		}
		if !mayChange || time.Since(began) > *patience {
			r.Errorf("%s:%d: %s %s: %v", r.file, s.line, s.verb, mode, err)
			return
		}
	}
}

// difference compares an outcome with the bodies of the steps rows, warning, notice and error.
func (o outcome) difference(want map[string][]string) error {
	isIn := func(text string) func(string) bool {
		return func(part string) bool { return strings.Contains(text, part) }
	}
	if (o.err != nil) != (want["error"] != nil) {
		return fmt.Errorf("got the error %v and the rows %s, want the error %q", o.err, o.rows, want["error"])
	}
	for _, part := range want["notice"] {
		if !isIn(strings.Join(o.notices, "\n"))(part) {
			return fmt.Errorf("the notices %q lack %q", o.notices, part)
		}
	}
	for _, part := range want["error"] {
		if !strings.Contains(o.err.Error(), part) {
			return fmt.Errorf("the error lacks %q: %v", part, o.err)
		}
	}
	if o.err != nil {
		return nil
	}
	if err := compareLines(o.rows, want["rows"]); err != nil {
		return err
	}
	for _, part := range want["warning"] {
		if !strings.Contains(strings.Join(o.warnings, "\n"), part) {
			return fmt.Errorf("no warning has %q: %q", part, o.warnings)
		}
	}
	for _, warning := range o.warnings {
		if !slices.ContainsFunc(want["warning"], isIn(warning)) {
			return fmt.Errorf("unexpected warning: %s", warning)
		}
	}
	return nil
}

func compareLines(got, want []string) error {
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if slices.Equal(got, want) {
		return nil
	}
	return fmt.Errorf("got\n\t%.3000s\nwant\n\t%s", strings.Join(got, "\n\t"), strings.Join(want, "\n\t"))
}

func (r *caseRun) checkRecords(s step) {
	r.await(s, "", func() (bool, error) {
		var lines []string
		records := r.records(s.words[0])
		for i, record := range records {
			hasSameKey := func(later kgo.Record) bool { return bytes.Equal(later.Key, record.Key) }
			if s.verb == "table" && slices.ContainsFunc(records[i+1:], hasSameKey) {
				continue
			}
			if record.Value == nil && s.options["tombstones"] == "skip" {
				continue
			}
			line := r.decode(s.options["value"], record.Value)
			if record.Key != nil {
				line = strings.TrimSpace(r.decode(s.options["key"], record.Key) + " => " + line)
			}
			lines = append(lines, line)
		}
		return true, compareLines(lines, s.body)
	})
}
