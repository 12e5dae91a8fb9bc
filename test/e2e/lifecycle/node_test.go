//go:build integration

package lifecycle

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// inNode tests state that the topic's leader holds. In an outage, the leader misses the event, and then leads again.
func (c *cell) inNode(prepare func(), check func() error) {
	if c.outage != nil {
		c.replicas = []int32{c.nodeID(c.outage.node().Address), c.nodeID(c.Nodes[0].Address)}
	}
	c.create()
	prepare()
	if c.outage == nil {
		c.happen()
	} else {
		c.outage.during(func() {
			c.awaitLeader(c.replicas[1])
			c.happen()
		})
		c.Eventually("the node leads again", func() bool {
			brokers := kadm.NewClient(c.kafka)
			if c.restored { // on the nodes that were running
				_, _ = brokers.AlterPartitionAssignments(c.Context(), kadm.AlterPartitionAssignmentsReq{c.topic: {0: c.replicas}})
			}
			_, _ = brokers.ElectLeaders(c.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{c.topic: {0: {}}})
			topics, err := brokers.ListTopics(c.Context(), c.topic)
			return err == nil && topics[c.topic].Partitions[0].Leader == c.replicas[0]
		})
		c.awaitLeader(c.replicas[0])
	}
	c.write(2)
	c.expect(check)
	c.expect(func() error {
		if status, err := c.Try("gregor status"); err != nil || strings.Contains(status, c.topic) {
			return fmt.Errorf("a problem although nothing is wrong: %s", status)
		}
		return nil
	})
}

func (c *cell) awaitLeader(id int32) {
	c.awaitMetadata(func(t kmsg.MetadataResponseTopic) bool { return len(t.Partitions) > 0 && t.Partitions[0].Leader == id })
}

func (c *cell) nodeID(address string) (id int32) {
	c.Eventually("the cluster has a node at "+address, func() bool {
		brokers, _ := kadm.NewClient(c.kafka).ListBrokers(c.Context())
		for _, b := range brokers {
			if strings.HasSuffix(address, fmt.Sprint(":", b.Port)) {
				id = b.NodeID
				return true
			}
		}
		return false
	})
	return id
}

// hasExactly compares values, in any order, with the records that the topic should have.
func (c *cell) hasExactly(values []string) error {
	var want []string
	for _, r := range c.records {
		if r.fate == kept {
			want = append(want, r.value)
		}
	}
	slices.Sort(values)
	if !slices.Equal(values, want) {
		return fmt.Errorf("got %v, want %v", values, want)
	}
	return nil
}

// delayedRecords checks that records arrive once, and only in their own topic. The first one never becomes due, and so
// keeps retention away.
func delayedRecords(c *cell) {
	c.configs["timed.delivery.enable"] = "true"
	c.pinned = true
	c.encode = func(r *kgo.Record) {
		due := time.Now().Add(5 * time.Second).UnixMilli()
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "deliver-at", Value: strconv.AppendInt(nil, due, 10)})
	}
	prepare := func() {
		const line = `{"value":"early","timestamp":%d}`
		c.writable().Run("echo '"+line+"' | gregor produce %s --json --delay 24h", time.Now().Add(-c.age).UnixMilli(), c.topic)
		c.write(before)
	}
	c.inNode(prepare, func() error {
		// A trim discards pending records, but one that becomes due during the trim gets an offset after it.
		values := slices.DeleteFunc(c.values(c.topic), func(value string) bool {
			return slices.ContainsFunc(c.records, func(r *record) bool { return r.value == value && r.fate == deleted })
		})
		return c.hasExactly(values)
	})
}

// keyIndex reads each key that was ever written.
func keyIndex(c *cell) {
	c.configs["key.index.enable"] = "true"
	check := func() error {
		histories := map[string][]string{}
		for _, r := range c.records {
			if r.fate == kept {
				histories[r.key] = append(histories[r.key], r.value)
			}
		}
		for _, r := range c.records {
			response, out := c.send("GET", c.url("/rest/v1/topics/"+c.topic+"/records?key="+r.key), "")
			var values []string
			for line := range strings.Lines(string(out)) {
				var one struct{ Value string }
				c.Check(json.Unmarshal([]byte(line), &one))
				values = append(values, strings.Fields(one.Value)...) // a tombstone has none
			}
			if response.StatusCode != http.StatusOK || !slices.Equal(values, histories[r.key]) {
				return fmt.Errorf("%s: got %q, want %v", r.key, out, histories[r.key])
			}
		}
		return nil
	}
	c.inNode(func() {
		c.write(before)
		c.expect(check)
	}, check)
}

// tiering reads a topic whose records are in the bucket, except for the last one.
func tiering(c *cell) {
	c.configs["remote.storage.enable"] = "true"
	c.configs["local.retention.bytes"] = "1"
	check := func() error {
		if local, end := c.offset(earliestLocal), c.offset(latest); local < end-1 {
			return fmt.Errorf("the offsets from %d to %d are still on the disk", local, end)
		}
		return c.hasExactly(c.values(c.topic))
	}
	c.inNode(func() {
		c.write(before)
		c.expect(check)
	}, check)
}
