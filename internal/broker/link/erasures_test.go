package link_test

import (
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (c cluster) filesWith(text string) (all []string) {
	for _, h := range c.Hosts {
		all = append(all, h.FilesWith(text)...)
	}
	return all
}

func erasuresAmong(all []wire.Difference) []wire.Difference {
	return slices.DeleteFunc(all, func(d wire.Difference) bool { return d.Kind != inventory.Erasure })
}

func linkedWithAlice(t *testing.T, nodes int) pair {
	p := newPair(t, nodes, "delete.retention.ms=60000")
	p.old.produce("alice=private", "b=2")
	p.do(wire.CreateLink)
	p.settle()
	equal(t, "the copy has the value", len(p.new.filesWith("private")) > 0, true)
	return p
}

func TestErasureFollowsALinkAndSparesLaterRecords(t *testing.T) {
	p := linkedWithAlice(t, 3)
	p.says(p.old.Erase("alice", 1).Unreached, "link")
	p.old.produce("alice=again")
	p.settle()
	p.expectSame()
	equal(t, "files with the value", p.new.filesWith("private"), nil)
	equal(t, "differences", len(erasuresAmong(p.status().Differences)), 0)
	p.new.restart(p.new.Controller())
	p.new.World.Run(time.Minute)
	p.expectSame()
	equal(t, "records without the tombstone", len(p.new.records()), 2)
}

func TestErasureThatHasNotArrivedIsShownByAFailover(t *testing.T) {
	p := linkedWithAlice(t, 1)
	p.do(wire.PauseLink)
	p.old.Erase("alice", 1)
	p.settle()
	p.says(erasuresAmong(p.status().Differences), "has not arrived")
	for _, h := range p.old.Hosts {
		h.Kill()
	}
	p.says(erasuresAmong(p.do(wire.FailOverLink).Link.Differences), "offset 2 of partition 0")
}

func TestBothClustersAskToEraseInAPromotedTopic(t *testing.T) {
	p := linkedWithAlice(t, 1)
	p.old.Erase("b", 1)
	p.settle()
	p.do(wire.PromoteLink)
	p.new.restart(p.new.Controller())
	equal(t, "reason after an erasure that was repeated", p.status().Topics[0].Reason, "")

	p.says(p.old.Erase("alice", 2).Unreached, "if the topic is promoted or has failed over, erase the key there too")
	p.says(p.status().Topics[0].Reason, "tombstone at offset 3 of partition 0")
	p.says(p.differences(), "erase the key here too")
	equal(t, "records", p.new.records(), []string{"0:alice=private", "2:b="})
	p.new.Erase("alice", 3)
	equal(t, "files with the value", p.new.filesWith("private"), nil)
}

func TestErasureWithoutATombstoneAsksToEraseOnTheCopy(t *testing.T) {
	p := newPair(t, 1, "cleanup.policy=compact", "delete.retention.ms=3000", "min.cleanable.dirty.ratio=0")
	p.old.produce("alice=private")
	p.do(wire.CreateLink)
	p.do(wire.PauseLink)
	p.old.produce("alice")
	p.old.churn()
	p.old.churn()
	state := p.old.Erase("alice", 1)
	equal(t, "partitions with the key", len(state.Found), 0)
	p.says(state.Unreached, wire.LinkedCopy+": erase the key there too")
	equal(t, "the copy has the value", len(p.new.filesWith("private")) > 0, true)
	p.new.Erase("alice", 2)
	equal(t, "files with the value", p.new.filesWith("private"), nil)
}
