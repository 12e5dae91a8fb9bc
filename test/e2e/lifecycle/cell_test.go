//go:build integration

package lifecycle

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/harness"
)

// cell is one test: a topic of its own, and a model of what the topic should contain.
type cell struct {
	*harness.Cluster
	row    row
	column column
	mode   string
	outage *participant // nil unless the cell stops a node

	// A row may set these before it calls create.
	topic    string // also the name of the cell's group
	configs  map[string]string
	replicas []int32           // nil for any
	encode   func(*kgo.Record) // changes each record before it is written
	pinned   bool              // the holder keeps retention from deleting records

	kafka      *kgo.Client
	old        *harness.Cluster // takes the records while a link copies the topic
	records    []*record        // all that were ever written
	partitions int32
	age        time.Duration // of the records that are written next
	recreated  bool

	restored    bool // the recreated topic has the records of the deleted one
	undeleted   bool // it has them from the trash
	groupWarned bool // the restore could not set the position of the cell's group, and has said so

	happened, judged bool
}

// record is a record in the model. Its value is unique in the cell.
type record struct {
	key, value string
	fate       fate
}

type fate int

const (
	kept       fate = iota
	superseded      // compaction has removed it, which is no loss
	deleted         // a trim or retention has removed it
	dropped         // it was in a topic that was deleted
	erased          // its key was erased, which is no loss
)

func (c *cell) run(t *testing.T, cluster *harness.Cluster) {
	own := *cluster
	own.T, own.Nodes = t, cluster.Nodes[:1] // an outage never stops the first node
	c.use(&own)
	c.topic = strings.Join([]string{c.row.name, c.column.name, c.mode}, ".")
	c.configs = map[string]string{"internal.segment.bytes": "1024", "retention.ms": "-1", "min.insync.replicas": "1"}
	c.encode = func(*kgo.Record) {}
	c.age = 2 * time.Hour
	if c.row.test != nil {
		c.row.test(c)
	}
	if !c.judged {
		t.Error("the cell has neither a verdict after its event, nor a reason why it cannot apply")
	}
}

func (c *cell) use(cluster *harness.Cluster) {
	c.Cluster = cluster
	c.kafka = c.Client()
	c.Cleanup(c.kafka.Close)
}

// happen lets the column's event happen, and then writes a record to each partition.
func (c *cell) happen() {
	c.column.happen(c)
	c.age = 0
	for partition := range c.partitions {
		c.writeTo(partition, "")
	}
	c.happened = true
}

// expect waits until a check passes. The check returns wrong(…) for what waiting cannot cure.
func (c *cell) expect(check func() error) {
	c.Helper()
	harness.Retry(c.T, check)
	c.judged = c.happened
}

func wrong(format string, arguments ...any) error {
	return harness.Permanent(fmt.Errorf(format, arguments...))
}

// create creates the topic, with one partition.
func (c *cell) create() {
	if c.column.create != nil {
		c.column.create(c)
		return
	}
	topic := kmsg.CreateTopicsRequestTopic{Topic: c.topic, NumPartitions: 1, ReplicationFactor: -1}
	if c.replicas != nil {
		topic.NumPartitions = -1
		topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: c.replicas}}
	}
	for key, value := range c.configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(c.Context(), c.kafka)
	c.Check(err)
	c.Check(kerr.ErrorForCode(response.Topics[0].ErrorCode))
	c.partitions = 1
	c.awaitMetadata(func(t kmsg.MetadataResponseTopic) bool { return t.TopicID == response.Topics[0].TopicID })
}

// awaitMetadata waits until all brokers that are up agree on something about the topic.
func (c *cell) awaitMetadata(holds func(kmsg.MetadataResponseTopic) bool) {
	c.Eventually("all brokers know the topic", func() bool {
		request := kmsg.NewPtrMetadataRequest()
		request.Topics = []kmsg.MetadataRequestTopic{{Topic: &c.topic}}
		cluster, err := request.RequestWith(c.Context(), c.kafka)
		if err != nil {
			return false
		}
		for _, broker := range cluster.Brokers {
			response, err := request.RequestWith(c.Context(), c.kafka.Broker(int(broker.NodeID)))
			if err != nil || !holds(response.Topics[0]) {
				return false
			}
		}
		return true
	})
}

