package nexmark

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// Topics are the inputs and the output of one query.
type Topics struct {
	Query
	Cluster    *harness.Cluster
	Prefix     string // of each topic's name
	Partitions int
	// BidRegistry is the URL of a schema registry. With one, the bids are in Avro.
	BidRegistry string
}

// Output returns the name of the topic for results.
func (t Topics) Output() string { return t.Prefix + "results" }

// Create creates the topics, and fills the side input.
func (t Topics) Create() {
	t.create(t.Output(), t.Key != nil)
	for _, table := range t.Reads {
		t.create(t.Prefix+table, table == SideInput)
	}
	if !slices.Contains(t.Reads, SideInput) {
		return
	}
	var rows []*kgo.Record
	for key := range sideInputRows {
		rows = append(rows, &kgo.Record{Topic: t.Prefix + SideInput, Key: []byte(strconv.Itoa(key)), Value: sideInputRow(key)})
	}
	client := t.Cluster.Client()
	defer client.Close()
	t.Cluster.Check(client.ProduceSync(t.Cluster.Context(), rows...).FirstErr())
}

func (t Topics) create(topic string, isCompacted bool) {
	config := "retention.ms=-1"
	if isCompacted {
		config = "cleanup.policy=compact"
	}
	t.Cluster.Run("gregor topic create %s -p %d -c %s", topic, t.Partitions, config)
}

// Write produces the events that the query reads, and returns their number. The client needs kgo.ManualPartitioner.
func (t Topics) Write(client *kgo.Client, in Input) (records int) {
	ctx, promise := t.Cluster.Context(), kgo.AbortingFirstErrPromise(client)
	var schemaID int
	if t.IsInAvro("bid") {
		schemaID = t.registerBids()
	}
	write := func(e Event) {
		if t.IsInAvro(e.Table) {
			var err error
			if e.Value, err = bidInAvro(e.Value, schemaID); err != nil {
				t.Cluster.Fatal(err)
			}
		}
		client.Produce(ctx, &kgo.Record{Topic: t.Prefix + e.Table, Partition: int32(records % t.Partitions), Value: e.Value}, promise.Promise())
		records++
	}
	for e := range in.All() {
		if slices.Contains(t.Reads, e.Table) {
			write(e)
		}
	}
	for i := 0; t.awaitsWatermark && i < len(t.Reads); i++ {
		for n := range 25 * t.Partitions { // enough keys to reach each partition of each step
			write(in.closingEvent(t.Reads[i], n))
		}
	}
	t.Cluster.Check(client.Flush(ctx))
	t.Cluster.Check(promise.Err())
	return records
}

// Await reads results until they are the wanted ones, and returns when the last one came. It compares them only when they can be
// complete, so that it takes little CPU time from the query.
func (q Query) Await(ctx context.Context, client *kgo.Client, in Input, want Rows) (last time.Time, _ error) {
	ctx, cancel := context.WithTimeout(ctx, harness.Patience)
	defer cancel()
	got := results{Query: q, in: in, latest: map[string][]byte{}}
	isAppendOnly := q.Key == nil && !q.byTotals
	for isCompared := true; ctx.Err() == nil; {
		hasNews := got.poll(ctx, client)
		if hasNews {
			last, isCompared = time.Now(), false
		}
		hasEnough := len(got.appended)+len(got.latest) >= len(want)
		if hasEnough && isAppendOnly {
			break
		}
		if hasEnough && !hasNews && !isCompared {
			if slices.Equal(got.rows(), want) {
				return last, nil
			}
			isCompared = true
		}
	}
	if err := got.rows().differenceFrom(want); err != nil {
		return last, fmt.Errorf("%s: %w", q.Name, err)
	}
	return last, nil
}

// results are the values that an output has had.
type results struct {
	Query
	in       Input
	appended [][]byte
	latest   map[string][]byte // by key
}

func (r *results) poll(ctx context.Context, client *kgo.Client) (hasNews bool) {
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	fetches := client.PollFetches(ctx)
	fetches.EachRecord(r.add)
	return fetches.NumRecords() > 0
}

func (r *results) add(record *kgo.Record) {
	switch {
	case r.awaitsWatermark && isOfClosingEvent(record.Value): // the next input has closed its window
	case r.Key == nil:
		r.appended = append(r.appended, record.Value)
	case record.Value == nil:
		delete(r.latest, string(record.Key))
	default:
		r.latest[string(record.Key)] = record.Value
	}
}

// isOfClosingEvent takes a result that begins with an id.
func isOfClosingEvent(result []byte) bool {
	_, rest, _ := bytes.Cut(result, []byte(":"))
	return bytes.IndexByte(rest, ',') < len(strconv.Itoa(firstID))
}

func (r *results) rows() Rows {
	rows := r.rowsOf(r.in, slices.AppendSeq(slices.Clip(r.appended), maps.Values(r.latest)))
	if r.byTotals {
		return rows.totals()
	}
	return rows
}
