package simulation

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A fetch that misses its wakeup still gets its records in the end. Among faults, that looks like a slow network, so the check
// runs after them, with a wait that is longer than any other delay.
const (
	sleeperWait = 14 * time.Second
	wakeupLimit = 5 * time.Second
)

// checkWakeup checks that a record in an idle partition ends the wait of a fetch in a session.
func (s *simulation) checkWakeup() {
	tp := kafka.TopicPartition{Topic: "plain"}
	sleeper, partition := newClient(s, "sleeper"), s.model.partition(tp)
	end, waiting, answered := int64(0), false, false
	sleeper.listOffset(tp, latest, func(offset int64, ok bool) {
		if end = offset; ok {
			sleeper.waitInSession(tp, end, func() { waiting = true }, func() { answered = true })
		}
	})
	if !s.runUntil(time.Second, func() bool { return waiting }) {
		return // the leader is changing
	}
	s.runFor(50 * ms)
	waker := newProducer(s, "waker", false, -1, tp)
	waker.sendBatches([]*batch{waker.newBatch(waker.queues[0])})
	s.waitUntil(waker.idle, "the last write", waker.String)
	if partition.end() > end {
		woken := s.runUntil(wakeupLimit, func() bool { return answered })
		s.expect(woken, "a fetch of %s still waits %s after offset %d was committed", tp, wakeupLimit, end)
		s.count("wakeups checked", 1)
	}
}

// waitInSession opens a fetch session, and then waits in it for the record at an offset.
func (c *client) waitInSession(tp kafka.TopicPartition, offset int64, waiting, answered func()) {
	const version = 10 // only a leader serves it
	leader := c.sim.leader(tp)
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = tp.Partition, offset, 1000
	open := kmsg.NewPtrFetchRequest()
	open.ReplicaID, open.SessionEpoch = -1, 0
	open.Topics = []kmsg.FetchRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	c.call(leader, open, version, func(r kmsg.Response) {
		response, ok := r.(*kmsg.FetchResponse)
		if !ok || response.SessionID == 0 {
			return
		}
		wait := kmsg.NewPtrFetchRequest()
		wait.ReplicaID, wait.SessionID, wait.SessionEpoch = -1, response.SessionID, 1
		wait.MinBytes, wait.MaxWaitMillis = 1, int32(sleeperWait.Milliseconds())
		c.call(leader, wait, version, func(kmsg.Response) { answered() })
		waiting()
	})
}

// ignoreWakeups makes each incremental fetch that names no partition wait until its time is up.
func ignoreWakeups(frame []byte) []byte {
	h, err := wire.ParseHeader(frame[4:])
	if err != nil || h.Key != kmsg.Fetch.Int16() {
		return frame
	}
	request, err := wire.Decode(h.Key, h.Version, h.Body)
	if err != nil {
		return frame
	}
	fetch := request.(*kmsg.FetchRequest)
	if len(fetch.Topics) == 0 {
		fetch.MinBytes = math.MaxInt32
	}
	return wire.AppendRequest(nil, h.Correlation, string(h.ClientID), fetch)
}