// write writes n records with new keys to partition 0.
func (c *cell) write(n int) { c.writeTo(0, make([]string, n)...) }

// writeTo writes a record for each key. An empty key stands for a new one.
func (c *cell) writeTo(partition int32, keys ...string) {
	producer := c.producer()
	defer producer.Close()
	c.writeWith(producer, partition, keys)
	c.awaitCopy()
}

func (c *cell) producer(options ...kgo.Opt) *kgo.Client {
	return c.writable().Client(append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

// writeWith pads each record to fill a segment, so that retention, compaction and tiering can reach all but the last.
func (c *cell) writeWith(producer *kgo.Client, partition int32, keys []string) {
	ctx, cancel := context.WithTimeout(c.Context(), harness.Patience)
	defer cancel()
	for _, key := range keys {
		value := fmt.Sprintf("v%02d", len(c.records))
		if key == "" {
			key = "key-" + value
		}
		r := &kgo.Record{Topic: c.topic, Partition: partition, Key: []byte(key), Value: []byte(value),
			Timestamp: time.Now().Add(-c.age), Headers: []kgo.RecordHeader{{Key: "padding", Value: make([]byte, 500)}}}
		c.encode(r)
		c.Check(producer.ProduceSync(ctx, r).FirstErr())
		c.records = append(c.records, &record{key: key, value: value})
	}
}

// remove gives a fate to all records that the topic has.
func (c *cell) remove(f fate) {
	for _, r := range c.records {
		if r.fate == kept {
			r.fate = f
		}
	}
}

// The special timestamps of ListOffsets.
const latest, earliest, earliestLocal = -1, -2, -4

// offset looks up an offset of partition 0.
func (c *cell) offset(timestamp int64) (offset int64) {
	c.Eventually("the leader lists offsets", func() bool {
		listed, err := kadm.NewClient(c.kafka).ListOffsetsAfterMilli(c.Context(), timestamp, c.topic)
		one, found := listed.Lookup(c.topic, 0)
		offset = one.Offset
		return err == nil && found && one.Err == nil
	})
	return offset
}

// values returns the values that a new consumer finds in a topic.
func (c *cell) values(topic string) []string {
	return strings.Fields(c.Run("gregor consume %s -e --timeout 2m 2>/dev/null", topic))
}

// launch starts a command of gregor.
func (c *cell) launch(arguments ...string) *harness.Process {
	command := exec.Command(c.Binary, arguments...)
	command.Env, command.Dir = c.Environment(), c.Home
	return harness.Launch(c.T, command)
}

// serve starts a command of gregor that has an HTTP port, and returns its URL.
func (c *cell) serve(command, addressFlag string, flags ...string) (*harness.Process, string) {
	address := harness.Address()
	process := c.launch(append([]string{command, addressFlag, address}, flags...)...)
	c.Check(process.Await(c.Context(), harness.Patience, harness.Listening(address)))
	return process, "http://" + address
}

// url returns the URL of a path on the first node.
func (c *cell) url(path string) string { return "http://" + c.Nodes[0].HTTP + path }

// open sends an HTTP request. The headers are pairs of a name and a value.
func (c *cell) open(method, url, body string, headers ...string) *http.Response {
	request, err := http.NewRequestWithContext(c.Context(), method, url, strings.NewReader(body))
	c.Check(err)
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	response, err := http.DefaultClient.Do(request)
	c.Check(err)
	return response
}

// send is like open, but also reads the response.
func (c *cell) send(method, url, body string, headers ...string) (*http.Response, []byte) {
	response := c.open(method, url, body, headers...)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	c.Check(err)
	return response, text
}

// linesWith returns the lines of a text that contain all the parts.
func linesWith(text string, parts ...string) (lines []string) {
	for line := range strings.Lines(text) {
		matches := true
		for _, part := range parts {
			matches = matches && strings.Contains(line, part)
		}
		if matches {
			lines = append(lines, line)
		}
	}
	return lines
}
