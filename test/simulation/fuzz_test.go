package simulation

import (
	"encoding/binary"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	fuzzMaxInput  = 32 << 10
	fuzzMaxMemory = 192 << 20
)

// FuzzSession sends arbitrary requests to a node, one after the other. In the input, each request has a two-byte length
// prefix. The node must not panic or use too much memory.
func FuzzSession(f *testing.F) {
	for _, seed := range sessionSeeds() {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		if len(input) > fuzzMaxInput {
			return
		}
		var before, after runtime.MemStats
		s := newSingleNode(t)
		runtime.ReadMemStats(&before)
		s.sendRequests(input)
		runtime.ReadMemStats(&after)
		if n := after.TotalAlloc - before.TotalAlloc; n > fuzzMaxMemory {
			t.Fatalf("the node allocated %d MiB for an input of %d bytes", n>>20, len(input))
		}
	})
}

// sendRequests sends a FuzzSession input to the node. It opens a new connection when the node rejects a request.
func (s *simulation) sendRequests(input []byte) {
	open := func() server.Session {
		return s.hosts[0].process.node.API.Open(server.Peer{Listener: "PLAINTEXT", LocalHost: "127.0.0.1", RemoteHost: "127.0.0.1"})
	}
	session := open()
	for len(input) >= 2 {
		n := min(int(binary.BigEndian.Uint16(input)), len(input)-2)
		frame := append([]byte(nil), input[2:2+n]...)
		input = input[2+n:]
		err := session.Request(frame, ignoredResponse{})
		session.Drained()
		if err != nil {
			session.Closed()
			session = open()
		}
		s.runFor(10 * time.Millisecond)
	}
	s.runFor(2 * time.Second)
	session.Closed()
	s.ended = true
	s.hosts[0].process.Kill()
}

// ignoredResponse is a server.Slot that drops the response.
type ignoredResponse struct{}

func (ignoredResponse) Buffer() []byte { return nil }
func (ignoredResponse) Send(_ []byte, splices []wire.Splice) {
	for _, s := range splices {
		s.Release()
	}
}
func (ignoredResponse) Reserve(int64) bool { return true }
func (ignoredResponse) Exempt()            {}
func (ignoredResponse) Skip()              {}
func (ignoredResponse) Abort()             {}

// sessionSeeds returns the seed corpus: requests of each type, and some sequences of requests that depend on each
// other.
func sessionSeeds() (seeds [][]byte) {
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID("seed"))
	add := func(to []byte, request kmsg.Request, version int16) []byte {
		request.SetVersion(version)
		frame := format.AppendRequest(nil, request, 1)[4:]
		return append(binary.BigEndian.AppendUint16(to, uint16(len(frame))), frame...)
	}
	for key := int16(0); key <= 92; key++ {
		if request := kmsg.RequestForKey(key); request != nil {
			seeds = append(seeds, add(nil, request, request.MaxVersion()), add(nil, request, request.MaxVersion()/2))
		}
	}
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence = kafka.Producer{ID: 1}, 0
	b := record.NewBuilder(options)
	b.Add(1, []byte("k"), []byte("v"))
	produce := kmsg.NewPtrProduceRequest()
	produce.Acks, produce.TimeoutMillis = -1, 100
	produceTopic := kmsg.NewProduceRequestTopic()
	produceTopic.Topic = "plain"
	part := kmsg.NewProduceRequestTopicPartition()
	part.Records = b.Build()
	produceTopic.Partitions = append(produceTopic.Partitions, part)
	produce.Topics = append(produce.Topics, produceTopic)
	fetch := kmsg.NewPtrFetchRequest()
	fetch.MaxWaitMillis, fetch.MinBytes, fetch.MaxBytes, fetch.SessionEpoch = 10, 1, 1000, 0
	fetchTopic := kmsg.NewFetchRequestTopic()
	fetchTopic.Topic = "plain"
	fetchPart := kmsg.NewFetchRequestTopicPartition()
	fetchPart.PartitionMaxBytes = 1000
	fetchTopic.Partitions = append(fetchTopic.Partitions, fetchPart)
	fetch.Topics = append(fetch.Topics, fetchTopic)
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = "g", "consumer", 6000, 100
	protocol := kmsg.NewJoinGroupRequestProtocol()
	protocol.Name = "range"
	join.Protocols = append(join.Protocols, protocol)
	commit := newOffsetCommit("g", "plain", 0, 3)
	return append(seeds, add(add(nil, produce, 9), fetch, 12), add(add(add(nil, join, 3), commit, 8), commit, 2))
}
