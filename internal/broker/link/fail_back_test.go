package link_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (c cluster) epoch(partition int32) int32 { return c.image().Partition("t", partition).LeaderEpoch }

// deleteTopic returns the topic's last leader epoch.
func (c cluster) deleteTopic() int32 {
	epoch := c.epoch(0)
	c.Request(c.Controller(), &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"t"}, TimeoutMillis: 5000})
	c.World.Run(2 * time.Second)
	return epoch
}

// restoreAndDelete leaves a restored topic in the destination's trash, and returns its last leader epoch.
func (p pair) restoreAndDelete() int32 {
	c := p.new
	c.CreateTopic(c.Controller(), "t", int16(len(c.Hosts)))
	p.settle()
	c.produce("a=1")
	c.deleteTopic()
	request := &kmsg.AlterReplicaLogDirsRequest{Version: 2}
	restore := wire.TrashCommand{Action: wire.RestoreTrash, ID: c.image().TrashEntries()[0].ID, Ticket: 1}
	wire.SetTag(&request.UnknownTags, wire.TrashTag, restore)
	c.Request(c.Controller(), request)
	c.Await("the topic is back", func() bool { return c.image().WithoutTrashRestores().Topic("t") != nil })
	return c.deleteTopic()
}

func firstBatchOf(producer int64) record.BatchOptions {
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence = kafka.Producer{ID: producer}, 0
	return options
}

func TestOpeningUnderARestoredNameForgetsTheSourcesProducersOnce(t *testing.T) {
	const producers = 4
	p := newPair(t, 3)
	for id := range int64(producers) {
		p.old.send(firstBatchOf(id), "by=source")
	}
	before := p.restoreAndDelete()
	for _, action := range []wire.LinkAction{wire.PromoteLink, wire.FailOverLink} {
		p.do(wire.CreateLink)
		copying := p.new.epoch(0)
		equal(t, "warnings", len(p.do(action).Messages), 0)
		equal(t, "the epochs rise", before < copying && copying < p.new.epoch(0), true)
		p.do(wire.DeleteLink)
		for newest := range int64(producers) {
			leader := p.new.Leader("t", 0)
			if newest%2 == 0 {
				p.new.restart(leader)
			} else { // it starts from a snapshot
				leader.Stop()
				leader.Start()
				p.settle()
			}
			for id := range newest + 1 { // all but the newest are retries
				equal(t, fmt.Sprint("offset of producer ", id), p.new.send(firstBatchOf(id), "by=own").BaseOffset, producers+id)
			}
			for _, h := range p.new.Hosts {
				known, _ := h.Node().Replicas.TopicNamed("t").Partition(0).Producers()
				equal(t, fmt.Sprint("producers on ", h), int64(len(known)), newest+1)
			}
		}
		before = p.new.deleteTopic()
	}
}

func TestAddedPartitionContinuesTheEpochsOfARestoredName(t *testing.T) {
	p := newPair(t, 1)
	before := p.restoreAndDelete()
	p.new.edit(func(e *controller.Editor) error {
		_, err := e.CreateTopic("t", 1, nil)
		return err
	})
	p.new.edit(func(e *controller.Editor) error { return e.Grow(e.Image().Topic("t"), 2) })
	equal(t, "the epoch rises", p.new.epoch(1) > before, true)
}

func TestLogsWithTheEpochsOfARestoredNameCanBeAdopted(t *testing.T) {
	p := newPair(t, 1)
	epoch := p.restoreAndDelete() + 5
	topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}
	wire.SetTag(&topic.UnknownTags, wire.AdoptTag, kafka.TopicID{7}.String())
	wire.SetTag(&topic.UnknownTags, wire.AdoptEpochTag, epoch)
	request := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	equal(t, "error", p.new.Request(p.new.Controller(), request).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, 0)
	equal(t, "epoch", p.new.epoch(0), epoch)
}
