package txn

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func newVerifier(c *cluster) *Verifier {
	return NewVerifier(c.world, c, c.service, func() bool { return true })
}

// verify calls v.Verify, and returns a function that waits for the result.
func verify(c *cluster, v *Verifier, id string, producer kafka.Producer, add bool, partition int32) func() string {
	got := "no answer"
	v.Verify(id, producer, kafka.TopicPartition{Topic: "t", Partition: partition}, add, func(code kafka.ErrorCode) {
		if got != "no answer" {
			c.t.Error("answered twice")
		}
		got = code.Error()
	})
	return func() string {
		c.world.Run(time.Second)
		return got
	}
}

func TestVerifierAddsPartitions(t *testing.T) {
	c := newCluster(t, 1, nil)
	v := newVerifier(c)
	c.initProducer("a", kafka.NoProducer)
	c.initProducer("b", kafka.NoProducer)
	second := kafka.Producer{ID: 1001}
	for _, result := range []func() string{
		verify(c, v, "a", first, true, 2), verify(c, v, "b", second, true, 3), verify(c, v, "a", first, true, 1), verify(c, v, "a", first, true, 2),
	} {
		expect(t, "add", result(), "NONE")
	}
	expect(t, "state", c.describe("a"), "Ongoing 1000/0 [t-1 t-2]")
	if c.requests > 2 {
		t.Errorf("concurrent calls caused %d requests, want at most 2", c.requests)
	}
	expect(t, "verify", verify(c, v, "a", first, false, 2)(), "NONE")
	expect(t, "verify another partition", verify(c, v, "a", first, false, 3)(), "TRANSACTION_ABORTABLE")
	expect(t, "state after verifying", c.describe("a"), "Ongoing 1000/0 [t-1 t-2]")
	expect(t, "a topic that the coordinator has not seen yet", verify(c, v, "a", first, true, 4)(), "NOT_ENOUGH_REPLICAS")
}

func TestVerifierSeparatesProducersWithSameID(t *testing.T) {
	c := newCluster(t, 1, nil)
	v := newVerifier(c)
	c.initProducer("a", kafka.NoProducer)
	c.initProducer("a", kafka.NoProducer)
	old, current := verify(c, v, "a", first, true, 0), verify(c, v, "a", kafka.Producer{ID: 1000, Epoch: 1}, true, 1)
	expect(t, "old producer", old(), "INVALID_PRODUCER_EPOCH")
	expect(t, "current producer", current(), "NONE")
}

func TestVerifierWaitsForThePreviousTransaction(t *testing.T) {
	c := newCluster(t, 1, nil)
	v := newVerifier(c)
	c.initProducer("a", kafka.NoProducer)
	c.add("a", first, 1)
	c.end(5, "a", first, true)
	next := kafka.Producer{ID: 1000, Epoch: 1}
	expect(t, "state", c.describe("a"), "PrepareCommit 1000/1 [t-1]")
	expect(t, "add", verify(c, v, "a", next, true, 1)(), "NONE")
	c.unreachable[1] = true
	c.end(5, "a", next, true)
	next.Epoch++
	expect(t, "add, but the markers cannot be written", verify(c, v, "a", next, true, 1)(), "CONCURRENT_TRANSACTIONS")
	expect(t, "verify", verify(c, v, "a", next, false, 1)(), "NOT_ENOUGH_REPLICAS")
}

func TestVerifierWithoutCoordinator(t *testing.T) {
	c := newCluster(t, 1, nil)
	v := newVerifier(c)
	c.unreachable[coordinatorNode] = true
	expect(t, "unreachable", verify(c, v, "a", first, true, 0)(), "NOT_ENOUGH_REPLICAS")
	c.unreachable[coordinatorNode] = false
	c.service.Resign(0)
	expect(t, "not the coordinator", verify(c, v, "a", first, true, 0)(), "NOT_ENOUGH_REPLICAS")
}
