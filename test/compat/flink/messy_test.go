//go:build integration

package flink

// Each combination of formats and options reads a topic of messy records, in Gregor and in Flink. Both must write the same records, or
// both must stop. A job of Flink's is costly, so Gregor runs first, and the combinations that it has completed share jobs.

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/big"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/test/compat/flink/flinksql"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	combinations     = flag.Int("combinations", 300, "how many combinations of formats and options read messy records")
	onlyCombinations = flag.String("only-combinations", "", "the numbers of some of them, with commas")
)

const combinationsPerJob, queriesAtOnce = 25, 10

// trial is a combination, and what has become of it.
type trial struct {
	*combination
	ours, theirs error
}

type messyTest struct {
	*harness.Cluster
	client   *kgo.Client
	registry *sr.Client
	flink    *flinksql.Flink
}

func TestMessyRecordsGiveFlinksRecords(t *testing.T) {
	t.Logf("SEED=%d", *seed)
	m := &messyTest{Cluster: harness.StartCluster(t, *gregor, 1)}
	m.client = m.Client()
	defer m.client.Close()
	var err error
	m.registry, err = sr.NewClient(sr.URLs(registryOf(m.Cluster)))
	m.Check(err)
	all := m.generate()
	finished := make(chan *trial, len(all))
	go m.runOnGregor(all, finished)
	defer func() {
		for range finished { // after a fatal error, the queries must end before the test does
		}
	}()

	m.flink = flinksql.Start(t, m.Nodes[0].Address, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC") // the jobs are too short for more
	m.flink.Reset()                                                                                // without checkpoints, a job ends at once
	m.flink.Set("table.local-time-zone", "UTC")
	m.flink.Set("parallelism.default", "1")
	var completed []*trial
	for one := range finished {
		if one.ours != nil {
			m.runOnFlink([]*trial{one})
		} else if completed = append(completed, one); len(completed) == combinationsPerJob {
			m.runOnFlink(completed)
			completed = nil
		}
	}
	if completed != nil {
		m.runOnFlink(completed)
	}
	m.compare(t, all)
}

func (m *messyTest) generate() (all []*trial) {
	var topics []string
	var records []*kgo.Record
	for number := range *combinations {
		if *onlyCombinations != "" && !slices.Contains(strings.Split(*onlyCombinations, ","), fmt.Sprint(number)) {
			continue
		}
		c := &combination{dice: dice{rand.New(rand.NewPCG(*seed, uint64(number)))}, number: number, register: m.register}
		c.chooseSource()
		c.chooseQuery()
		c.generateRecords()
		all, records = append(all, &trial{combination: c}), append(records, c.records...)
		topics = append(topics, c.input(), c.outputOf("gregor"), c.outputOf("flink"))
	}
	for some := range slices.Chunk(topics, 100) {
		created, err := kadm.NewClient(m.client).CreateTopics(m.Context(), 1, 1, nil, some...)
		m.Check(err)
		m.Check(created.Error())
	}
	m.Check(m.client.ProduceSync(m.Context(), records...).FirstErr())
	return all
}

func (m *messyTest) register(subject, text string) encoder {
	registered, err := m.registry.CreateSchema(m.Context(), subject, sr.Schema{Schema: text})
	m.Check(err)
	parsed, err := schema.Parse(schema.Source{Format: schema.Avro, Text: text})
	m.Check(err)
	return func(json string) []byte {
		encoded, err := parsed.Encode([]byte(json), schema.Standard)
		if err != nil {
			m.Fatalf("%s does not fit %s: %v", json, text, err)
		}
		return append(schema.AppendID(nil, registered.ID), encoded...)
	}
}

func (c *combination) outputOf(system string) string { return fmt.Sprint(system, c.number) }

// statements returns the two declarations, and the INSERT.
func (m *messyTest) statements(c *combination, system string) []string {
	brokers, end := fmt.Sprintf(", 'properties.bootstrap.servers' = '%s'", m.Nodes[0].Address), ""
	if system == "flink" {
		end = ", 'scan.bounded.mode' = 'latest-offset'"
	}
	output, registry := c.outputOf(system), registryOf(m.Cluster)
	return []string{
		c.source.declaration(c.input(), c.input(), registry, brokers+end),
		c.sink.declaration(output, output, registry, brokers),
		"INSERT INTO " + output + " " + strings.Replace(c.query, "SOURCE", c.input(), 1),
	}
}

func (m *messyTest) runOnGregor(all []*trial, finished chan<- *trial) {
	defer close(finished)
	var running sync.WaitGroup
	places := make(chan struct{}, queriesAtOnce)
	for _, one := range all {
		places <- struct{}{}
		running.Go(func() {
			defer func() { <-places }()
			if _, one.ours = tryOnGregor(m.Cluster, strings.Join(m.statements(one.combination, "gregor"), ";\n")); one.ours == nil {
				one.ours = m.finishQuery(one.outputOf("gregor"))
			}
			finished <- one
		})
	}
	running.Wait()
}

// finishQuery waits until a query has committed all its input or has failed, and then drops it.
func (m *messyTest) finishQuery(name string) (failure error) {
	err := harness.Await(m.Context(), harness.Patience, func() error {
		var status struct {
			Tasks []struct{ State, Trace string }
		}
		var offsets struct{ Lag struct{ Records *int64 } }
		if err := errors.Join(m.call(http.MethodGet, name+"/offsets?expand=lag", &offsets), m.call(http.MethodGet, name+"/status", &status)); err != nil {
			return err
		}
		if len(status.Tasks) > 0 && status.Tasks[0].State == "FAILED" {
			failure = errors.New(status.Tasks[0].Trace)
		} else if lag := offsets.Lag.Records; lag == nil || *lag > 0 {
			return fmt.Errorf("%s has not read all its input", name)
		}
		return nil
	})
	if err := errors.Join(err, m.call(http.MethodDelete, name, nil)); err != nil {
		m.Error(err)
	}
	return failure
}

func (m *messyTest) call(method, path string, into any) error {
	request, err := http.NewRequestWithContext(m.Context(), method, "http://"+m.Nodes[0].HTTP+"/connect/connectors/"+path, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s %s %v", method, path, response.Status, body, err)
	} else if into == nil {
		return nil
	}
	return json.Unmarshal(body, into)
}

// runOnFlink runs some combinations in one job. If that stops, it finds those at fault by halves.
func (m *messyTest) runOnFlink(job []*trial) {
	var inserts, outputs []string
	for _, one := range job {
		statements := m.statements(one.combination, "flink")
		for _, declaration := range statements[:2] {
			m.flink.Run(strings.Replace(declaration, "CREATE TABLE", "CREATE TABLE IF NOT EXISTS", 1))
		}
		inserts, outputs = append(inserts, statements[2]), append(outputs, one.outputOf("flink"))
	}
	err := m.flink.RunJob("EXECUTE STATEMENT SET BEGIN " + strings.Join(inserts, "; ") + "; END")
	if err == nil || len(job) == 1 {
		job[0].theirs = err
		return
	}
	admin := kadm.NewClient(m.client)
	ends, err := admin.ListEndOffsets(m.Context(), outputs...)
	m.Check(err)
	_, err = admin.DeleteRecords(m.Context(), ends.Offsets())
	m.Check(err)
	m.runOnFlink(job[:len(job)/2])
	m.runOnFlink(job[len(job)/2:])
}

func (m *messyTest) compare(t *testing.T, all []*trial) {
	var topics []string
	for _, one := range all {
		if one.ours == nil && one.theirs == nil {
			topics = append(topics, one.outputOf("gregor"), one.outputOf("flink"))
		}
	}
	written := m.readAll(topics)
	same, records, stopped := 0, 0, 0
	for _, one := range all {
		ours := m.describeAll(written[one.outputOf("gregor")], one.sink.isUpsert)
		theirs := m.describeAll(written[one.outputOf("flink")], one.sink.isUpsert)
		switch {
		case one.ours != nil && one.theirs != nil:
			stopped++
		case one.ours != nil || one.theirs != nil:
			t.Errorf("combination %d: only one has stopped\nGregor: %v\nFlink: %v\n%s", one.number, one.ours, one.theirs, m.inputText(one))
		case !maps.Equal(ours.rows, theirs.rows):
			t.Errorf("combination %d:\nonly Gregor has %s\nonly Flink has %s\n%s", one.number, ours.surplus(theirs), theirs.surplus(ours), m.inputText(one))
		default:
			same, records = same+1, records+len(ours.rows)
		}
	}
	t.Logf("of %d combinations, %d have Flink's records (%d distinct ones), and both stop in %d", len(all), same, records, stopped)
	if stopped > len(all)/2 && len(all) > combinationsPerJob {
		t.Error("so few have completed that the comparison says little")
	}
}

func (m *messyTest) inputText(one *trial) string {
	text := strings.Join(m.statements(one.combination, "gregor"), ";\n")
	for _, r := range one.records {
		text += fmt.Sprintf("\n%#q => %#q", r.Key, r.Value)
	}
	return text
}

// readAll returns the committed records of some topics that no query writes any more.
func (m *messyTest) readAll(topics []string) map[string][]*kgo.Record {
	all := map[string][]*kgo.Record{}
	if topics == nil {
		return all
	}
	admin := kadm.NewClient(m.client)
	starts, err := admin.ListStartOffsets(m.Context(), topics...)
	m.Check(err)
	ends, err := admin.ListEndOffsets(m.Context(), topics...)
	m.Check(err)
	maps.DeleteFunc(ends, func(topic string, end map[int32]kadm.ListedOffset) bool {
		return end[0].Offset == starts[topic][0].Offset
	})
	client := m.Client(kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer client.Close()
	ctx, cancel := context.WithTimeout(m.Context(), harness.Patience)
	defer cancel()
	for len(ends) > 0 {
		fetches := client.PollFetches(ctx)
		m.Check(fetches.Err())
		for _, r := range fetches.Records() {
			if !r.Attrs.IsControl() {
				all[r.Topic] = append(all[r.Topic], r)
			}
			if r.Offset+1 >= ends[r.Topic][0].Offset {
				delete(ends, r.Topic)
			}
		}
	}
	return all
}

// describeAll has each record as text. Of upserts, it has only the current rows.
func (m *messyTest) describeAll(records []*kgo.Record, areUpserts bool) *output {
	described, latest := &committed{Cluster: m.Cluster}, map[string]string{}
	text := func(data []byte, isValue bool) string {
		if data == nil {
			return "null"
		} else if isValue && bytes.HasPrefix(data, []byte(`{"`)) {
			return exactJSON(data)
		}
		return described.describe(data, false)
	}
	rows := map[string]int{}
	for _, r := range records {
		key := text(r.Key, false)
		if areUpserts {
			delete(rows, latest[key])
		}
		latest[key] = key + " => " + text(r.Value, true)
		if r.Value != nil || !areUpserts {
			rows[latest[key]]++
		}
	}
	return &output{rows: rows}
}

// exactJSON sorts the members of objects, and gives equal numbers one notation. Unlike float64, it keeps all digits.
func exactJSON(data []byte) string {
	var parsed any
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&parsed) != nil || decoder.More() {
		return string(data)
	}
	text, _ := json.Marshal(withPlainNumbers(parsed)) // it has just been parsed
	return string(text)
}

func withPlainNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		exact, _ := new(big.Rat).SetString(string(v)) // the decoder has checked it
		places, _ := exact.FloatPrec()
		return json.Number(exact.FloatString(places))
	case []any:
		for i, item := range v {
			v[i] = withPlainNumbers(item)
		}
	case map[string]any:
		for name, member := range v {
			v[name] = withPlainNumbers(member)
		}
	}
	return v
}
