//go:build integration && linux

package sql

import (
	"cmp"
	"fmt"
	"runtime"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/bench/targets"
	"github.com/gregorhq/gregor/test/compat/flink/flinksql"
)

// compare runs the job as a node's continuous query, and on Flink.
func (j job) compare(b *bench) {
	if j.hasTable {
		b.fillAccounts()
	}
	records := scaled(j.records)
	ours, theirs := j.startOnGregor(b), j.startOnFlink(b)
	ours.pass(records)
	warmUp, err := steady.Rule{Min: *maxWarmUp / 2, Max: *maxWarmUp, Span: *maxWarmUp / 6}.Warm(func() (steady.Window, error) {
		return theirs.pass(records).Window, nil
	})
	b.check(err)
	for round := range *rounds {
		for _, s := range steady.Order([]*side{ours, theirs}, round) {
			s.passes = append(s.passes, s.pass(records))
		}
	}

	both := func(figure func(pass) float64) string {
		return targets.Rounds(ours.median(figure)) + " and " + targets.Rounds(theirs.median(figure))
	}
	rate := func(p pass) float64 { return p.Rate }
	b.report.AtLeast(j.name+": records/s against Flink", 1.5, ours.median(rate).Median/theirs.median(rate).Median, " times",
		fmt.Sprintf("%s records/s; µs of CPU time per record: %s, and in the node %s; Flink's warm-up took %s", both(rate),
			both(func(p pass) float64 { return p.cpu }), both(func(p pass) float64 { return p.nodeCPU }), targets.WarmUp(warmUp)))
	own, other := ours.peakMB(), theirs.peakMB()
	b.report.AtMost(j.name+": peak resident memory against Flink", 0.25, own/other, " times", fmt.Sprintf("%.0f MB and %.0f MB", own, other))
}

func (j job) startOnGregor(b *bench) *side {
	s := b.newSide("Gregor", j)
	script := fmt.Sprintf("SET 'table.exec.source.idle-timeout' = '0'; CREATE TEMPORARY TABLE payments (%s);", j.columns)
	if j.hasTable {
		script += fmt.Sprintf("CREATE TEMPORARY TABLE accounts (%s);", accountColumns)
	}
	script = strings.ReplaceAll(fmt.Sprintf("%s INSERT INTO %s %s", script, s.output, j.query), "payments", s.input)
	url := "http://" + b.node.HTTP
	b.measure(b.command("sql", script, "--connect", url+"/connect", "--registry", url+"/registry"))
	s.pid = b.connectorProcess()
	return s
}

func (j job) startOnFlink(b *bench) *side {
	s, flink := b.newSide("Flink", j), flinksql.Start(b, b.node.Address)
	flink.Set("parallelism.default", strconv.Itoa(min(runtime.NumCPU(), *partitions)))
	flink.Set("pipeline.object-reuse", "true")
	flink.Set("taskmanager.memory.managed.size", "512m") // as in Flink's distribution; a MiniCluster has a quarter of it
	flink.DeclareStream("payments", s.input, j.columns)
	if j.hasTable {
		flink.DeclareTable("accounts", accountColumns)
	}
	flink.Insert(s.output, cmp.Or(j.flinkQuery, j.query))
	s.pid = flink.PID()
	return s
}
