package link_test

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/link"
	"github.com/gregorhq/gregor/internal/broker/link/linktest"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// cluster is a simulated cluster. Its tests use partition 0 of the topic t.
type cluster struct{ *nodetest.Cluster }

// pair is a source and a destination, which links call l.
type pair struct {
	*testing.T
	old, new cluster
}

func newPair(t *testing.T, nodes int, configs ...string) pair {
	first := nodetest.NewCluster(t, 1)
	first.Config = config.Static{"link.sync.interval.ms": "300", "log.cleaner.backoff.ms": "500", "transaction.state.log.num.partitions": "1",
		"remote.log.manager.task.interval.ms": "300", "group.initial.rebalance.delay.ms": "0", "producer.id.expiration.ms": "600000",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"}
	first.Create()
	equal(t, "CreateTopics", first.CreateTopic(first.Hosts[0], "t", 1, append(configs, "internal.segment.bytes=1024")...), kafka.None)
	return cluster{first}.destination(nodes)
}

func (c cluster) destination(nodes int) pair {
	second, store := *c.Cluster, bucket.NewMemory()
	second.Hosts, second.Subnet = nil, c.Subnet+1
	second.DialSource = func(p *nodetest.Process) link.Dial {
		return linktest.Dial(p, func(id kafka.NodeID) peer.Address { return c.Address(max(int(id), 0) + 1) })
	}
	second.Bucket = func(p *nodetest.Process) *archive.Bucket {
		requests := p.Loop("bucket")
		return &archive.Bucket{URL: "memory:", Run: func(work func(bucket.Store), done func()) { requests.Do(func() { work(store); done() }) }}
	}
	for second.Create(); len(second.Hosts) < nodes; {
		second.Await("the node serves", second.Join(second.Hosts[0]).Serves)
	}
	return pair{c.T, c, cluster{&second}}
}

func equal[T any](t testing.TB, what string, got, want T) {
	if t.Helper(); !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

func (p pair) says(got any, words string) {
	if p.Helper(); !strings.Contains(fmt.Sprintf("%+v", got), words) {
		p.Fatalf("got %+v, want %q", got, words)
	}
}

func (p pair) settle() { p.new.World.Run(4 * time.Second) }

func (p pair) ask(c wire.LinkCommand) (o wire.Outcome) {
	c.Name = "l"
	request := &kmsg.AlterReplicaLogDirsRequest{Version: 2}
	wire.SetTag(&request.UnknownTags, wire.LinkTag, c)
	wire.Tag(&p.new.Request(p.new.Hosts[len(p.new.Hosts)-1], request).(*kmsg.AlterReplicaLogDirsResponse).UnknownTags, wire.LinkTag, &o)
	return o
}

// try repeats a command for up to ten seconds.
func (p pair) try(c wire.LinkCommand) wire.Outcome {
	c.Ticket = p.new.Rand.Uint64()
	for n := 0; ; n++ {
		if o := p.ask(c); !o.Again || n == 100 {
			return o
		}
		p.new.World.Run(100 * time.Millisecond)
	}
}

func (p pair) must(c wire.LinkCommand) wire.Outcome {
	p.Helper()
	o := p.try(c)
	if p.settle(); o.Again || o.Error != "" {
		p.Fatalf("%s: %s %+v", c.Action, o.Error, o.Link)
	}
	return o
}

func (p pair) do(action wire.LinkAction) wire.Outcome {
	p.Helper()
	return p.must(wire.LinkCommand{Action: action})
}

func (p pair) status() wire.LinkStatus {
	p.settle()
	return p.new.Controller().Node().Links.Status()[0]
}

func (p pair) differences() []string { return p.do(wire.VerifyLink).Verification.Differences }

func (p pair) expectSame() {
	p.Helper()
	p.settle()
	equal(p, "records", p.new.records(), p.old.records())
	equal(p, "range", []int64{p.new.log().LogStart(), p.new.log().HighWatermark()}, []int64{p.old.log().LogStart(), p.old.log().HighWatermark()})
	equal(p, "differences", p.differences(), []string{})
}

func (p pair) expectFailure(words string) {
	p.Helper()
	topic := p.status().Topics[0]
	p.says(topic, "State:failed")
	p.says(topic, words)
	p.says(p.try(wire.LinkCommand{Action: wire.PromoteLink}).Error, "cannot be promoted")
}

func (c cluster) log() *replica.Partition {
	return c.Leader("t", 0).Node().Replicas.TopicNamed("t").Partition(0)
}

// send writes one batch of KEY=VALUE records. A key alone is a tombstone.
func (c cluster) send(options record.BatchOptions, records ...string) kmsg.ProduceResponseTopicPartition {
	b := record.NewBuilder(options)
	for _, r := range records {
		key, value, _ := bytes.Cut([]byte(r), []byte("="))
		b.Add(c.World.Now().UnixMilli(), key, value)
	}
	return c.sendBatch(b.Build())
}

func (c cluster) sendBatch(b record.Batch) kmsg.ProduceResponseTopicPartition {
	return c.Request(c.Leader("t", 0), &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{{Topic: "t",
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}}}}}).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

