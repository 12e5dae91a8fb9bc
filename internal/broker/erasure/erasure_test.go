package erasure_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// cluster has three nodes, and the topic t.
type cluster struct{ *nodetest.Cluster }

func newCluster(t *testing.T, configs ...string) cluster {
	c := cluster{nodetest.NewClusterOfThree(t, 1)}
	c.expect(c.CreateTopic(c.Hosts[0], "t", 3, append(configs, "delete.retention.ms=30000")...), fmt.Sprint(kafka.None))
	c.World.Run(100 * time.Millisecond) // only the first node is sure to have opened its logs
	return c
}

func (c cluster) expect(got any, want string) {
	if c.T.Helper(); fmt.Sprint(got) != want {
		c.T.Fatalf("got %v, want %s", got, want)
	}
}

// write appends a batch with a record for each word KEY=VALUE, a millisecond apart, and returns the first one's time.
func (c cluster) write(partition int32, words string, headers ...record.Header) int64 {
	c.World.Run(10 * time.Millisecond)
	b, now := record.NewBuilder(record.DefaultBatchOptions()), c.World.Now().UnixMilli()
	for i, word := range strings.Fields(words) {
		key, value, _ := strings.Cut(word, "=")
		b.Add(now+int64(i), []byte(key), []byte(value), headers...)
	}
	c.expect(c.Append(partition, b.Build()).ErrorCode, "0")
	return now
}

func (c cluster) fetch(version int16, partition int32, at int64, maxBytes int32) []byte {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, p.Partition, p.FetchOffset, p.PartitionMaxBytes = version, partition, at, maxBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return c.Request(c.Leader("t", partition), req).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches
}

// read returns a partition's records as OFFSET:KEY=VALUE. It fetches one batch at a time.
func (c cluster) read(partition int32) (all []string) {
	for at, end := int64(0), c.offset(partition, -1); at < end; {
		data := c.fetch(11, partition, at, 1)
		if len(data) <= record.HeaderSize {
			c.T.Fatalf("some clients would not get past offset %d", at)
		}
		c.expect(record.Split(data, func(b record.Batch) error {
			at = b.LastOffset() + 1
			return b.Records(record.Stored, func(r record.Record) error {
				if !b.Control() {
					all = append(all, fmt.Sprintf("%d:%s=%s", r.Offset, r.Key, r.Value))
				}
				return nil
			})
		}), "<nil>")
	}
	return all
}

func (c cluster) offset(partition int32, timestamp int64) (offset int64) {
	req := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t",
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}}
	c.Try("ListOffsets", "t", partition, req, func(resp kmsg.Response) int16 {
		p := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		offset = p.Offset
		return p.ErrorCode
	})
	return offset
}

func (c cluster) filesWith(text string) (all []string) {
	for _, h := range c.Hosts {
		all = append(all, h.FilesWith(text)...)
	}
	return all
}

func (c cluster) erase() {
	c.T.Helper()
	c.expect(len(c.filesWith("private")) >= 3, "true")
	if state := c.Erase("alice", 1); !state.Done {
		c.T.Fatalf("%+v", state)
	}
	c.expect(c.filesWith("private"), "[]")
}

func TestKeyGoesFromAllPartitionsAndLaterRecordsStay(t *testing.T) {
	c := newCluster(t)
	c.write(0, "bob=1 alice=private bob=2")
	c.write(2, "alice=private")
	c.erase()
	c.expect(c.Erase("alice", 1).Found, "[0 2]")
	c.expect(c.read(0), "[0:bob=1 2:bob=2 3:alice=]")
	c.write(0, "alice=again")
	c.World.Run(40 * time.Second)
	c.expect(c.read(0), "[0:bob=1 2:bob=2 4:alice=again]")
	c.expect(c.read(2), "[]")
	c.expect(c.Erase("alice", 2).Found, "[0]")
	c.World.Run(2 * time.Minute)
	c.expect(c.filesWith("alice"), "[]")
}

func TestIndexThatMissedTheTombstoneHasNoVersion(t *testing.T) {
	c, own := newCluster(t, "key.index.enable=true"), kafka.PartitionOf([]byte("alice"), 3)
	c.write(own, "alice=private")
	c.World.Run(40 * time.Second)
	hash := kafka.HashKey(c.Hosts[0].Node().Image().Topic("t").ID, []byte("alice"))
	c.expect(len(c.filesWith(string(hash[:]))), "3")
	c.erase()
	c.World.Run(40 * time.Second)
	c.expect(c.filesWith(string(hash[:])), "[]")
	c.Leader("t", own).Node().Replicas.TopicNamed("t").Partition(own).Index().Truncate(1)
	c.expect(fmt.Sprint(c.Load("alice")), "[] -1")
}

