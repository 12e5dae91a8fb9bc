package replica_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// countDirectorySyncs counts the syncs of a broker's log directory. Each group of new logs needs one.
func (b *broker) countDirectorySyncs() *int {
	syncs := new(int)
	b.disk.BeforeChange(func(c vfs.Change) {
		if c.Op == "syncdir" && c.Name == "data/logs" {
			*syncs++
		}
	})
	return syncs
}

// assign gives all partitions the same replicas.
func (c pair) assign(partitions int32, brokers ...*broker) {
	var replicas []int32
	for _, b := range brokers {
		replicas = append(replicas, int32(b.id))
	}
	topic := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: "wide"}
	for n := range partitions {
		topic.Partitions = append(topic.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: n, Replicas: replicas})
	}
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	request.Topics = append(request.Topics, topic)
	c.controller.AlterPartitionReassignments(request, func(*kmsg.AlterPartitionAssignmentsResponse) {})
}

func TestGrowthOfSyncsWithMissingLogs(t *testing.T) {
	for _, arrival := range []string{"at a start", "by a move"} {
		count := func(partitions int32) int {
			c := newPair(t, partitions)
			c.assign(partitions, c.source)
			c.await("the replicas have left", func() bool { return c.copier.wide(partitions-1) == nil })
			c.copier.stop(false)
			c.copier.start()
			c.heal()
			if arrival == "at a start" {
				c.copier.stop(false)
			}
			syncs := c.copier.countDirectorySyncs()
			c.assign(partitions, c.source, c.copier)
			if arrival == "at a start" {
				c.copier.start()
			}
			c.await("all partitions are in sync", c.allInSync)
			return *syncs
		}
		few, many := count(10), count(100)
		t.Logf("syncs of the log directory %s: %d for 10 logs, %d for 100", arrival, few, many)
		if many > few+2 {
			t.Errorf("%s, logs are created one at a time", arrival)
		}
	}
}
