//go:build integration && queries

package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness"
)

// queryNode is a node with all stored queries.
type queryNode struct {
	*harness.Cluster
	t        *testing.T
	url      string
	registry *sr.Client
	topics   []storedTopic
	queries  []storedQuery
	failures map[string]string // by query
}

func (t storedTopic) isCompacted() bool { return strings.Contains(t.Policy, "compact") }

func startQueryNode(t *testing.T, stored corpus) *queryNode {
	n := &queryNode{Cluster: harness.NewCluster(t, *continuedBy), t: t, topics: stored.Topics, queries: stored.Queries}
	node := n.Add()
	node.Set("connector.memory.bytes=8589934592", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3")
	node.Binary = *storedBy
	node.Start()
	n.url = "http://" + node.HTTP
	var err error
	n.registry, err = sr.NewClient(sr.URLs(n.url + "/registry"))
	n.Check(err)
	client := n.Client()
	defer client.Close()
	n.register(stored.Schemas)
	for _, topic := range n.topics {
		configs := map[string]*string{"cleanup.policy": &topic.Policy, "retention.ms": new("-1")}
		_, err := kadm.NewClient(client).CreateTopic(t.Context(), topic.Partitions, 1, configs, topic.Name)
		n.Check(err)
	}
	return n
}

// register relies on a new registry to number the schemas in their order.
func (n *queryNode) register(schemas []sr.SubjectSchema) {
	harness.Retry(n.t, func() error {
		return n.registry.SetCompatibility(n.Context(), sr.SetCompatibility{Level: sr.CompatNone})[0].Err
	})
	for _, s := range schemas {
		created, err := n.registry.CreateSchema(n.Context(), s.Subject, s.Schema)
		n.Check(err)
		if created.ID != s.ID {
			n.Fatalf("a schema of %s has the id %d instead of %d", s.Subject, created.ID, s.ID)
		}
	}
	n.Check(n.registry.SetCompatibility(n.Context(), sr.SetCompatibility{Level: sr.CompatBackward})[0].Err)
}

func (n *queryNode) writeFirstHalf() {
	n.store(func(q storedQuery) bool { return q.PrecedesRecords })
	n.write(0, func(storedTopic) bool { return true })
	n.store(func(q storedQuery) bool { return !q.PrecedesRecords })
}

func (n *queryNode) store(includes func(storedQuery) bool) {
	for _, q := range n.queries {
		if !includes(q) {
			continue
		}
		config := map[string]string{"connector.class": wire.QueryClass, wire.QueryOption: q.SQL, "sql.from": q.From}
		if q.Tables != "" {
			config[wire.QueryTablesOption] = withPlanVersion(q.Tables)
		}
		harness.Retry(n.t, func() error {
			err := workertest.Call("PUT", n.url+"/connect/connectors/"+q.Name+"/config", config, nil)
			if isRefused := strings.Contains(fmt.Sprint(err), "400 Bad Request"); isRefused {
				return harness.Permanent(err)
			}
			return err
		})
	}
}

// withPlanVersion gives tables the comment of an export. Without it, the release gives their query version 1.
func withPlanVersion(tables string) string {
	if *planVersion == 1 {
		return tables
	}
	return fmt.Sprintf("-- plan version %d\n%s", *planVersion, tables)
}

// write sends one record at a time, and takes turns between the topics by time. The partitions of a batch become readable one after the
// other, so a running query could take the records of the last one for late.
func (n *queryNode) write(half int, includes func(storedTopic) bool) {
	type turn struct {
		record *kgo.Record
		time   int64 // the latest in its topic so far
	}
	var turns []turn
	for _, topic := range n.topics {
		if !includes(topic) {
			continue
		}
		var latest int64
		for _, r := range topic.Halves[half] {
			latest = max(latest, r.Time)
			turns = append(turns, turn{r.in(topic.Name), latest})
		}
	}
	slices.SortStableFunc(turns, func(a, b turn) int { return cmp.Compare(a.time, b.time) })
	client := n.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	defer client.Close()
	for _, next := range turns {
		n.Check(client.ProduceSync(n.Context(), next.record).FirstErr())
	}
}

func (r storedRecord) in(topic string) *kgo.Record {
	record := &kgo.Record{Topic: topic, Partition: r.Partition, Timestamp: time.UnixMilli(r.Time),
		Key: storedBytes(r.Key, r.KeyBytes), Value: storedBytes(r.Value, r.ValueBytes)}
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader(h))
	}
	return record
}

func storedBytes(text *string, data []byte) []byte {
	if text != nil {
		return []byte(*text)
	}
	return data
}

func (n *queryNode) restart(binary string) {
	n.Nodes[0].Stop()
	n.Nodes[0].Binary = binary
	n.Nodes[0].Start()
	n.awaitQueries()
}

// awaitQueries waits until each query has failed, or has committed all its input.
func (n *queryNode) awaitQueries() {
	n.failures = map[string]string{}
	// A query's lag is not read at one instant, so a record that is between two of its topics can escape one look.
	for _, q := range slices.Concat(n.queries, n.queries) {
		harness.Retry(n.t, func() error {
			var status struct {
				Tasks []struct{ State, Trace string }
			}
			var offsets struct{ Lag struct{ Records *int64 } }
			url := n.url + "/connect/connectors/" + q.Name
			if err := workertest.Call("GET", url+"/status", nil, &status); err != nil || len(status.Tasks) == 0 {
				return fmt.Errorf("%s has no task: %v", q.Name, err)
			}
			if task := status.Tasks[0]; task.State == "FAILED" {
				n.failures[q.Name] = cmp.Or(task.Trace, task.State)
				return nil
			}
			delete(n.failures, q.Name)
			err := workertest.Call("GET", url+"/offsets?expand=lag", nil, &offsets)
			if lag := offsets.Lag.Records; err != nil || lag == nil || *lag > 0 || status.Tasks[0].State != "RUNNING" {
				return fmt.Errorf("%s has a lag, and the status %+v: %v", q.Name, status, err)
			}
			return nil
		})
	}
}

