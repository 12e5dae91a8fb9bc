package replica_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// runChecks advances time by d while every broker checks its replicas twice a second.
func (c *cluster) runChecks(d time.Duration) {
	for until := c.world.Now().Add(d); c.world.Now().Before(until); c.world.Run(500 * time.Millisecond) {
		for _, b := range c.brokers {
			if b.process != nil {
				b.process.replicas.CheckReplicas()
			}
		}
	}
}

// changeSegment modifies a broker's oldest or newest segment file.
func (b *broker) changeSegment(newest bool, change func(f vfs.File) error) {
	names, err := b.disk.List("data/logs/orders-0")
	if err != nil {
		b.cluster.t.Fatal(err)
	}
	slices.Sort(names)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".log") })
	name := names[0]
	if newest {
		name = names[len(names)-1]
	}
	f, err := b.disk.Open("data/logs/orders-0/" + name)
	if err != nil {
		b.cluster.t.Fatal(err)
	}
	defer f.Release()
	if err := change(f); err != nil {
		b.cluster.t.Fatal(err)
	}
}

// overwriteStart destroys the first batch of the oldest segment.
func (b *broker) overwriteStart() {
	b.changeSegment(false, func(f vfs.File) error {
		_, err := f.WriteAt(make([]byte, 100), 0)
		return err
	})
}

// flipBit changes one bit of the newest segment.
func (b *broker) flipBit(at int64) {
	b.changeSegment(true, func(f vfs.File) error {
		old := make([]byte, 1)
		if _, err := f.ReadAt(old, at); err != nil {
			return err
		}
		_, err := f.WriteAt([]byte{old[0] ^ 4}, at)
		return err
	})
}

// truncateSegment removes most of the newest segment, including records that were durable.
func (b *broker) truncateSegment() {
	b.changeSegment(true, func(f vfs.File) error { return f.Truncate(10) })
}

// detectDamage makes a broker read its damaged records.
func (b *broker) detectDamage() {
	log := b.process.partition().Log()
	if _, _, err := log.Timestamps().OffsetForTimestamp(0, log.End()); err == nil || !log.Damaged() {
		b.cluster.t.Fatalf("the damage is not detected: %v", err)
	}
}

func (c *cluster) orders() *metadata.Partition { return c.follower.Image().Partition("orders", 0) }

// settle lets the brokers check their replicas until all are in sync.
func (c *cluster) settle() {
	c.t.Helper()
	c.runChecks(5 * time.Second)
	c.heal()
}

func TestDamagedReplicaIsReplaced(t *testing.T) {
	for name, damage := range map[string]func(c *cluster, b *broker){
		"detected at start": func(c *cluster, b *broker) {
			if err := b.process.directory.Checkpoint(); err != nil {
				c.t.Fatal(err)
			}
			b.stop(false)
			b.truncateSegment()
			b.start()
		},
		"detected by a read": func(c *cluster, b *broker) {
			b.overwriteStart()
			b.detectDamage()
		},
	} {
		for _, leads := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, leader %v", name, leads), func(t *testing.T) {
				c := newCluster(t, 7, 3, nil)
				c.run(30)
				c.settle()
				b := c.leader()
				if !leads {
					b = c.brokers[b.id%len(c.brokers)]
				}
				old := b.process.partition().Log()
				damage(c, b)
				c.await("another replica leads", func() bool {
					c.runChecks(500 * time.Millisecond)
					return c.orders().Leader != kafka.NodeID(b.id)
				})
				c.run(10) // producers do not wait for the replica
				c.settle()
				c.verify()
				if log := b.process.partition().Log(); log == old || log.Damaged() {
					t.Error("the damaged log was not replaced")
				}
				if len(c.acked) < 40 {
					t.Errorf("only %d records were acknowledged", len(c.acked))
				}
			})
		}
	}
}

// If the damaged replica is the only one with all committed records, it is not replaced until an operator accepts the
// loss of those records.
func TestDamagedReplicaIsKeptIfOthersLackRecords(t *testing.T) {
	c := newCluster(t, 3, 3, nil)
	c.settings.MinInsync = 1
	c.run(20)
	c.settle()
	b := c.leader()
	for _, other := range c.brokers {
		if other != b {
			other.stop(false)
		}
	}
	c.await("the ISR has one member", func() bool {
		c.runChecks(500 * time.Millisecond)
		return len(c.orders().ISR) == 1
	})
	c.run(5)
	log := b.process.partition().Log()
	b.overwriteStart()
	b.detectDamage()
	for _, other := range c.brokers {
		if other != b {
			other.start()
		}
	}
	c.runChecks(2 * time.Minute)
	if p := c.orders(); !slices.Equal(p.ISR, []kafka.NodeID{kafka.NodeID(b.id)}) {
		t.Fatalf("the ISR is %v, but only broker %d has all records", p.ISR, b.id)
	}
	if now := b.process.partition().Log(); now.Size() != log.Size() || now.Flaw() == nil {
		t.Fatal("the damaged log was deleted, although no other replica has its records")
	}
	b.stop(false)
	c.await("the partition has no leader", func() bool { return c.orders().Leader == kafka.NoNode })
	elect := kmsg.NewPtrElectLeadersRequest()
	elect.ElectionType = 1
	c.controller.ElectLeaders(elect, func(r *kmsg.ElectLeadersResponse) {
		if code := kafka.ErrorCode(r.Topics[0].Partitions[0].ErrorCode); code != kafka.None {
			t.Error(code)
		}
	})
	c.await("another replica leads", func() bool { l := c.leader(); return l != nil && l != b })
	b.start()
	c.settle()
}

// A follower that receives a damaged batch discards it and fetches it again. After a few retries, the leader checks its
// log.
func TestLeaderWithDamagedRecordsIsReplaced(t *testing.T) {
	c := newCluster(t, 5, 3, nil)
	c.run(20)
	c.settle()
	leader := c.leader()
	behind := c.brokers[leader.id%len(c.brokers)]
	behind.stop(false)
	c.await("the ISR has two members", func() bool {
		c.runChecks(500 * time.Millisecond)
		return len(c.orders().ISR) == 2
	})
	from := leader.process.partition().Log().End()
	c.run(10)
	c.await("the records are committed", func() bool {
		return leader.process.partition().HighWatermark() == leader.process.partition().Log().End()
	})
	if leader.process.partition().Log().End() == from {
		t.Fatal("nothing was produced")
	}
	r, err := leader.process.partition().Log().Read(from, 1, from+10, true)
	if err != nil {
		t.Fatal(err)
	}
	at := r.Position + int64(r.Size) - 3 // in the first batch that the stopped broker lacks
	r.Release()
	leader.flipBit(at)
	behind.start()
	c.await("another replica leads", func() bool {
		c.runChecks(500 * time.Millisecond)
		return c.leader() != nil && c.leader() != leader
	})
	c.settle()
	c.verify()
}
