package link_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// The same producer id and sequence come up in each of three clusters, and no batch is changed.
func TestProducerIDsCollideAlongAChain(t *testing.T) {
	p, options := newPair(t, 3), record.DefaultBatchOptions()
	options.Producer, options.Sequence, options.Codec = kafka.Producer{ID: 7}, 0, record.Gzip
	p.old.send(options, "by=0")
	for n := int64(1); n <= 2; n++ {
		p.do(wire.CreateLink)
		p.says(*p.new.send(options, "too=early").ErrorMessage, "the link l")
		p.do(wire.PromoteLink)
		p.expectSame()
		p.do(wire.DeleteLink)
		for range 3 { // the retries reach other leaders
			equal(t, "offset", p.new.send(options, fmt.Sprint("by=", n)).BaseOffset, n)
			p.new.restart(p.new.Leader("t", 0))
		}
		p = p.new.destination(1)
	}
	equal(t, "records", p.old.records(), []string{"0:by=0", "1:by=1", "2:by=2"})
}

func TestFailoverAbortsOverlappingTransactions(t *testing.T) {
	p := newPair(t, 3)
	p.do(wire.CreateLink)
	first := p.old.begin("first", 0)
	second := p.old.begin("second", 0, 1)
	first.Commit() // its marker is above the last stable offset
	p.settle()
	p.says(p.must(wire.LinkCommand{Action: wire.PromoteLink, DryRun: true}).Link.Obstacles, "Kind:transactions")
	p.do(wire.PauseLink)
	second.Commit()
	p.settle()
	p.old.Hosts[0].Kill()
	topic := p.do(wire.FailOverLink).Link.Topics[0]
	equal(t, "the lost markers, and those that replace them", []int64{topic.Lag, topic.Aborted}, []int64{2, 2})
	p.new.begin("first", 0).Commit()
	p.settle()
	equal(t, "records", p.new.records(), []string{"0:=value", "4:=value"})
	p.old.Hosts[0].Start()
	p.settle()
	equal(t, "partitions in which the transaction has ended differently", len(p.differences()), 2)
}

func TestEarlyProducerWaitsAndForgottenOneIsNoticed(t *testing.T) {
	p, promote := newPair(t, 3), wire.LinkCommand{Action: wire.PromoteLink, Ticket: 1}
	p.old.produce("a=1")
	p.old.commit("g", 1)
	p.do(wire.CreateLink)
	for range 20 {
		p.old.produce("a=1")
		equal(t, "it waits for the producer", p.ask(promote).Again, true)
		p.old.World.Run(100 * time.Millisecond)
	}
	p.says(p.ask(promote).Link.Obstacles, "still write")
	p.new.Await("the topic is sealed", func() bool { return p.new.log().Settings().Link == wire.Promoting })
	p.old.Hosts[0].Freeze()
	equal(t, "error", kafka.ErrorCode(p.new.send(record.DefaultBatchOptions(), "b=1").ErrorCode), kafka.NotEnoughReplicas)
	p.old.Hosts[0].Thaw()
	p.do(wire.PromoteLink)
	p.expectSame()
	p.new.produce("b=1")
	equal(t, "lag", p.status().Topics[0].Lag, 0)
	p.old.produce("forgotten=1")
	equal(t, "lag", p.status().Topics[0].Lag, 1)
	p.says(p.differences(), "offsets 21 to 21")
}

func TestPromotionWaitsForRecordsAboveTheHighWatermark(t *testing.T) {
	old, b := newPair(t, 3).new, record.NewBuilder(record.DefaultBatchOptions())
	old.CreateTopic(old.Controller(), "t", 3, "min.insync.replicas=3")
	p, follower := old.destination(1), old.Hosts[1]
	if p.do(wire.CreateLink); follower == old.Leader("t", 0) {
		follower = old.Hosts[2]
	}
	follower.Kill()
	p.settle()
	b.Add(old.World.Now().UnixMilli(), []byte("a"), []byte("1"))
	old.Request(old.Leader("t", 0), &kmsg.ProduceRequest{Version: 9, Acks: 1, TimeoutMillis: 1000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.Build()}}}}})
	equal(t, "it waits", p.try(wire.LinkCommand{Action: wire.PromoteLink}).Again, true)
	follower.Start()
	p.settle()
	p.do(wire.PromoteLink)
	equal(t, "records", p.new.records(), []string{"0:a=1"})
}

func TestSecondFailoverCountsOnlyItsOwnMarkers(t *testing.T) {
	p := newPair(t, 1)
	p.old.begin("x", 0)
	for _, markers := range []int64{1, 0} {
		p.do(wire.CreateLink)
		equal(t, "markers", p.do(wire.FailOverLink).Link.Topics[0].Aborted, markers)
		p = p.new.destination(1)
	}
}