func (n *queryNode) configs() map[string]map[string]string {
	all := map[string]map[string]string{}
	for _, q := range n.queries {
		var config map[string]string
		n.Check(workertest.Call("GET", n.url+"/connect/connectors/"+q.Name+"/config", nil, &config))
		all[q.Name] = config
	}
	return all
}

// applyExports gives each query its configuration again, as an export has it. An outdated version accepts no other statement.
func (n *queryNode) applyExports(configs map[string]map[string]string) {
	for name, stored := range configs {
		export, url := maps.Clone(stored), n.url+"/connect/connectors/"+name+"/config"
		maps.DeleteFunc(export, func(key, _ string) bool { return strings.HasPrefix(key, wire.QueryAssignedPrefix) })
		var applied struct{ Config map[string]string }
		if err := workertest.Call("PUT", url, export, &applied); err != nil || !maps.Equal(applied.Config, stored) {
			n.t.Errorf("the export of %s gives the configuration %v instead of %v, and the error %v", name, applied.Config, stored, err)
		}
	}
}

// replaceQueries gives each query that runs its own statement again.
func (n *queryNode) replaceQueries() {
	var commands sync.WaitGroup
	slots := make(chan struct{}, 8)
	for _, q := range n.queries {
		if n.failures[q.Name] != "" {
			continue
		}
		commands.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			command := exec.CommandContext(n.Context(), n.Binary, "sql", "--replace", "--name", q.Name, "--from", q.From,
				"--timeout", harness.Patience.String(), "--connect", n.url+"/connect", "--registry", n.url+"/registry")
			command.Env, command.Stdin = n.Environment(), strings.NewReader(q.SQL)
			if out, err := command.CombinedOutput(); err != nil {
				n.t.Errorf("replace %s: %v\n%s\n%s", q.Name, err, q.SQL, out)
			}
		})
	}
	commands.Wait()
}

// results returns the sorted records of each query. Of a compacted topic, it has only the latest of each key.
func (n *queryNode) results() map[string][]string {
	client := n.Client(kgo.KeepControlRecords(), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	var topics []string
	for _, q := range n.queries {
		topics = append(topics, q.Outputs...)
	}
	configs, err := kadm.NewClient(client).DescribeTopicConfigs(n.Context(), topics...)
	n.Check(err)
	isCompacted := map[string]bool{}
	for _, topic := range configs {
		isCompacted[topic.Name] = slices.ContainsFunc(topic.Configs, func(c kadm.Config) bool {
			return c.Key == "cleanup.policy" && strings.Contains(c.MaybeValue(), "compact")
		})
	}
	records, results := n.readCommitted(client, topics), map[string][]string{}
	for _, q := range n.queries {
		rows := map[string]string{}
		for _, topic := range q.Outputs {
			for i, r := range records[topic] {
				place := fmt.Sprint(topic, " ", i)
				if isCompacted[topic] {
					place = fmt.Sprint(topic, " ", r.Partition, r.Key)
				}
				rows[place] = fmt.Sprintf("%s: %s = %s", topic, n.describe(r.Key), n.describe(r.Value))
				if isCompacted[topic] && r.Value == nil {
					delete(rows, place)
				}
			}
		}
		results[q.Name] = slices.Sorted(maps.Values(rows))
	}
	return results
}

func (n *queryNode) readCommitted(client *kgo.Client, topics []string) map[string][]*kgo.Record {
	ctx, cancel := context.WithTimeout(n.Context(), harness.Patience)
	defer cancel()
	unread := map[string]int64{}
	harness.Retry(n.t, func() error { // the offsets of a transaction can be committed before its records are
		ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topics...)
		stable, stableErr := kadm.NewClient(client).ListCommittedOffsets(ctx, topics...)
		err = cmp.Or(err, stableErr)
		ends.Each(func(end kadm.ListedOffset) {
			if stable[end.Topic][end.Partition].Offset < end.Offset {
				err = fmt.Errorf("%s has an open transaction", end.Topic)
			} else if end.Offset > 0 {
				unread[fmt.Sprint(end.Topic, "/", end.Partition)] = end.Offset
			}
		})
		return err
	})
	client.AddConsumeTopics(topics...)
	records := map[string][]*kgo.Record{}
	for len(unread) > 0 {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				records[r.Topic] = append(records[r.Topic], r)
			}
			if partition := fmt.Sprint(r.Topic, "/", r.Partition); r.Offset+1 >= unread[partition] {
				delete(unread, partition)
			}
		})
		n.Check(ctx.Err())
	}
	return records
}

// describe shows a schema instead of its id, which depends on the order in which the queries wrote their first results.
func (n *queryNode) describe(data []byte) string {
	if data == nil {
		return "nothing"
	}
	if id, rest, err := new(sr.ConfluentHeader).DecodeID(data); err == nil {
		if schema, err := n.registry.SchemaByID(n.Context(), id); err == nil {
			return fmt.Sprintf("%q of %s", rest, schema.Schema)
		}
	}
	return string(data)
}
