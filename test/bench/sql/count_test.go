//go:build integration && linux

package sql

import (
	"fmt"
	"os"
	"os/exec"

	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/bench/targets"
)

// duckDB is told the two columns, so that it neither samples nor converts the others.
const duckDB = `
import duckdb, sys
duckdb.sql("SET enable_progress_bar = false")
duckdb.sql("""CREATE VIEW payments AS FROM read_json('/dev/stdin', format = 'newline_delimited',
    columns = {merchant: 'VARCHAR', status: 'VARCHAR'})""")
print("merchant,n")
for merchant, n in duckdb.sql(sys.argv[1]).fetchall():
    print(f"{merchant},{n}")
`

func (p *payments) countWithGregor() usage {
	answer, u := p.measure(p.command("sql", countQuery, "-o", "csv"))
	p.checkAnswer("gregor sql", answer)
	return u
}

func (p *payments) countWithDuckDB() usage {
	python := os.Getenv("GREGOR_ENGINES")
	if python == "" {
		p.Fatal("DuckDB is not installed; use make bench-sql")
	}
	// With its defaults, librdkafka pauses for up to a second whenever its queue is full, and waits at the end of the topic.
	kcat := exec.CommandContext(p.Context(), "kcat", "-C", "-b", p.node.Address, "-t", "payments", "-e", "-q",
		"-X", "queued.min.messages=10000000", "-X", "queued.max.messages.kbytes=262144", "-X", "fetch.wait.max.ms=10")
	answer, u := p.measure(kcat, exec.CommandContext(p.Context(), python, "-c", duckDB, countQuery))
	p.checkAnswer("DuckDB", answer)
	return u
}

func groupedCount(b *bench) {
	p := b.createPayments()
	p.growTo(scaled(5_000_000))
	var ours, theirs []usage
	systems := []func(){
		func() { ours = append(ours, p.countWithGregor()) },
		func() { theirs = append(theirs, p.countWithDuckDB()) },
	}
	for round := range *rounds {
		for _, run := range steady.Order(systems, round) {
			run()
		}
	}
	own, other := summarize(ours), summarize(theirs)
	rate := func(s summary) float64 { return float64(p.records) / s.seconds.Median }
	times := func(s summary) string {
		return fmt.Sprintf("seconds: %s; CPU seconds: %s, and %s in the node",
			targets.Rounds(s.seconds), targets.Rounds(s.cpuSeconds), targets.Rounds(s.nodeSeconds))
	}
	b.report.AtLeast(fmt.Sprintf("grouped count of %d records of %d bytes", p.records, *size), 1e6, rate(own), " records/s", times(own))
	b.report.AtLeast("speed against kcat piped into DuckDB", 2, rate(own)/rate(other), " times",
		fmt.Sprintf("that pipeline: %.0f records/s; %s", rate(other), times(other)))
	b.report.AtMost("peak resident memory", 200, own.peakMB.Median, " MB", "that pipeline, in MB: "+targets.Rounds(other.peakMB))
}

// memoryOverMoreRecords allows a fifth more, because a longer run meets more of the garbage collector's peaks.
func memoryOverMoreRecords(b *bench) {
	p := b.createPayments()
	peakAt := func(records int) steady.Summary {
		p.growTo(records)
		var all []usage
		for range *rounds {
			all = append(all, p.countWithGregor())
		}
		return summarize(all).peakMB
	}
	few, many := scaled(1_000_000), scaled(10_000_000)
	small, large := peakAt(few), peakAt(many)
	b.report.AtMost(fmt.Sprintf("peak memory for %d records against %d", many, few), 1.2, large.Median/small.Median, " times",
		fmt.Sprintf("in MB: %s against %s, with %d groups", targets.Rounds(large), targets.Rounds(small), len(p.failed)))
}
