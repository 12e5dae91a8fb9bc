package share_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// limitShares restarts the only node with a memory pool of the given size for groups and share sessions.
func (q *queue) limitShares(bytes int64) *memory.Pool {
	q.Memory = &memory.Budget{Groups: memory.NewPool(bytes)}
	q.Hosts[0].Kill()
	q.Hosts[0].Start()
	q.AwaitAgreement()
	q.World.Run(time.Second)
	return q.Memory.Groups
}

// greedyClient opens share sessions, each on a connection of its own.
type greedyClient struct {
	*queue
	process *sim.Process
	workers []*worker
}

func (q *queue) greedyClient() *greedyClient {
	return &greedyClient{queue: q, process: q.Network.Start(peer.Address{Host: "greedy", Port: 1})}
}

// open opens a session for the first partitions of topic t. If records is 0, the request loads no share partitions.
func (c *greedyClient) open(group string, partitions, records int32) *kmsg.ShareFetchResponse {
	w := &worker{queue: c.queue, id: fmt.Sprint("greedy", len(c.workers))}
	w.conn, c.workers = c.process.Dial(c.Address(1), w), append(c.workers, w)
	topic := kmsg.ShareFetchRequestTopic{TopicID: c.topic}
	for p := range partitions {
		topic.Partitions = append(topic.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
	}
	w.send(&kmsg.ShareFetchRequest{Version: 2, GroupID: &group, MemberID: &w.id, MaxRecords: records, MaxBytes: 1 << 20,
		MaxWaitMillis: min(records, 500), Topics: []kmsg.ShareFetchRequestTopic{topic}})
	return w.receive().(*kmsg.ShareFetchResponse)
}

// fill opens smaller and smaller sessions until none fits. It returns the number of sessions, and the last response.
func (c *greedyClient) fill(partitions int32) (sessions int, last *kmsg.ShareFetchResponse) {
	for ; partitions > 0; partitions /= 2 {
		for last = c.open("other", partitions, 0); last.ErrorCode == 0; last = c.open("other", partitions, 0) {
			sessions++
		}
	}
	return sessions, last
}

func (c *greedyClient) disconnect() {
	for _, w := range c.workers {
		w.disconnect()
	}
	c.workers = nil
}

func TestOneClientCannotTakeAllMemoryForShareSessions(t *testing.T) {
	q := newQueue(t, 1)
	q.Request(q.Hosts[0], &kmsg.CreatePartitionsRequest{TimeoutMillis: 1000,
		Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 100}}})
	pool := q.limitShares(1 << 20)
	a, greedy := q.worker("a"), q.greedyClient()
	q.produce("--")
	idle := pool.Used()
	sessions, _ := greedy.fill(100)
	if pool.Used() < pool.Limit()*2/3 {
		t.Errorf("a single client got only %d of %d bytes", pool.Used(), pool.Limit())
	}
	greedy.disconnect()
	q.want(pool.Used(), idle)
	again, _ := greedy.fill(100)
	q.want(again, sessions)
	q.want(a.fetch(), "0-1×1")
}

func TestOneClientCannotTakeAllShareSessions(t *testing.T) {
	q := newQueue(t, 1)
	q.Config["group.share.max.share.sessions"] = "20"
	q.limitShares(1 << 20)
	a := q.worker("a")
	q.produce("--")
	sessions, refusal := q.greedyClient().fill(1)
	q.want(a.fetch(), "0-1×1")
	q.want(sessions, 18)
	q.want(kafka.ErrorCode(refusal.ErrorCode), kafka.ShareSessionLimitReached)
	q.want(refusal.ErrorMessage != nil && strings.Contains(*refusal.ErrorMessage, "address greedy"), true)
}

func TestOneClientCannotTakeAllMemoryWithSharePartitions(t *testing.T) {
	const partitions, groups = 20, 30
	q := newQueue(t, 1)
	q.Request(q.Hosts[0], &kmsg.CreatePartitionsRequest{TimeoutMillis: 1000,
		Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: partitions}}})
	pool := q.limitShares(1 << 20)
	a, greedy := q.worker("a"), q.greedyClient()
	q.produce("--")
	offsets := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: "t"}
	for p := range int32(partitions) {
		offsets.Partitions = append(offsets.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p})
	}
	for g := range groups {
		req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: fmt.Sprint(g), Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{offsets}}
		q.want(q.ask(req).(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode, 0)
	}
	idle := pool.Used()
	for g := range groups {
		greedy.open(fmt.Sprint(g), partitions, 500)
	}
	if taken := pool.Used() - idle; taken < 100_000 {
		t.Fatalf("the client took only %d bytes, so it has loaded few share partitions", taken)
	}
	q.want(a.fetch(), "0-1×1")
	q.want(greedy.open("other", 1, 0).ErrorCode != 0, true)
	greedy.disconnect()
	q.want(greedy.open("other", 1, 0).ErrorCode, 0)
}