func TestUnknownKeyGetsNoTombstone(t *testing.T) {
	c := newCluster(t)
	c.write(0, "bob=1")
	state := c.Erase("alice", 1)
	c.expect([]any{state.Done, state.Found, c.filesWith("alice")}, "[true [] []]")
}

func TestNodeThatWasDownErasesBeforeItServes(t *testing.T) {
	c := newCluster(t)
	c.write(0, "alice=private bob=1")
	c.Hosts[2].Kill()
	c.World.Run(15 * time.Second)
	state := c.Erase("alice", 1)
	c.expect([]any{state.Recorded, state.Done, state.Waiting}, "[true false [node 2 is down or does not answer]]")
	c.expect(slices.Concat(c.Hosts[0].FilesWith("private"), c.Hosts[1].FilesWith("private")), "[]")
	c.Hosts[2].Start()
	c.Await("the node serves", c.Hosts[2].Serves)
	c.expect(c.filesWith("private"), "[]")
	c.expect(c.Erase("alice", 1).Done, "true")
}

func TestSearchByTimeSkipsErasedRecords(t *testing.T) {
	c := newCluster(t)
	first, second := c.write(0, "bob=1 alice=private"), c.write(0, "alice=private")
	c.write(0, "bob=2 alice=private")
	c.erase()
	c.World.Run(40 * time.Second)
	c.expect([]int64{c.offset(0, first), c.offset(0, first+1), c.offset(0, second), c.offset(0, -3)}, "[0 3 3 3]")
}

func TestDeletedRecordsThatAreStillOnDiskGoToo(t *testing.T) {
	c, own := newCluster(t, "key.index.enable=true"), kafka.PartitionOf([]byte("alice"), 3)
	c.write(own, "alice=private")
	c.Request(c.Leader("t", own), &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "t",
		Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: own, Offset: 1}}}}})
	c.erase()
}

func TestDelayedRecordsOfOtherKeysAreStillDeliveredOnce(t *testing.T) {
	c := newCluster(t, config.TimedDelivery+"=true")
	in := func(ms int64) record.Header {
		return record.Header{Key: kafka.DeliverAt, Value: fmt.Append(nil, c.World.Now().UnixMilli()+ms)}
	}
	c.write(0, "bob=1 alice=private", in(100))
	c.write(0, "alice=private bob=2", in(20_000))
	c.write(0, "alice=private", in(1200))
	c.World.Run(time.Second)
	c.erase()
	c.World.Run(time.Minute)
	var values []string
	for _, r := range c.read(0) {
		values = append(values, r[strings.Index(r, ":")+1:])
	}
	c.expect([]any{values, c.filesWith("alice")}, "[[bob=1 bob=2] []]")
}

func TestDeliveryGoesOnBetweenErasures(t *testing.T) {
	c := newCluster(t, config.TimedDelivery+"=true")
	c.write(0, "0=v 1=v 2=v")
	c.write(0, "bob=due", record.Header{Key: kafka.DeliverAt, Value: fmt.Append(nil, c.World.Now().UnixMilli()+2000)})
	for i := range 3 {
		c.Erase(fmt.Sprint(i), 1)
		c.World.Run(time.Second)
	}
	c.expect(strings.Count(fmt.Sprint(c.read(0)), "bob=due"), "1")
}

// kafka-go panics at two empty batches, and delivers markers as records.
func TestOldClientGetsNeitherEmptyBatchesNorMarkers(t *testing.T) {
	c := newCluster(t)
	for _, words := range []string{"alice=private", "alice=private", "bob=1", "alice=private"} {
		c.write(0, words)
	}
	c.erase()
	c.World.Run(3 * time.Minute)
	for from, want := range map[int64]string{0: "[2]", 3: "[]"} {
		var bases []int64
		_ = record.Split(c.fetch(10, 0, from, 1<<20), func(b record.Batch) error { bases = append(bases, b.BaseOffset()); return nil })
		c.expect(bases, want)
	}
}

