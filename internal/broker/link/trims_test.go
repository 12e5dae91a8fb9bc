package link_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// The application "my-app" reads the topic t.
const changelog, repartition = "my-app-counts-changelog", "my-app-by-key-repartition"

// newAppPair returns a link that has copied the first ten records of each of the application's topics.
func newAppPair(t *testing.T, nodes int) pair {
	p := newPair(t, nodes)
	p.old.CreateTopic(p.old.Controller(), changelog, 1, "cleanup.policy=compact,delete")
	p.old.CreateTopic(p.old.Controller(), repartition, 1)
	p.old.process(0)
	p.do(wire.CreateLink)
	return p
}

func (c cluster) partition(topic string) *replica.Partition {
	return c.Leader(topic, 0).Node().Replicas.TopicNamed(topic).Partition(0)
}

func (c cluster) appendTo(topic string, records int) {
	for range records {
		b := record.NewBuilder(record.DefaultBatchOptions())
		b.Add(c.World.Now().UnixMilli(), []byte("k"), []byte("v"))
		c.Request(c.Leader(topic, 0), &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 5000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.Build()}}}}})
	}
}

func (c cluster) trimTopic(topic string, offset int64) {
	c.Request(c.Leader(topic, 0), &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000,
		Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}}}})
	equal(c.T, "start of "+topic, c.partition(topic).LogStart(), offset)
}

// process writes ten records to each topic, and commits them with a floor for the changelog.
func (c cluster) process(floor int64) {
	for _, topic := range []string{"t", repartition, changelog} {
		c.appendTo(topic, 10)
	}
	entries := map[string]int64{streamcommit.TimeKey(streamcommit.FloorName("counts")): floor}
	c.commitInputs(streamcommit.Metadata{Emitted: entries}.Encode())
}

func (c cluster) commitInputs(metadata string) {
	request := &kmsg.OffsetCommitRequest{Version: 8, Group: "my-app", Generation: -1}
	for _, topic := range []string{"t", repartition} {
		commit := kmsg.OffsetCommitRequestTopicPartition{Offset: c.partition(topic).HighWatermark(), Metadata: &metadata}
		request.Topics = append(request.Topics, kmsg.OffsetCommitRequestTopic{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{commit}})
	}
	c.toGroup("my-app", request)
}

// whileAway runs f while the standby is down.
func (p pair) whileAway(f func()) {
	for _, h := range p.new.Hosts {
		h.Kill()
	}
	f()
	for _, h := range p.new.Hosts {
		h.Start()
	}
	for _, h := range p.new.Hosts {
		p.new.Await("the node serves again", h.Serves)
	}
	p.new.World.Run(10 * time.Second)
}

func (p pair) trimPastTheCopy() {
	p.old.process(15)
	p.old.trimTopic(changelog, 15)
	p.old.trimTopic(repartition, 20)
}

func (p pair) topic(name string) wire.LinkedTopic {
	topics := p.status().Topics
	return topics[slices.IndexFunc(topics, func(t wire.LinkedTopic) bool { return t.Topic == name })]
}

func (p pair) expectRange(topic string, start, end int64) {
	p.Helper()
	p.settle()
	equal(p, "range of "+topic, []int64{p.new.partition(topic).LogStart(), p.new.partition(topic).HighWatermark()}, []int64{start, end})
}

func (p pair) expectCompleteState() {
	p.Helper()
	p.expectRange(changelog, 15, 20)
	p.expectRange(repartition, 20, 20)
	for _, topic := range p.status().Topics {
		equal(p, "topic", topic, wire.LinkedTopic{Topic: topic.Topic, State: wire.Copying, Partitions: topic.Partitions})
	}
	equal(p, "commit", p.new.committed("my-app").Offset, 20)
	equal(p, "differences", p.differences(), []string{})
}

func TestLinkPassesTheTrimsOfAnApplication(t *testing.T) {
	p := newAppPair(t, 3)
	p.whileAway(p.trimPastTheCopy)
	p.expectCompleteState()
	p.do(wire.PromoteLink)
}

