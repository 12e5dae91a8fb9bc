package trash_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const day = 24 * time.Hour

// backfill writes 100 records from 30 days ago to partition 0.
func (c cluster) backfill() {
	b := record.NewBuilder(record.DefaultBatchOptions())
	for i := range 100 {
		b.Add(c.World.Now().Add(-30*day).UnixMilli(), nil, fmt.Append(nil, i))
	}
	c.expect(c.Append(0, b.Build()).ErrorCode, "0")
	c.World.Run(20 * time.Second)
}

func TestBackfillStaysInADefaultTopic(t *testing.T) {
	c := newCluster(t)
	c.backfill()
	c.expect([]any{len(c.read("t", 0)), c.list().Entries, c.losses()}, "[100 [] []]")

	for _, h := range c.Hosts {
		h.Kill()
	}
	c.restart(c.Hosts...)
	c.World.Run(5 * time.Second)
	c.expect(len(c.read("t", 0)), "100")

	c.delete("t", false)
	c.expect(c.restore(c.newest().ID).Notes, "[]")
	c.World.Run(5 * time.Second)
	c.expect(len(c.read("t", 0)), "100")
}

func TestExplicitRetentionOfANodeDeletesABackfill(t *testing.T) {
	c := newClusterWith(t, func(c *nodetest.Cluster) { c.Config["log.retention.hours"] = "168" })
	c.backfill()
	c.expect(len(c.read("t", 0)), "0")
}

func TestSettingTheDefaultRetentionMovesABackfillToTheTrash(t *testing.T) {
	c := newCluster(t, "trash.retention.ms=15000") // so the backfill is too old for a record that expires on arrival
	c.backfill()
	c.expect(len(c.read("t", 0)), "100")
	c.configure("t", "retention.ms", "604800000")
	c.World.Run(5 * time.Second)
	c.expect([]any{len(c.read("t", 0)), c.newest().Records}, "[0 100]")
}

// logOf returns a host's log of partition 0.
func logOf(h *nodetest.Host) (log *storage.Log) {
	h.Node().Replicas.Partitions(func(p *replica.Partition) {
		if p.Topic == "t" && p.ID().Partition == 0 {
			log = p.Log()
		}
	})
	return log
}

func TestFollowerThatCatchesUpLearnsWhenABackfillHasArrived(t *testing.T) {
	c := newCluster(t)
	leader := c.Leader("t", 0)
	follower := c.Hosts[(slices.Index(c.Hosts, leader)+1)%3]
	follower.Stop()
	c.backfill()
	arrived := c.World.Now().Add(time.Minute - 7*day).UnixMilli()
	logOf(leader).Backdate(0, arrived)
	follower.Start()
	c.Await("the follower has the records", func() bool { return follower.Serves() && logOf(follower).End() == 100 })
	c.expect([]any{logOf(follower).LastArrival(99) - arrived, len(c.read("t", 0))}, "[0 100]")
	c.World.Run(90 * time.Second)
	c.expect([]any{c.read("t", 0), c.list().Entries}, "[[] []]")
}
