//go:build !race

// The race detector makes sync.Pool drop objects at random, so this test would count allocations that do not happen in
// production.

package node_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// responseSlot is a server.Slot that reuses its buffer.
type responseSlot struct {
	buffer []byte
	done   chan struct{}
}

func (s *responseSlot) Buffer() []byte { return s.buffer[:0] }
func (s *responseSlot) Send(frame []byte, _ []wire.Splice) {
	s.buffer = frame
	s.done <- struct{}{}
}
func (s *responseSlot) Reserve(int64) bool { return true }
func (s *responseSlot) Exempt()            {}
func (s *responseSlot) Skip()              { s.done <- struct{}{} }
func (s *responseSlot) Abort()             { s.done <- struct{}{} }

// Allocations in the produce path cause garbage collections, which increase the tail latency of producers. ACL checks
// must not add allocations to either Produce or Fetch.
func TestProduceDoesNotAllocate(t *testing.T) {
	open := testAllocations(t, config.Static{})
	checked := testAllocations(t, config.Static{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true"})
	if checked > open {
		t.Errorf("Fetch needs %v allocations with ACLs, and %v without", checked, open)
	}
}

// testAllocations checks the number of allocations per Produce request, and returns the number of allocations per Fetch
// request.
func testAllocations(t *testing.T, static config.Static) (fetch float64) {
	clock := &tickCounter{Runtime: loop.Real()}
	n, err := node.Open(node.Options{Runtime: clock, FS: vfs.OS(false), Dir: t.TempDir(), Config: static,
		Advertised: func(server.Peer) (string, int32) { return "127.0.0.1", 9092 }})
	if err != nil {
		t.Fatal(err)
	}
	ready := make(chan struct{})
	n.Start(func() { close(ready) })
	<-ready
	defer func() {
		stopped := make(chan error)
		n.Stop(func(err error) { stopped <- err })
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	}()
	session := n.API.Open(server.Peer{Listener: "PLAINTEXT"})
	slot := &responseSlot{buffer: make([]byte, 0, 4096), done: make(chan struct{}, 1)}
	send := func(frame []byte) {
		if err := session.Request(frame, slot); err != nil {
			t.Fatal(err)
		}
		session.Drained()
		<-slot.done
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version = 4
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "t", 1, 1
	create.Topics = append(create.Topics, topic)
	send(kmsg.NewRequestFormatter().AppendRequest(nil, create, 1)[4:])
	if len(static) > 0 {
		allow := kmsg.NewPtrCreateACLsRequest()
		allow.Version = 1
		allow.Creations = []kmsg.CreateACLsRequestCreation{{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "t", ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
			Principal: "User:ANONYMOUS", Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow}}
		send(kmsg.NewRequestFormatter().AppendRequest(nil, allow, 1)[4:])
	}

	for name, acks := range map[string]int16{"acks=1": 1, "acks=all": -1} {
		t.Run(name, func(t *testing.T) {
			produce := kmsg.NewPtrProduceRequest()
			produce.Version, produce.Acks, produce.TimeoutMillis = 9, acks, 5000
			part := kmsg.NewProduceRequestTopicPartition()
			batch := record.NewBuilder(record.DefaultBatchOptions())
			for range 100 {
				batch.Add(1000, nil, make([]byte, 100))
			}
			part.Records = batch.Build()
			in := kmsg.NewProduceRequestTopic()
			in.Topic = "t"
			in.Partitions = append(in.Partitions, part)
			produce.Topics = append(produce.Topics, in)
			original := kmsg.NewRequestFormatter().AppendRequest(nil, produce, 1)[4:]
			frame := make([]byte, len(original))
			round := func() { send(frame[:copy(frame, original)]) }
			for range 100 {
				round()
			}
			// With acks=all, a few allocations are expected: a flush starts a goroutine and sometimes grows an index or
			// starts a timer.
			allocations := usualAllocations(clock, round)
			if acks == 1 && allocations > 0 || allocations > 3 {
				t.Fatalf("%v allocations per request", allocations)
			}
		})
	}
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.MaxWaitMillis, request.MinBytes, request.MaxBytes, request.SessionEpoch = 11, 1000, 1, 1<<20, -1
	from := kmsg.NewFetchRequestTopic()
	from.Topic = "t"
	from.Partitions = []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}
	from.Partitions[0].PartitionMaxBytes = 1 << 20
	request.Topics = append(request.Topics, from)
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, request, 1)[4:]
	for range 100 {
		send(frame)
	}
	resp := kmsg.NewPtrFetchResponse()
	resp.Version = request.Version
	_ = resp.ReadFrom(slot.buffer[8:]) // fails at the records: the server sends them from the log, not from this buffer
	if len(resp.Topics) != 1 || resp.Topics[0].Partitions[0].ErrorCode != 0 || resp.Topics[0].Partitions[0].HighWatermark == 0 {
		t.Errorf("Fetch returned %+v", resp)
	}
	return usualAllocations(clock, func() { send(frame) })
}

// usualAllocations returns the median of the allocations of single requests. Go counts those of the whole process, so a
// request is left out if one of the node's periodic tasks ran beside it. On a slow disk, that is true of most.
func usualAllocations(clock *tickCounter, request func()) float64 {
	var counts []float64
	for len(counts) < 101 {
		var before int64
		count := testing.AllocsPerRun(1, func() {
			before = clock.ticks.Load() // AllocsPerRun warms up with one more call
			request()
		})
		if clock.ticks.Load() == before {
			counts = append(counts, count)
		}
	}
	slices.Sort(counts)
	return counts[len(counts)/2]
}

// tickCounter is a runtime that counts the timers of periodic tasks as they fire. Those of a request are shorter.
type tickCounter struct {
	loop.Runtime
	ticks atomic.Int64
}

func (c *tickCounter) Loop(name string) loop.Loop {
	return countingLoop{c.Runtime.Loop(name), &c.ticks}
}

type countingLoop struct {
	loop.Loop
	ticks *atomic.Int64
}

func (l countingLoop) After(d time.Duration, f func()) func() {
	if d < 10*time.Millisecond {
		return l.Loop.After(d, f)
	}
	return l.Loop.After(d, func() {
		l.ticks.Add(1)
		f()
	})
}
