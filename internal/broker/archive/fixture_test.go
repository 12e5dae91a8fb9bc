package archive_test

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// cluster is a simulated cluster with a bucket. Its methods use one topic.
type cluster struct {
	*nodetest.Cluster
	topic   string
	store   *bucket.Memory
	key     *bucket.Key
	down    bool
	wrap    func(bucket.Store) bucket.Store // may be nil
	latency time.Duration
	values  [3][]string // acknowledged, by partition
}

type downStore struct{}

var errDown = errors.New("the store is down")

func (downStore) Put(string, int64, io.Reader) error              { return errDown }
func (downStore) Get(string, int64, int64) (io.ReadCloser, error) { return nil, errDown }
func (downStore) List(_, _ string) ([]string, string, error)      { return nil, "", errDown }
func (downStore) Delete(string) error                             { return errDown }
func (downStore) Keeps() (string, error)                          { return "", errDown }
func (downStore) Copy(_, _ string) error                          { return errDown }

func newCluster(t *testing.T, store *bucket.Memory, key *bucket.Key, nodes int) *cluster {
	return newSeededCluster(t, 1, store, key, nodes)
}

func newSeededCluster(t *testing.T, seed uint64, store *bucket.Memory, key *bucket.Key, nodes int) *cluster {
	c := &cluster{Cluster: nodetest.NewCluster(t, seed), topic: "t", store: store, key: key, latency: 5 * time.Millisecond}
	c.Config = config.Static{"remote.log.manager.task.interval.ms": "300", "transaction.state.log.num.partitions": "1",
		"log.cleaner.backoff.ms": "500", "auto.replica.rebalance.delay.ms": "1000"}
	c.Bucket = func(p *nodetest.Process) *archive.Bucket {
		answers := p.Loop("bucket")
		return &archive.Bucket{URL: "file:///memory", Key: key, Run: func(work func(bucket.Store), done func()) {
			c.World.Schedule(c.latency, func() { // also if the process has died meanwhile
				if c.down {
					work(downStore{})
				} else if c.wrap != nil {
					work(c.wrap(store))
				} else {
					work(store)
				}
				answers.Do(done)
			})
		}}
	}
	if nodes > 0 {
		c.Create()
		c.grow(nodes - 1)
	}
	return c
}

func (c *cluster) grow(nodes int) {
	for range nodes {
		c.Await("the new node serves", c.Join(c.Hosts[0]).Serves)
	}
	c.settle()
}

func (c *cluster) settle() { c.World.Run(4 * time.Second) }

func newTiered(t *testing.T, nodes int, configs ...string) *cluster {
	c := newCluster(t, bucket.NewMemory(), nil, nodes)
	c.create(append(configs, "remote.storage.enable=true", "local.retention.ms=1")...)
	return c
}

func (c *cluster) create(configs ...string) {
	equal(c.T, "CreateTopics", c.CreateTopic(c.Hosts[0], c.topic, -1, append(configs, "internal.segment.bytes=1024")...), kafka.None)
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %.300s, want %.300s", what, fmt.Sprint(got), fmt.Sprint(want))
	}
}

func (c *cluster) set(configs ...string) kafka.ErrorCode {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.topic}
	for _, pair := range configs {
		name, value, _ := strings.Cut(pair, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	return kafka.ErrorCode(c.Request(c.Controller(), req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
}

func (c *cluster) send(partition int32, options record.BatchOptions, ms int64, key, value []byte) (offset int64) {
	b := record.NewBuilder(options)
	b.Add(ms, key, value)
	req := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 5000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: c.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b.Build()}}}}}
	c.Try("Produce", c.topic, partition, req, func(resp kmsg.Response) int16 {
		p := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		offset = p.BaseOffset
		return p.ErrorCode
	})
	return offset
}

// produce writes records of which five fill a segment, and returns their timestamps.
func (c *cluster) produce(partition int32, count int) (times []int64) {
	for range count {
		c.World.Run(time.Millisecond)
		value, now := fmt.Sprintf("%-120d", len(c.values[partition])), c.World.Now().UnixMilli()
		c.send(partition, record.DefaultBatchOptions(), now, []byte("k"), []byte(value))
		c.values[partition], times = append(c.values[partition], value), append(times, now)
	}
	return times
}

func (c *cluster) fetch(offset int64, maxBytes int32, partitions ...int32) []kmsg.FetchResponseTopicPartition {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.IsolationLevel = 11, 100, 1, maxBytes, 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: c.topic}}
	for _, number := range partitions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = number, offset, maxBytes
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return c.Request(c.Leader(c.topic, partitions[0]), req).(*kmsg.FetchResponse).Topics[0].Partitions
}

// consume returns the values of a partition's committed records, in fetches of the given size.
func (c *cluster) consume(partition, maxBytes int32) (values []string) {
	c.T.Helper()
	for at, end := c.offset(partition, -2), c.offset(partition, -1); at < end; {
		p := c.fetch(at, maxBytes, partition)[0]
		if len(p.RecordBatches) == 0 {
			c.T.Fatalf("no records at offset %d of %d: %v", at, end, kafka.ErrorCode(p.ErrorCode))
		}
		var aborted storage.AbortedTransactions
		for _, a := range p.AbortedTransactions {
			aborted = append(aborted, storage.AbortedTransaction{Producer: a.ProducerID, FirstOffset: a.FirstOffset})
		}
		equal(c.T, "batches", record.Split(p.RecordBatches, func(b record.Batch) error {
			if at = b.LastOffset() + 1; aborted.Contain(b) || b.Control() {
				return nil
			}
			return b.Records(record.Decompression{}, func(r record.Record) error {
				values = append(values, string(r.Value))
				return nil
			})
		}), nil)
	}
	return values
}

func (c *cluster) offset(partition int32, timestamp int64) (offset int64) {
	req := &kmsg.ListOffsetsRequest{Version: 11, ReplicaID: -1, TimeoutMillis: 1000, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: c.topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}}
	c.Try("ListOffsets", c.topic, partition, req, func(resp kmsg.Response) int16 {
		p := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		offset = p.Offset
		return p.ErrorCode
	})
	return offset
}

func (c *cluster) deleteBefore(offset int64) {
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: c.topic,
		Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}}}}
	equal(c.T, "low watermark", c.Request(c.Leader(c.topic, 0), req).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].LowWatermark, offset)
}

func (c *cluster) deleteTopic() {
	c.Request(c.Controller(), &kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{c.topic}, TimeoutMillis: 5000})
}

func (c *cluster) objects(dir string) []string {
	return c.store.Names(c.Controller().Node().ClusterID() + "/" + dir)
}

func (c *cluster) restart(h *nodetest.Host) {
	h.Kill()
	c.settle()
	h.Start()
	c.Await("the node serves again", h.Serves)
	c.settle()
}

// unanswered stores objects, but reports a failure.
type unanswered struct{ bucket.Store }

func (s unanswered) Put(name string, size int64, body io.Reader) error {
	return cmp.Or(s.Store.Put(name, size, body), errDown)
}

// unreadable fails to read the backup's objects.
type unreadable struct{ bucket.Store }

func (s unreadable) Get(name string, offset, length int64) (io.ReadCloser, error) {
	if strings.Contains(name, "/backup/") {
		return nil, errDown
	}
	return s.Store.Get(name, offset, length)
}
