//go:build integration

package roundtrip

import (
	"context"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/test/harness"
)

func (r *trip) createConnector(name string, config map[string]string) {
	connecttest.Create(r.T, r.url, name, config)
}

func (r *trip) tell(connector, verb string) {
	r.Helper()
	method := map[bool]string{false: "PUT", true: "POST"}[strings.Contains(verb, "restart")]
	r.check(connecttest.Call(method, r.url+"/connectors/"+connector+"/"+verb, nil))
}

type connectorStatus struct {
	Tasks []struct {
		State, Trace, Progress string
		Warnings, Critical     []string
		worker.TableList
	}
	Mismatches []diagnose.Mismatch
	Repairs    []diagnose.Repair
}

func (r *trip) status(connector string) (s connectorStatus) {
	_ = workertest.Call("GET", r.url+"/connectors/"+connector+"/status", nil, &s) // a new connector has none
	return s
}

// failure returns the error of a connector's task, or "".
func (r *trip) failure(connector string) string {
	if tasks := r.status(connector).Tasks; len(tasks) > 0 && tasks[0].State == "FAILED" {
		return tasks[0].Trace
	}
	return ""
}

func (r *trip) stop(connector string) {
	r.tell(connector, "stop")
	connecttest.Eventually(r, func() bool { return len(r.status(connector).Tasks) == 0 }, connector+" has not stopped")
}

// restart leaves no status of the connector's earlier task.
func (r *trip) restart(connector string) {
	r.stop(connector)
	connecttest.Eventually(r, func() bool { return !r.hasTaskStatus(connector) }, connector+" keeps the status of its task")
	r.tell(connector, "resume")
}

// hasTaskStatus reads the workers' topic, because the API hides the tasks of a stopped connector before their status is deleted.
func (r *trip) hasTaskStatus(connector string) (has bool) {
	for _, record := range r.records("connect-status") {
		if string(record.Key) == "status-task-"+connector+"-0" {
			has = record.Value != nil
		}
	}
	return has
}

// requestRepairs gives tables of a stopped source a mismatch.
func (r *trip) requestRepairs(extent host.Extent, tables ...string) {
	var offsets []map[string]any
	for _, table := range tables {
		r.requests++
		mismatch := map[string]any{"number": 1000 * r.requests, "reason": "the test wants it", "automatic": true, "extent": extent}
		offsets = append(offsets, map[string]any{
			"partition": map[string]any{"gregor.mismatch": table}, "offset": map[string]any{"latest": []any{mismatch}},
		})
	}
	r.check(connecttest.Call("PATCH", r.url+"/connectors/source/offsets", map[string]any{"offsets": offsets}))
}

// stableEnds returns the offsets before which partitions have no open transaction, by topic and number.
func (r *trip) stableEnds(topics ...string) map[string]int64 {
	listed, err := r.cluster.ListCommittedOffsets(r.Context(), topics...)
	r.check(err)
	ends := map[string]int64{}
	listed.Each(func(end kadm.ListedOffset) { ends[fmt.Sprint(end.Topic, "/", end.Partition)] = end.Offset })
	return ends
}

// column returns the first column of a query's rows.
func (r *trip) column(query string) []string {
	r.Helper()
	values, err := firstColumn(r.db, query)
	r.check(err)
	return values
}

func firstColumn(db *sql.DB, query string) (values []string, _ error) {
	rows, err := db.Query(query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		values = append(values, "")
		if err := rows.Scan(&values[len(values)-1]); err != nil {
			return nil, err
		}
	}
	return values, rows.Err()
}

// textsIn returns some columns of a table's rows as sorted texts.
func (r *trip) textsIn(db *sql.DB, table string, columns []string) ([]string, error) {
	var shown []string
	for _, name := range columns {
		shown = append(shown, "coalesce("+r.show(name)+", 'NULL')")
	}
	texts, err := firstColumn(db, fmt.Sprintf("SELECT concat_ws('|', %s) FROM %s", strings.Join(shown, ", "), table))
	for i, text := range texts {
		texts[i] = respell(text)
	}
	slices.Sort(texts)
	return texts, err
}

func (r *trip) rowsIn(db *sql.DB, table string, columns ...string) []string {
	r.Helper()
	texts, err := r.textsIn(db, table, columns)
	r.check(err)
	return texts
}

// records returns the committed records of a topic, which may not exist.
func (r *trip) records(topic string) (records []*kgo.Record) {
	ends, _ := r.cluster.ListCommittedOffsets(r.Context(), topic)
	starts, _ := r.cluster.ListStartOffsets(r.Context(), topic)
	unread, from := map[int32]int64{}, map[int32]kgo.Offset{}
	ends.Each(func(end kadm.ListedOffset) {
		if start, _ := starts.Lookup(topic, end.Partition); end.Err == nil && end.Offset > start.Offset {
			unread[end.Partition], from[end.Partition] = end.Offset, kgo.NewOffset().AtStart()
		}
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(r.broker), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	r.check(err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(r.Context(), harness.Patience)
	defer cancel()
	for len(unread) > 0 {
		fetches := client.PollFetches(ctx)
		r.check(fetches.Err())
		for record := range fetches.RecordsAll() {
			if !record.Attrs.IsControl() {
				records = append(records, record)
			}
			if record.Offset+1 >= unread[record.Partition] {
				delete(unread, record.Partition)
			}
		}
	}
	return records
}

// event is a change event as a consumer sees it that knows nothing of Gregor.
type event struct {
	Op            string
	Before, After map[string]any
}

// decoder returns a function that decodes the values of a source. That of a tombstone is zero.
func (r *trip) decoder() func(value []byte) event {
	avro, err := convert.New("AvroConverter", map[string]string{"schema.registry.url": r.registry}, convert.Options{})
	r.check(err)
	return func(value []byte) (e event) {
		if value == nil {
			return e
		}
		if r.converter.class == "AvroConverter" {
			schema, decoded, err := avro.Decode(value)
			r.check(err)
			text, err := convert.ValueText(schema, decoded)
			r.check(err)
			value = []byte(text)
		}
		d := json.NewDecoder(strings.NewReader(string(value)))
		d.UseNumber()
		r.check(d.Decode(&e))
		return e
	}
}

// folded is the last row of each key in a topic.
type folded struct {
	rows    []string // as from textsIn
	balance int      // creations minus deletions
}

// fold takes a column called price for a positive decimal with two places.
func (r *trip) fold(table string, columns []string) (f folded) {
	decode, rows := r.decoder(), map[string]string{}
	for _, record := range r.records(r.topicOf(table)) {
		e := decode(record.Value)
		f.balance += map[string]int{"r": 1, "c": 1, "d": -1}[e.Op]
		if e.After == nil {
			delete(rows, string(record.Key))
			continue
		}
		var texts []string
		for _, name := range columns {
			text := fmt.Sprint(e.After[name])
			if unscaled, err := base64.StdEncoding.DecodeString(text); e.After[name] == nil {
				text = "NULL"
			} else if name == "price" && err == nil {
				text = connect.Decimal{Unscaled: new(big.Int).SetBytes(unscaled), Scale: 2}.String()
			}
			texts = append(texts, text)
		}
		rows[string(record.Key)] = respell(strings.Join(texts, "|"))
	}
	f.rows = slices.Sorted(maps.Values(rows))
	return f
}