// A link or a restore brings empty batches into a cluster that has never erased a key.
func TestOldClientGetsNoEmptyBatchesOfAnotherCluster(t *testing.T) {
	source, copied := newCluster(t), newCluster(t)
	for _, words := range []string{"alice=private", "alice=private", "bob=1"} {
		source.write(0, words)
	}
	source.erase()
	source.World.Run(3 * time.Minute)
	p := copied.Leader("t", 0).Node().Replicas.TopicNamed("t").Partition(0)
	err := record.Split(source.fetch(11, 0, 0, 1<<20), func(b record.Batch) error {
		return p.Log().AppendAsLeader(p.State().LeaderEpoch, copied.World.Now().UnixMilli(), []*storage.Append{{Batch: b}})
	})
	if err != nil {
		t.Fatal(err)
	}
	copied.write(0, "bob=2")
	for version, want := range map[int16]string{10: "[1 1]", 11: "[0 0 1 0 1]"} {
		var counts []int
		_ = record.Split(copied.fetch(version, 0, 0, 1<<20), func(b record.Batch) error { counts = append(counts, int(b.Count())); return nil })
		copied.expect(counts, want)
	}
}

func TestBatchThatCannotBeDecodedStaysAndIsNamed(t *testing.T) {
	c, builder := newCluster(t), record.NewBuilder(record.DefaultBatchOptions())
	builder.Add(c.World.Now().UnixMilli(), nil, []byte("not gzip"))
	b := builder.Build()
	b[22] = byte(record.Gzip)
	b.UpdateCRC()
	// Only earlier releases accepted such a batch from a producer.
	p := c.Leader("t", 0).Node().Replicas.TopicNamed("t").Partition(0)
	if err := p.Log().AppendAsLeader(p.State().LeaderEpoch, c.World.Now().UnixMilli(), []*storage.Append{{Batch: b}}); err != nil {
		t.Fatal(err)
	}
	c.write(0, "alice=private")
	c.erase()
	c.expect(c.Erase("alice", 1).Unreached[0], "batches that cannot be decoded, up to offset 0 of t-0 (node 0)")
	c.expect(len(c.filesWith("not gzip")), "3")
}

func TestRecordsOfAnUncleanLeaderStay(t *testing.T) {
	c, own := cluster{nodetest.NewClusterOfThree(t, 1)}, kafka.PartitionOf([]byte("alice"), 3)
	c.CreateTopic(c.Hosts[0], "t", 2, "unclean.leader.election.enable=true", "min.insync.replicas=1", "key.index.enable=true", "delete.retention.ms=420000")
	c.write(own, "alice=private")
	leader, follower := c.Leader("t", own), c.Hosts[c.Hosts[0].Node().Image().Partition("t", own).Replicas[1]]
	follower.Kill()
	c.World.Run(15 * time.Second)
	c.write(own, strings.Repeat("alice=private ", 5))
	c.expect(c.Erase("alice", 1).Recorded, "true")
	leader.Kill()
	follower.Start()
	c.World.Run(330 * time.Second)
	leader.Start()
	c.World.Run(20 * time.Second)
	c.expect([]any{c.Erase("alice", 1).Done, c.filesWith("private")}, "[true []]")
	c.write(own, "alice=new")
	c.World.Run(2 * time.Minute)
	c.expect([]any{c.read(own), fmt.Sprint(c.Load("alice")), leader.Node().Image().Erasures()}, "[[1:alice=new] [new] 1 []]")
}

func TestNoTombstoneIsWrittenWhileAPartitionHasNoLeader(t *testing.T) {
	c := cluster{nodetest.NewClusterOfThree(t, 1)}
	c.CreateTopic(c.Hosts[0], "t", 1)
	c.write(0, "alice=private")
	c.Leader("t", 1).Kill()
	c.World.Run(15 * time.Second)
	c.expect(c.Erase("alice", 1).Waiting, "[t-1: it has no leader]")
	c.expect(c.read(0), "[0:alice=private]")
}

func TestDirectoryThatIsNotMountedIsNamed(t *testing.T) {
	c := cluster{nodetest.NewCluster(t, 1)}
	c.MoreDirs = []string{"/second"}
	h := c.Create()
	c.CreateTopic(h, "other", 1)
	h.Stop()
	c.expect(h.Disk.RemoveAll("/second/logs"), "<nil>")
	h.Start()
	c.Await("the node serves", h.Serves)
	c.CreateTopic(h, "t", 1)
	c.expect(c.Erase("alice", 1).Unreached, "[the failed directory /second/logs (node 0)]")
}
