//go:build integration && linux

package sql

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc64"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/sql/sqlreport"
	"github.com/gregorhq/gregor/test/harness"
)

// compare runs the job as a node's continuous query, and on Flink.
func (j job) compare(b *bench) {
	if j.hasTable {
		b.fillAccounts()
	}
	b.judgeThroughput(b.compare(sqlreport.Row{Name: j.name}, j.startOnGregor(b), j.startOnFlink(b)), j.target)
}

func (j job) startOnGregor(b *bench) *side {
	r := j.newRun(b, "gregor")
	script := fmt.Sprintf("SET 'table.exec.source.idle-timeout' = '0'; CREATE TEMPORARY TABLE payments (%s);", j.columns)
	if j.hasTable {
		script += fmt.Sprintf("CREATE TEMPORARY TABLE accounts (%s);", accountColumns)
	}
	script = strings.ReplaceAll(fmt.Sprintf("%s INSERT INTO %s %s", script, r.output, j.query), "payments", r.input)
	return &side{bench: b, name: "Gregor", pid: b.startQuery(script), backlogs: r}
}

func (j job) startOnFlink(b *bench) *side {
	r, flink := j.newRun(b, "flink"), b.openFlink()
	flink.DeclareStream("payments", r.input, j.columns)
	if j.hasTable {
		flink.DeclareTable("accounts", accountColumns)
	}
	flink.Insert(r.output, cmp.Or(j.flinkQuery, j.query))
	return &side{bench: b, name: "Flink", pid: flink.PID(), backlogs: r}
}

// digest stands for a set of results, whatever their order.
type digest struct {
	count int
	sum   uint64
}

var crcTable = crc64.MakeTable(crc64.ECMA)

func (d *digest) add(result []byte) {
	d.count, d.sum = d.count+1, d.sum+crc64.Checksum(result, crcTable)
}

// jobRun has the topics of a job on one system, and checks its results against the job's model.
type jobRun struct {
	*feed
	input, output string
	want          digest // of the latest backlog
}

func (j job) newRun(b *bench, system string) *jobRun {
	r := &jobRun{input: system + "_payments", output: system + "_results"}
	for _, topic := range []string{r.input, r.output} {
		b.measure(b.command("topic", "create", topic, "-p", strconv.Itoa(*partitions), "-c", "retention.ms=-1"))
	}
	r.feed = b.newFeed(r.input, j, j.newModel(r.want.add))
	return r
}

func (r *jobRun) topic() string { return r.output }

func (r *jobRun) prepare() (records int) {
	r.want = digest{}
	return r.feed.prepare(scaled(r.job.records))
}

func (r *jobRun) await(reader *kgo.Client) (time.Time, error) {
	ctx, cancel := context.WithTimeout(r.Context(), harness.Patience)
	defer cancel()
	var got digest
	for got.count < r.want.count && ctx.Err() == nil {
		reader.PollFetches(ctx).EachRecord(func(result *kgo.Record) { got.add(result.Value) })
	}
	if got != r.want {
		return time.Time{}, fmt.Errorf("there are %d results with the checksum %x, want %d with %x", got.count, got.sum, r.want.count, r.want.sum)
	}
	return time.Now(), nil
}
