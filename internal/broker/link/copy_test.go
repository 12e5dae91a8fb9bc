package link_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

var onlyT = []string{"t"}

func TestTruncatedSourceStopsTheTopic(t *testing.T) {
	for name, replacements := range map[string]int{"shorter": 0, "as long": 2, "longer": 4} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, 1)
			p.old.produce("a=1")
			h := p.old.Hosts[0]
			earlier := h.Disk.Crash(p.old.Rand)
			p.old.produce("b=lost")
			p.old.produce("c=lost")
			p.do(wire.CreateLink)
			h.Kill()
			h.Disk = earlier
			h.Start()
			p.old.Await("the node serves again", h.Serves)
			for range replacements {
				p.old.produce("d=other")
			}
			p.expectFailure("truncated")
			equal(t, "records", p.new.records(), []string{"0:a=1", "1:b=lost", "2:c=lost"})
			p.says(p.differences(), "t-0: ")
			p.says(p.must(wire.LinkCommand{Action: wire.ResumeLink, Discard: true, Topics: onlyT}).Messages, "3 offsets")
			p.expectSame()
		})
	}
}

func TestRecreatedSourceStopsTheTopic(t *testing.T) {
	p := newPair(t, 1)
	p.old.produce("a=1")
	p.do(wire.CreateLink)
	p.old.Request(p.old.Controller(), &kmsg.DeleteTopicsRequest{Version: 1, TopicNames: onlyT, TimeoutMillis: 5000})
	p.says(p.status().Topics, "has deleted the topic")
	equal(t, "lag", p.status().Topics[0].Lag, -1)
	p.old.CreateTopic(p.old.Controller(), "t", 1)
	p.old.produce("b=1")
	p.old.produce("c=1")
	p.expectFailure("created again")
	equal(t, "records", p.new.records(), []string{"0:a=1"})
}

func TestRetentionPassesTheLink(t *testing.T) {
	p := newPair(t, 3)
	p.do(wire.CreateLink)
	for _, rest := range []int64{1, 0} {
		open := p.old.begin("x", 0)
		p.settle()
		p.do(wire.PauseLink)
		open.Commit() // the copy never gets this marker
		p.settle()
		p.old.produce("a=1", "b=1", "c=1")
		p.old.trim(p.old.log().HighWatermark() - rest)
		p.do(wire.ResumeLink)
		p.expectFailure(fmt.Sprintf("has deleted the %d offsets", 4-rest))
		p.must(wire.LinkCommand{Action: wire.ResumeLink, SkipGap: true, Topics: onlyT})
		p.new.restart(p.new.Leader("t", 0))
		p.old.produce("d=1")
		p.expectSame()
	}
}

func TestLogStartFollows(t *testing.T) {
	p := newPair(t, 3)
	p.old.produce("a=1")
	p.old.produce("b=1", "c=1", "d=1")
	p.old.trim(2)
	p.do(wire.CreateLink)
	p.expectSame()
	equal(t, "a local trim", p.new.trim(3), kafka.PolicyViolation)
	for _, start := range []int64{3, 4} { // while nothing is written
		p.old.trim(start)
		p.expectSame()
		p.new.restart(p.new.Leader("t", 0))
		p.expectSame()
	}
	p.do(wire.PromoteLink)
}

func TestTombstoneThatTheCopyHasMissed(t *testing.T) {
	p := newPair(t, 1, "cleanup.policy=compact", "delete.retention.ms=3000", "min.cleanable.dirty.ratio=0")
	p.old.produce("kept=1", "gone=1", "changed=1")
	p.old.churn()
	p.must(wire.LinkCommand{Action: wire.CreateLink, Spec: wire.LinkSpec{Configs: map[string]string{"min.compaction.lag.ms": "3600000"}}})
	p.old.produce("changed=2")
	p.old.churn()
	equal(t, "only the source is compacted", len(p.new.records())-len(p.old.records()), 1)
	equal(t, "differences", p.differences(), []string{})
	p.do(wire.PauseLink)
	p.says(p.status().Topics, "AtRisk:true")
	p.old.produce("gone")
	p.old.churn()
	p.do(wire.ResumeLink)
	p.expectFailure("delete.retention.ms")
	p.old.set("delete.retention.ms", "86400000")
	for range 3 {
		p.do(wire.ResumeLink)
		p.expectFailure("delete.retention.ms")
	}
	p.must(wire.LinkCommand{Action: wire.ResumeLink, SkipGap: true, Topics: onlyT})
	p.says(p.differences(), "only the copy has the one at offset 1")
}

func TestDelayedRecordIsReleasedOnceAfterThePromotion(t *testing.T) {
	p, b := newPair(t, 1, "timed.delivery.enable=true"), record.NewBuilder(record.DefaultBatchOptions())
	now := p.old.World.Now().UnixMilli()
	for _, delay := range []int64{6000, 100_000} {
		b.Add(now, nil, fmt.Append(nil, delay), record.Header{Key: kafka.DeliverAt, Value: fmt.Append(nil, now+delay)})
	}
	p.old.sendBatch(b.Build())
	p.do(wire.CreateLink)
	p.expectSame()
	p.do(wire.PromoteLink)
	equal(t, "released", len(p.new.records()), 1)
	p.new.World.Run(2 * time.Minute)
	equal(t, "released later", len(p.new.records()), 2)
}

func TestLinkedTopicIsTieredAndBackedUp(t *testing.T) {
	p := newPair(t, 3)
	p.old.produce("a=1", "b=1")
	p.must(wire.LinkCommand{Action: wire.CreateLink, Spec: wire.LinkSpec{Configs: map[string]string{config.Tiered: "true", "local.retention.ms": "1"}}})
	p.new.Controller().Node().Archive.Command(wire.BackupCommand{Action: wire.StartBackup}, func(wire.Outcome) {})
	p.old.churn()
	p.new.restart(p.new.Leader("t", 0))
	equal(t, "local start", p.new.log().Log().LogStart(), 10)
	p.old.trim(1)
	p.old.produce("c=1")
	p.expectSame()
	equal(t, "the backup is current", p.new.World.Now().UnixMilli()-p.new.image().Archive().Newest < 6000, true)
}

func TestRetentionPassesAnEmptyCopy(t *testing.T) {
	p := newPair(t, 1)
	p.do(wire.CreateLink)
	p.do(wire.PauseLink)
	p.old.produce("a=1", "b=1", "c=1")
	p.old.trim(2)
	p.do(wire.ResumeLink)
	p.expectFailure("has deleted the 2 offsets")
	p.must(wire.LinkCommand{Action: wire.ResumeLink, SkipGap: true, Topics: onlyT})
	p.expectSame()
}

func TestRestoredLinkIsPaused(t *testing.T) {
	p := newPair(t, 1)
	p.do(wire.CreateLink)
	image := controller.RestoredImage(p.new.image(), "restored", 0, p.new.World.Now(), nil, 0)
	topic, _ := image.LinkedTopic("t")
	equal(t, "states", []wire.LinkState{image.Links()[0].State, topic.State}, []wire.LinkState{wire.Paused, wire.Paused})
}

func TestErasureOnACopyHidesTheEmptyBatchesOfItsSourceFromOldClients(t *testing.T) {
	p := newPair(t, 1)
	p.old.produce("a=1")
	p.old.Erase("a", 1)
	p.do(wire.CreateLink)
	p.settle()
	p.new.Erase("any key", 1)
	req, first := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, first.PartitionMaxBytes = 10, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{first}}}
	data := p.new.Request(p.new.Leader("t", 0), req).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches
	equal(t, "the first batch", record.Batch(data).BaseOffset(), 1)
}
