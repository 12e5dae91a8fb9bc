package replica_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/isr"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// unequal is a cluster of three with one follower that differs, on the virtual clock.
type unequal struct {
	*cluster
	odd       *broker
	roundTrip time.Duration // to that follower
	log       bytes.Buffer
	latencies []time.Duration // of the answered writes
}

func newUnequal(t *testing.T) *unequal {
	c := &unequal{cluster: newCluster(t, 1, 3, func(s *replica.Settings) { s.Storage.SegmentBytes = 1 << 30 })}
	c.odd = c.brokers[c.leader().id%3]
	*c.logger = *slog.New(slog.NewTextHandler(&c.log, nil))
	c.network.Latency = func(from, to *sim.Process) time.Duration {
		if from.Address == c.odd.address() || to.Address == c.odd.address() {
			return 250*time.Microsecond + c.roundTrip/2
		}
		return 250 * time.Microsecond
	}
	c.world.Run(time.Second)
	c.every(isr.CheckInterval, c.leader().process.replicas.CheckReplicas)
	return c
}

func (c *unequal) every(interval time.Duration, f func()) {
	c.world.Schedule(interval, func() {
		f()
		c.every(interval, f)
	})
}

// write sends a record with acks=all, and does not wait for the answer.
func (c *unequal) write(size int) {
	sent, leader := c.world.Now(), c.leader().process
	builder := record.NewBuilder(record.DefaultBatchOptions())
	builder.Add(sent.UnixMilli(), nil, make([]byte, size))
	r := &replica.Produce{}
	r.Done = func() {
		if code := r.Batches[0].Err; code != kafka.None {
			c.t.Fatal(code)
		}
		c.latencies = append(c.latencies, c.world.Now().Sub(sent))
	}
	r.Begin(-1, 20_000, 1)
	r.Stage(0, leader.partition(), builder.Build(), sent.UnixMilli())
	conn := leader.replicas.NewConnection()
	conn.Produce(r)
	conn.Flush()
}

func (c *unequal) isFull() bool  { return len(c.follower.Image().Partition("orders", 0).ISR) == 3 }
func (c *unequal) isShort() bool { return !c.isFull() }

func (c *unequal) staysFull(d time.Duration) {
	c.t.Helper()
	if c.world.RunUntil(d, c.isShort) {
		c.t.Fatal("the follower has left the ISR")
	}
}

func (c *unequal) restartOdd() {
	c.odd.stop(false)
	c.await("the stopped follower has left", c.isShort)
	c.odd.start()
}

func TestSlowerFollowerStaysAndReturnsUnderUnbrokenWrites(t *testing.T) {
	const ms = time.Millisecond
	for _, odd := range []struct{ roundTrip, sync time.Duration }{{10 * ms, 0}, {40 * ms, 0}, {0, 40 * ms}, {200 * ms, 40 * ms}} {
		start := func(t *testing.T) *unequal {
			c := newUnequal(t)
			c.roundTrip, c.odd.diskDelay = odd.roundTrip, odd.sync
			c.every(4*ms, func() { c.write(1) })
			return c
		}
		name := fmt.Sprintf("round trip %v, sync %v", odd.roundTrip, odd.sync)
		t.Run("stays/"+name, func(t *testing.T) { start(t).staysFull(5 * time.Second) })
		t.Run("returns/"+name, func(t *testing.T) {
			c := start(t)
			c.restartOdd()
			c.await("the follower is back", c.isFull)
			c.staysFull(4 * time.Second)
		})
	}
}

func TestFrozenFollowerLeavesInTime(t *testing.T) {
	for phase := time.Duration(0); phase < isr.CheckInterval; phase += 99 * time.Millisecond {
		for _, busy := range []bool{false, true} {
			c := newUnequal(t)
			if busy {
				c.every(5*time.Millisecond, func() { c.write(1) })
			}
			c.world.Run(phase)
			c.odd.process.Pause()
			c.write(1)
			if !c.world.RunUntil(1250*time.Millisecond, c.isShort) {
				t.Fatalf("busy %v, phase %v: the follower is still in the ISR", busy, phase)
			}
			c.world.Run(time.Second)
			want := fmt.Sprintf(`msg="follower left the ISR" follower=%d partitions=1 first=orders-0 reason="a record waited`, c.odd.id)
			if strings.Count(c.log.String(), want) != 1 {
				t.Fatalf("the log does not say why:\n%s", &c.log)
			}
		}
	}
}

func TestFollowerAtHalfTheRateRarelyDelaysProducers(t *testing.T) {
	c := newUnequal(t)
	c.roundTrip = 100 * time.Millisecond // with two records in each response
	c.every(25*time.Millisecond, func() { c.write(4000) })
	c.world.Run(90 * time.Second)
	all := len(c.latencies)
	delayed := len(slices.DeleteFunc(c.latencies, func(d time.Duration) bool { return d < 10*time.Millisecond }))
	t.Logf("%d of %d writes have waited", delayed, all)
	if c.isFull() || delayed*20 >= all {
		t.Error("the follower delays the producers")
	}
}

func TestFollowerWithSlowSyncsClosesItsBacklog(t *testing.T) {
	c := newUnequal(t)
	c.odd.diskDelay = 400 * time.Millisecond
	c.every(25*time.Millisecond, func() { c.write(4000) }) // eight responses for each sync
	c.world.Run(time.Second)
	c.odd.process.Pause()
	c.world.Run(3 * time.Second)
	c.odd.process.Resume()
	if c.isFull() {
		t.Fatal("the frozen follower has not left")
	}
	c.await("the follower is back", c.isFull)
	c.staysFull(5 * time.Second)
}

func TestWaitsNameTheFollowerThatSetsTheLatency(t *testing.T) {
	c := newUnequal(t)
	c.roundTrip = 40 * time.Millisecond
	c.every(4*time.Millisecond, func() { c.write(1) })
	c.world.Run(3 * time.Second)
	all := c.leader().process.replicas.FollowerWaits()
	if len(all) != 1 || int(all[0].Follower) != c.odd.id {
		t.Fatalf("got waits %+v, want only follower %d", all, c.odd.id)
	}
	if mean := all[0].Time / time.Duration(all[0].Count); mean < c.roundTrip*9/10 || mean > 2*c.roundTrip {
		t.Errorf("the mean wait is %v", mean)
	}
}
