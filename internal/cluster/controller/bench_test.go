package controller

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The benchmark restarts a broker that leads 10,000 partitions. The broker registers, is unfenced, and becomes the
// leader of those partitions again.
func BenchmarkRestartBrokerWith10000Topics(b *testing.B) {
	c := newCluster(b, 1)
	for n := range 10 {
		var topics []kmsg.CreateTopicsRequestTopic
		for k := range 1000 {
			topics = append(topics, topic(fmt.Sprintf("topic-%d-%d", n, k), 1, 1))
		}
		c.mustCreate(topics...)
	}
	for b.Loop() {
		c.start(1)
	}
}

func BenchmarkCreateTopicAmong10000(b *testing.B) {
	c := newCluster(b, 1)
	for n := range 10 {
		var topics []kmsg.CreateTopicsRequestTopic
		for k := range 1000 {
			topics = append(topics, topic(fmt.Sprintf("topic.%d.%d", n, k), 1, 1))
		}
		c.mustCreate(topics...)
	}
	for n := 0; b.Loop(); n++ {
		if n%1000 == 0 {
			if _, err := c.heartbeat(Heartbeat{Broker: 1}); err != nil {
				b.Fatal(err)
			}
		}
		c.mustCreate(topic(fmt.Sprintf("more.%d", n), 1, 1))
	}
}
