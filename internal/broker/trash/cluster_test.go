package trash_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// cluster has three nodes, and the topic t with three partitions.
type cluster struct{ *nodetest.Cluster }

func newCluster(t *testing.T, configs ...string) cluster {
	return newClusterWith(t, func(*nodetest.Cluster) {}, configs...)
}

func newClusterWith(t *testing.T, prepare func(*nodetest.Cluster), configs ...string) cluster {
	c := cluster{nodetest.NewCluster(t, 1)}
	c.Config["log.retention.check.interval.ms"] = "500"
	c.Config["transaction.state.log.num.partitions"] = "1"
	prepare(c.Cluster)
	first := c.Create()
	for range 2 {
		c.Await("the new node is serving", c.Join(first).Serves)
	}
	c.AwaitAgreement()
	c.AwaitVoters(0, 1, 2)
	c.expect(c.CreateTopic(first, "t", 3, configs...), fmt.Sprint(kafka.None))
	return c
}

func (c cluster) expect(got any, want string) {
	if c.T.Helper(); fmt.Sprint(got) != want {
		c.T.Fatalf("got %v, want %s", got, want)
	}
}

func (c cluster) expectIn(got, part string) {
	if c.T.Helper(); !strings.Contains(got, part) {
		c.T.Fatalf("%q lacks %q", got, part)
	}
}

func (c cluster) batch(options record.BatchOptions, words string) record.Batch {
	b := record.NewBuilder(options)
	for _, word := range strings.Fields(words) {
		b.Add(c.World.Now().UnixMilli(), []byte("key-"+word), []byte(word))
	}
	return b.Build()
}

// write appends a batch with a record for each word to the topic t.
func (c cluster) write(partition int32, words string) {
	c.expect(c.Append(partition, c.batch(record.DefaultBatchOptions(), words)).ErrorCode, "0")
}

func (c cluster) offset(topic string, partition int32, timestamp int64) (offset int64) {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = partition, timestamp
	req := &kmsg.ListOffsetsRequest{Version: 6, ReplicaID: -1,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}}
	c.Try("ListOffsets", topic, partition, req, func(resp kmsg.Response) int16 {
		result := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		offset = result.Offset
		return result.ErrorCode
	})
	return offset
}

func (c cluster) fetch(topic string, partition int32, at int64) kmsg.FetchResponseTopicPartition {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.IsolationLevel, p.Partition, p.FetchOffset, p.PartitionMaxBytes = 11, 1, partition, at, 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return c.Request(c.Leader(topic, partition), req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
}

// read returns the committed records of a partition as OFFSET:VALUE.
func (c cluster) read(topic string, partition int32) (all []string) {
	c.T.Helper()
	for at, end := c.offset(topic, partition, -2), c.offset(topic, partition, -1); at < end; {
		result, from := c.fetch(topic, partition, at), at
		c.expect(record.Split(result.RecordBatches, func(b record.Batch) error {
			at = b.LastOffset() + 1
			isAborted := func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
				return a.ProducerID == b.Producer().ID
			}
			if b.Control() || slices.ContainsFunc(result.AbortedTransactions, isAborted) {
				return nil
			}
			return b.Records(record.Stored, func(r record.Record) error {
				if r.Offset >= from {
					all = append(all, fmt.Sprintf("%d:%s", r.Offset, r.Value))
				}
				return nil
			})
		}), "<nil>")
		if at == from {
			c.T.Fatalf("%s-%d cannot be read at offset %d: error %d", topic, partition, at, result.ErrorCode)
		}
	}
	return all
}

// ask sends a request to the active controller's node, once there is one.
func (c cluster) ask(req kmsg.Request) kmsg.Response {
	c.Await("there is a controller", func() bool { return c.Controller() != nil && c.Controller().Serves() })
	return c.Request(c.Controller(), req)
}

func (c cluster) delete(topic string, permanent bool) {
	req := &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{topic}, TimeoutMillis: 10_000}
	if permanent {
		wire.SetTag(&req.UnknownTags, wire.PermanentTag, true)
	}
	c.expect(c.ask(req).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, "0")
}

func (c cluster) trim(topic string, partition int32, before int64) {
	req := &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: partition, Offset: before}}}}}
	c.Try("DeleteRecords", topic, partition, req, func(resp kmsg.Response) int16 {
		return resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode
	})
}

// configure sets a config of the topic t, or with the name "", a default of all brokers.
func (c cluster) configure(topic, key, value string) {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}
	if topic == "" {
		resource.ResourceType = kmsg.ConfigResourceTypeBroker
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	c.expect(c.ask(req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode, "0")
}

func (c cluster) list(topics ...string) (list wire.TrashList) {
	c.T.Helper()
	req := &kmsg.DescribeLogDirsRequest{Version: 4}
	wire.SetTag(&req.UnknownTags, wire.ListTrashTag, wire.TrashQuery{Topics: topics})
	wire.Tag(&c.ask(req).(*kmsg.DescribeLogDirsResponse).UnknownTags, wire.ListTrashTag, &list)
	c.expect(list.Error, "")
	return list
}

// newest returns the entry that was made last.
func (c cluster) newest() wire.TrashEntry {
	c.T.Helper()
	entries := c.list().Entries
	if len(entries) == 0 {
		c.T.Fatal("the trash is empty")
	}
	return entries[0]
}

func (c cluster) send(command wire.TrashCommand) (o wire.TrashOutcome) {
	req := &kmsg.AlterReplicaLogDirsRequest{Version: 2}
	wire.SetTag(&req.UnknownTags, wire.TrashTag, command)
	resp, answered := c.ask(req).(*kmsg.AlterReplicaLogDirsResponse)
	if !answered {
		return wire.TrashOutcome{Again: true}
	}
	wire.Tag(&resp.UnknownTags, wire.TrashTag, &o)
	return o
}

// command repeats a command until it has ended.
func (c cluster) command(command wire.TrashCommand) (o wire.TrashOutcome) {
	c.T.Helper()
	if command.Ticket == 0 {
		command.Ticket = c.Rand.Uint64()
	}
	for range 1000 {
		if o = c.send(command); !o.Again {
			return o
		}
		c.World.Run(100 * time.Millisecond)
	}
	c.T.Fatalf("the command does not end: %+v, %+v", o, o.Restore)
	return o
}

// restore restores an entry under its default name.
func (c cluster) restore(id string) *wire.TrashRestore {
	c.T.Helper()
	o := c.command(wire.TrashCommand{Action: wire.RestoreTrash, ID: id})
	c.expect(o.Error, "")
	return o.Restore
}

func (c cluster) filesWith(text string) (found []string) {
	for _, h := range c.Hosts {
		found = append(found, h.FilesWith(text)...)
	}
	return found
}

func (c cluster) trashBytes() (sum int64) {
	for _, h := range c.Hosts {
		sum += h.Node().Directory().TrashBytes()
	}
	return sum
}

func (c cluster) restart(hosts ...*nodetest.Host) {
	for _, h := range hosts {
		h.Start()
	}
	for _, h := range hosts {
		c.Await("the node serves again", h.Serves)
	}
}