func TestOtherGapsStillStopAnApplicationsTopics(t *testing.T) {
	for name, c := range map[string]struct {
		topic  string
		change func(cluster)
	}{
		"beyond the floor":    {changelog, func(c cluster) { c.process(14) }},
		"beyond the commit":   {repartition, func(c cluster) { c.appendTo(repartition, 10) }},
		"commit has no floor": {changelog, func(c cluster) { c.process(15); c.commitInputs(streamcommit.Metadata{}.Encode()) }},
		"ordinary consumer":   {repartition, func(c cluster) { c.process(15); c.commitInputs("") }},
		"application's input": {"t", func(c cluster) { c.process(15) }},
	} {
		t.Run(name, func(t *testing.T) {
			p := newAppPair(t, 1)
			p.whileAway(func() {
				c.change(p.old)
				p.old.trimTopic(c.topic, 15)
			})
			p.says(p.topic(c.topic), "State:failed")
			p.says(p.topic(c.topic), "has deleted the 5 offsets from 10 on")
			p.expectRange(c.topic, 0, 10)
			p.must(wire.LinkCommand{Action: wire.ResumeLink, SkipGap: true, Topics: []string{c.topic}})
			p.expectRange(c.topic, 15, 20)
		})
	}
}

// While the input is paused, the application's commit cannot be copied.
func TestCopyKeepsItsRowsUntilItHasTheCommit(t *testing.T) {
	p := newAppPair(t, 3)
	p.must(wire.LinkCommand{Action: wire.PauseLink, Topics: onlyT})
	p.trimPastTheCopy()
	p.new.restart(p.new.Leader(changelog, 0))
	p.expectRange(changelog, 0, 20)
	p.must(wire.LinkCommand{Action: wire.ResumeLink, Topics: onlyT})
	p.expectCompleteState()
}

func TestStateIsIncompleteUntilTheCopyHasTheCommit(t *testing.T) {
	for _, failsOver := range []bool{false, true} {
		p := newAppPair(t, 3)
		p.must(wire.LinkCommand{Action: wire.PauseLink, Topics: onlyT})
		p.whileAway(p.trimPastTheCopy)
		p.new.restart(p.new.Controller())
		p.expectRange(changelog, 0, 20)
		equal(t, "incomplete state", p.topic(changelog).IncompleteState, "my-app")
		p.says(p.try(wire.LinkCommand{Action: wire.PromoteLink, DryRun: true, Topics: []string{changelog}}).Link.Obstacles, "still incomplete")
		if !failsOver {
			p.must(wire.LinkCommand{Action: wire.ResumeLink, Topics: onlyT})
			p.expectCompleteState()
			continue
		}
		outcome := p.do(wire.FailOverLink)
		p.says(outcome.Messages, "the state of the stream application my-app is incomplete")
		p.says(outcome.Link.Differences, "Here:incomplete")
		equal(t, "incomplete state", p.topic(changelog).IncompleteState, "my-app")
		p.new.Request(p.new.Controller(), &kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{changelog}, TimeoutMillis: 5000})
		equal(t, "incomplete state after a reset", p.topic(changelog).IncompleteState, "")
	}
}

func TestTopicThatAnEarlierVersionStoppedAtATrimRecovers(t *testing.T) {
	p := newAppPair(t, 1)
	p.do(wire.PauseLink)
	p.trimPastTheCopy()
	p.new.edit(func(e *controller.Editor) error {
		link, _ := e.Image().Link("l")
		link.State = wire.Copying
		e.Add(link.Record())
		for _, topic := range e.Image().LinkedTopics("l") {
			if topic.Move(wire.Copying, ""); topic.Name != "t" {
				topic.Move(wire.Failed, "partition 0: the source has deleted the 5 offsets from 10 on before they were copied")
			}
			e.Add(topic.Record())
		}
		return nil
	})
	p.expectCompleteState()
}

func TestCommitBeyondTheSourcesEndHoldsUpNoTrim(t *testing.T) {
	p := newAppPair(t, 1)
	p.old.commit("my-app", 1000)
	p.old.trimTopic(changelog, 5)
	p.expectRange(changelog, 5, 10)
}

func TestTopicWithoutAnApplicationFollowsItsSourcesStart(t *testing.T) {
	p := newPair(t, 1)
	equal(t, "CreateTopics", p.old.CreateTopic(p.old.Controller(), changelog, 1), kafka.None)
	p.old.appendTo(changelog, 10)
	p.do(wire.CreateLink)
	p.old.trimTopic(changelog, 5)
	p.expectRange(changelog, 5, 10)
}
