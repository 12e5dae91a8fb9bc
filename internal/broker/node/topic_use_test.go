package node_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func useOn(h *nodetest.Host, topic string) wire.TopicUse {
	request := &kmsg.DescribeLogDirsRequest{Version: 4, Topics: []kmsg.DescribeLogDirsRequestTopic{}}
	wire.SetTag(&request.UnknownTags, wire.TopicUseTag, wire.TopicUseQuery{Topics: []string{topic}})
	var report wire.TopicUseReport
	wire.Tag(&h.Cluster.Request(h, request).(*kmsg.DescribeLogDirsResponse).UnknownTags, wire.TopicUseTag, &report)
	if len(report.Topics) != 1 {
		h.Cluster.T.Fatalf("%v reports %+v", h, report)
	}
	return report.Topics[0]
}

func TestTopicUseSurvivesARollingRestartAndANewNode(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 1)
	c.CreateTopic(c.Hosts[0], "t", 3)
	batch := record.NewBuilder(record.DefaultBatchOptions())
	batch.Add(c.World.Now().UnixMilli(), nil, []byte("v"))
	c.Append(0, batch.Build())
	leader := c.Leader("t", 0)
	c.World.Run(time.Minute)
	for _, h := range c.Hosts {
		h.Stop()
		c.World.Run(10 * time.Second)
		h.Start()
		c.Await("the node is serving", h.Serves)
	}
	for _, h := range c.Hosts {
		use := useOn(h, "t")
		isWatchedTime := use.QuietMs >= 75_000 && use.QuietMs < 88_000 // without its ten seconds of rest
		if !isWatchedTime || use.Joined || use.ReadAgeMs >= 0 || (use.WriteAgeMs >= 90_000) != (h == leader) {
			t.Errorf("%v reports %+v", h, use)
		}
	}
	added := c.Join(c.Hosts[0])
	c.Await("the new node is serving", added.Serves)
	c.World.Run(5 * time.Second)
	if use, older := useOn(added, "t"), useOn(leader, "t"); !use.Joined || older.QuietMs < 75_000 {
		t.Errorf("the new node reports %+v, and an older one %+v", use, older)
	}
}

func TestAUseOfAQuietTopicSurvivesACrash(t *testing.T) {
	c := nodetest.NewCluster(t, 1)
	h := c.Create()
	c.CreateTopic(h, "t", 1)
	c.CreateTopic(h, "idle", 1)
	c.World.Run(75 * time.Minute)
	batch := record.NewBuilder(record.DefaultBatchOptions())
	batch.Add(c.World.Now().UnixMilli(), nil, []byte("v"))
	c.Append(0, batch.Build())
	c.World.Run(3 * time.Second)
	h.Kill()
	h.Start()
	c.Await("the node is serving", h.Serves)
	used, idle := useOn(h, "t"), useOn(h, "idle")
	if used.WriteAgeMs < 0 || used.QuietMs > used.WriteAgeMs || idle.QuietMs < (74*time.Minute).Milliseconds() {
		t.Errorf("got %+v and %+v", used, idle)
	}
}
