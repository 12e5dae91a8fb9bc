package keycheck_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// The key a belongs to this partition of three.
const home = 1

func batchWith(headers ...record.Header) record.Batch {
	b := record.NewBuilder(record.DefaultBatchOptions())
	b.Add(record.NoTimestamp, []byte("a"), []byte("value"), headers...)
	return b.Build()
}

// indexed returns a cluster whose topic got its index after a record of the key, and has one replica of each partition.
func indexed(t *testing.T, partition int32, meanwhile func(*nodetest.Cluster)) *nodetest.Cluster {
	c := nodetest.NewCluster(t, 1)
	first := c.Create()
	for range 2 {
		c.Await("the new node serves", c.Join(first).Serves)
	}
	c.CreateTopic(first, "t", 1)
	c.Append(partition, batchWith())
	meanwhile(c)
	set(c, "key.index.enable", "true")
	return c
}

func set(c *nodetest.Cluster, key, value string) {
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}}
	if code := c.Request(c.Controller(), req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode; code != 0 {
		c.T.Fatal(kafka.ErrorCode(code))
	}
}

// read asks for the key until it gets an answer, or for ten seconds.
func read(c *nodetest.Cluster) (page wire.KeyPage) {
	req := kmsg.NewPtrDescribeProducersRequest()
	wire.SetTag(&req.UnknownTags, wire.KeyTag, wire.KeyQuery{Topic: "t", Key: []byte("a")})
	for range 1000 {
		page = wire.KeyPage{}
		wire.Tag(&c.Request(c.Leader("t", home), req).(*kmsg.DescribeProducersResponse).UnknownTags, wire.KeyTag, &page)
		if page.Code == 0 || page.Code == kafka.PolicyViolation.Code() {
			break
		}
		c.World.Run(10 * time.Millisecond)
	}
	return page
}

func expectRefusal(c *nodetest.Cluster) {
	c.T.Helper()
	if page := read(c); !strings.Contains(page.Message, "other partitions") {
		c.T.Errorf("a read gets %+v", page)
	}
	result := c.Append(home, batchWith(record.Header{Key: kafka.ExpectedOffset, Value: []byte("none")}))
	if result.ErrorCode == 0 || !strings.Contains(*result.ErrorMessage, "other partitions") {
		c.T.Errorf("an append gets %+v", result)
	}
	if health := c.Controller().Node().Erasures.Health(); health == nil || len(health.Misplaced) != 1 {
		c.T.Errorf("the health is %+v", health)
	}
}

func expectVersion(c *nodetest.Cluster, version int64) {
	c.T.Helper()
	c.World.Run(2 * time.Second)
	if page, health := read(c), c.Controller().Node().Erasures.Health(); page.Code != 0 || page.Version != version || health != nil {
		c.T.Errorf("got %+v and %+v, want version %d", page, health, version)
	}
}

func TestMisplacedKeyIsRefusedUntilItIsTrimmed(t *testing.T) {
	c := indexed(t, 0, func(*nodetest.Cluster) {})
	expectRefusal(c)
	c.World.Run(40 * time.Second) // the index goes to a file, and no restart reads the record again
	for _, h := range c.Hosts {
		h.Kill()
		h.Start()
		c.World.Run(20 * time.Second)
	}
	expectRefusal(c)
	c.Request(c.Leader("t", 0), &kmsg.DeleteRecordsRequest{TimeoutMillis: 1000,
		Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}}}})
	expectVersion(c, -1)
}

func TestMisplacedKeysCanBeIgnored(t *testing.T) {
	c := indexed(t, 0, func(*nodetest.Cluster) {})
	expectRefusal(c)
	set(c, "key.index.ignore.misplaced", "true")
	expectVersion(c, -1)
}

func TestIndexWaitsForAllPartitionsOnlyOnce(t *testing.T) {
	var other *nodetest.Host
	c := indexed(t, home, func(c *nodetest.Cluster) {
		c.World.Run(20 * time.Second) // all nodes become voters
		other = c.Leader("t", 0)
		other.Kill()
		c.World.Run(20 * time.Second)
	})
	c.World.Run(time.Second)
	if page := read(c); page.Code != kafka.OffsetNotAvailable.Code() {
		t.Errorf("while a partition is unchecked: %+v", page)
	}
	other.Start()
	expectVersion(c, 0)
	other.Kill()
	c.World.Run(20 * time.Second)
	expectVersion(c, 0)
}
