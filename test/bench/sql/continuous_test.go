//go:build integration && linux

package sql

import (
	"fmt"
	"runtime"
	"strconv"

	"github.com/gregorhq/gregor/test/bench/sql/sqlreport"
	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/bench/targets"
	"github.com/gregorhq/gregor/test/compat/flink/flinksql"
)

// jvm runs Flink's side of one load after another, so that most of its code is compiled only once.
type jvm struct {
	*flinksql.Flink
	isWarm bool
}

// warmUp is shorter if only the query's own code is new to the JVM.
func (j *jvm) warmUp() steady.Rule {
	if j.isWarm {
		return steady.Rule{Min: *maxWarmUp / 8, Max: *maxWarmUp / 3, Span: *maxWarmUp / 16}
	}
	return steady.Rule{Min: *maxWarmUp / 2, Max: *maxWarmUp, Span: *maxWarmUp / 6}
}

// openFlink gives the JVM to this load. Its peak memory starts again from what remains of the earlier loads.
func (b *bench) openFlink() *flinksql.Flink {
	flink := b.jvm.Flink
	flink.Use(b, b.node.Address)
	b.Cleanup(flink.Reset)
	b.resetPeak(flink.PID())
	b.Logf("Flink begins with %.0f MB", b.peakMB(flink.PID()))
	flink.Set("parallelism.default", strconv.Itoa(min(runtime.NumCPU(), *partitions)))
	flink.Set("pipeline.object-reuse", "true")
	flink.Set("taskmanager.memory.managed.size", "512m") // as in Flink's distribution; a MiniCluster has a quarter of it
	return flink
}

// startQuery returns the process that runs a script's continuous query.
func (b *bench) startQuery(script string) (pid int) {
	url := "http://" + b.node.HTTP
	b.measure(b.command("sql", script, "--connect", url+"/connect", "--registry", url+"/registry"))
	return b.connectorProcess()
}

// compare warms both sides up, and lets them take turns. It completes the row, and adds it to the figures.
func (b *bench) compare(row sqlreport.Row, ours, theirs *side) sqlreport.Row {
	ours.warm()
	warmUp, err := b.jvm.warmUp().Warm(func() (steady.Window, error) { return theirs.warm(), nil })
	b.check(err)
	b.jvm.isWarm = true
	for round := range *rounds {
		for _, s := range steady.Order([]*side{ours, theirs}, round) {
			s.measurePass()
		}
	}
	row.Gregor, row.Flink, row.WarmUp = ours.summary(), theirs.summary(), warmUp
	b.figures.Rows = append(b.figures.Rows, row)
	return row
}

// judgeThroughput reports a row, with a target for its records per second of CPU time.
func (b *bench) judgeThroughput(row sqlreport.Row, target float64) {
	b.report.AtLeast(row.Name+": records per CPU second against Flink, with the node's", target, row.Throughput(), " times", details(row))
}

func details(row sqlreport.Row) string {
	ours, theirs := row.Gregor, row.Flink
	both := func(a, b steady.Summary) string { return targets.Rounds(a) + " and " + targets.Rounds(b) }
	return fmt.Sprintf("%s records/s; µs of CPU time per record: %s, and in the node %s; peak memory: %.0f MB and %.0f MB; Flink's warm-up took %s",
		both(ours.Rate, theirs.Rate), both(ours.CPU, theirs.CPU), both(ours.NodeCPU, theirs.NodeCPU), ours.PeakMB, theirs.PeakMB,
		targets.WarmUp(row.WarmUp))
}