func (c cluster) produce(records ...string) {
	c.T.Helper()
	equal(c.T, "Produce", kafka.ErrorCode(c.send(record.DefaultBatchOptions(), records...).ErrorCode), kafka.None)
}

// churn fills a few segments with one key, and gives compaction time.
func (c cluster) churn() {
	for i := range 8 {
		c.produce(fmt.Sprintf("filler=%600d", i))
		c.World.Run(time.Second)
	}
}

// records returns what a read_committed consumer gets, as OFFSET:KEY=VALUE.
func (c cluster) records() (all []string) {
	for at := c.log().LogStart(); ; {
		request, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		part.FetchOffset, part.PartitionMaxBytes = at, 1<<20
		request.Version, request.MaxWaitMillis, request.MinBytes, request.IsolationLevel = 11, 100, 1, 1
		request.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{part}}}
		p := c.Request(c.Leader("t", 0), request).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if len(p.RecordBatches) == 0 {
			return all
		}
		var aborted storage.AbortedTransactions
		for _, a := range p.AbortedTransactions {
			aborted = append(aborted, storage.AbortedTransaction{Producer: a.ProducerID, FirstOffset: a.FirstOffset})
		}
		equal(c.T, "batches", record.Split(p.RecordBatches, func(b record.Batch) error {
			if at = b.LastOffset() + 1; aborted.Contain(b) || b.Control() {
				return nil
			}
			return b.Records(record.Decompression{MaxBytes: 1 << 20}, func(r record.Record) error {
				if r.Offset >= part.FetchOffset && string(r.Key) != "filler" {
					all = append(all, fmt.Sprintf("%d:%s=%s", r.Offset, r.Key, r.Value))
				}
				return nil
			})
		}), nil)
	}
}

func (c cluster) trim(offset int64) kafka.ErrorCode {
	return kafka.ErrorCode(c.Request(c.Leader("t", 0), &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "t",
		Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}}}}).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode)
}

func (c cluster) restart(h *nodetest.Host) {
	h.Kill()
	c.World.Run(4 * time.Second)
	h.Start()
	c.Await("the node serves again", h.Serves)
	c.World.Run(4 * time.Second)
}

func (c cluster) edit(decide func(*controller.Editor) error) {
	c.Controller().Node().Controller.Edit(decide, func(_ int64, err error) { equal(c.T, "Edit", err, nil) })
	c.World.Run(2 * time.Second)
}

func (c cluster) set(key, value string) {
	c.edit(func(e *controller.Editor) error { return e.Configure("t", map[string]*string{key: &value}) })
}

func (c cluster) image() *metadata.Image { return c.Controller().Node().Image() }

// toGroup sends a request to a group's coordinator.
func (c cluster) toGroup(group string, request kmsg.Request) kmsg.Response {
	c.Request(c.Controller(), &kmsg.FindCoordinatorRequest{CoordinatorKey: group})
	c.World.Run(2 * time.Second)
	return c.Request(c.Leader(kafka.GroupMetadataTopic, c.Controller().Node().Groups.PartitionFor(group)), request)
}

func (c cluster) commit(group string, offset int64) {
	equal(c.T, "OffsetCommit", c.toGroup(group, &kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t",
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: 77, Metadata: new("note")}}}}}).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode, 0)
}

func (c cluster) committed(group string) kmsg.OffsetFetchResponseTopicPartition {
	return c.toGroup(group, &kmsg.OffsetFetchRequest{Version: 7, Group: group,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]
}

// begin opens a transaction with one record in each of some partitions.
func (c cluster) begin(id string, partitions ...int32) *nodetest.TransactionalProducer {
	p := &nodetest.TransactionalProducer{Cluster: c.Cluster, ID: id}
	p.Init()
	for _, n := range partitions {
		p.Produce(n)
	}
	return p
}
