//go:build integration

package flink

// Each script in testdata runs in Flink and in Gregor, on a node of its own with the same inputs. Only the addresses are replaced.

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/test/compat/flink/flinksql"
	"github.com/gregorhq/gregor/test/harness"
)

var scripts = []struct {
	name    string
	outputs map[string]int // the number of records that each topic ends with, or of rows for upserts
	upserts bool
}{
	{"json", map[string]int{"out.hourly": 15}, false},
	{"avro", map[string]int{"out.fees": 84}, false},
	{"debezium", map[string]int{"out.countries": 4}, true},
	{"upsert", map[string]int{"out.rated": 218}, true},
	{"set", map[string]int{"out.review": 128, "out.towns": 210}, false},
	{"keys", map[string]int{"out.totals": 12, "out.copied": 36}, true},
	{"precisions", map[string]int{"out.times": 60, "out.numbers": 60, "out.parsed": 60}, false},
	{"precise_keys", map[string]int{"out.seconds": 9, "out.millis": 30}, true},
}

func TestScriptsMoveOver(t *testing.T) {
	ours, theirs := harness.StartCluster(t, *gregor, 1), harness.StartCluster(t, *gregor, 1)
	fillShop(ours)
	fillShop(theirs)
	flink := flinksql.Start(t, theirs.Nodes[0].Address)
	for _, script := range scripts {
		t.Run(script.name, func(t *testing.T) {
			for topic := range script.outputs { // any order
				for _, c := range []*harness.Cluster{ours, theirs} {
					c.Run("gregor topic create %s -p 3", topic)
				}
			}
			runOnGregor(ours, scriptFor(ours, script.name))
			flink.Use(t, theirs.Nodes[0].Address)
			defer flink.Reset()
			text := scriptFor(theirs, script.name)
			statements, err := syntax.Parse(text)
			theirs.Check(err)
			for _, s := range statements {
				if setting, isSetting := s.(*syntax.Set); isSetting {
					flink.Set(setting.Key, setting.Value)
				} else {
					flink.Run(text[s.At().Start:s.At().End])
				}
			}
			if script.name == "upsert" { // only after the first results, so that a lookup would fail
				awaitSameRecords(t, ours, theirs, "out.rated", true, -1)
				changeTiers(ours)
				changeTiers(theirs)
			}
			for topic, count := range script.outputs { // any order
				awaitSameRecords(t, ours, theirs, topic, script.upserts, count)
			}
		})
	}
}

func registryOf(c *harness.Cluster) string { return "http://" + c.Nodes[0].HTTP + "/registry" }

// scriptFor returns a script with the addresses of a node.
func scriptFor(c *harness.Cluster, name string) string {
	text, err := os.ReadFile("testdata/" + name + ".sql")
	c.Check(err)
	return strings.NewReplacer("localhost:9092", c.Nodes[0].Address, "http://localhost:8081", registryOf(c)).Replace(string(text))
}

// committed has the records of a topic so far, as text.
type committed struct {
	*harness.Cluster
	client  *kgo.Client
	upserts bool
	all     map[string]int
	latest  map[string]string // by key
}

func (c *committed) readMore() {
	ctx, cancel := context.WithTimeout(c.Context(), 200*time.Millisecond)
	defer cancel()
	for ctx.Err() == nil {
		for _, r := range c.client.PollFetches(ctx).Records() {
			key := c.describe(r.Key, false)
			if r.Key != nil {
				key += fmt.Sprint(" in partition ", r.Partition)
			}
			text := fmt.Sprint(key, " => ", c.describe(r.Value, true), " ", r.Headers)
			if c.upserts {
				delete(c.all, c.latest[key])
				c.latest[key] = text
			}
			if r.Value != nil {
				c.all[text]++
			}
		}
	}
}

// describe has the bytes, with the schema instead of its id. In a value, equal numbers of JSON are the same, such as 1E+2 and 100.00.
func (c *committed) describe(data []byte, isValue bool) string {
	if id, encoded, hasID := schema.CutID(data); hasID && id > 0 && id < 100 {
		client, err := sr.NewClient(sr.URLs(registryOf(c.Cluster)))
		c.Check(err)
		registered, err := client.SchemaByID(c.Context(), id)
		c.Check(err)
		return fmt.Sprintf("%x of %s", encoded, registered.Schema)
	}
	var parsed any
	if isValue && bytes.HasPrefix(data, []byte("{")) && json.Unmarshal(data, &parsed) == nil {
		data, _ = json.Marshal(parsed) // it has just been parsed
	}
	return fmt.Sprintf("%q", data)
}

// awaitSameRecords takes the number of records, or -1 for any but none.
func awaitSameRecords(t *testing.T, ours, theirs *harness.Cluster, topic string, upserts bool, count int) {
	var sides []*committed
	for _, c := range []*harness.Cluster{ours, theirs} {
		client := c.Client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		defer client.Close()
		sides = append(sides, &committed{c, client, upserts, map[string]int{}, map[string]string{}})
	}
	harness.Retry(t, func() error {
		sides[0].readMore()
		sides[1].readMore()
		own, other := &output{rows: sides[0].all}, &output{rows: sides[1].all}
		if len(own.rows) == 0 || !maps.Equal(own.rows, other.rows) {
			return fmt.Errorf("only Gregor has %s\nonly Flink has %s", own.surplus(other), other.surplus(own))
		} else if count >= 0 && len(own.rows) != count {
			return fmt.Errorf("both have %d records in %s, but should get %d", len(own.rows), topic, count)
		}
		return nil
	})
	t.Logf("both have the same %d records in %s", len(sides[0].all), topic)
}
