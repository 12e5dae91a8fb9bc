package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// playLogDirs sends both systems one sequence of requests that move replicas between two log directories (KIP-113). It
// returns a trace of the requests up to the first difference, or "" if there is no difference.
func (r *runner) playLogDirs(rng *rand.Rand) (trace string) {
	name := fmt.Sprint("l-", *seed)
	if err := r.createTopics(map[string]int32{name: 2}); err != nil {
		return err.Error()
	}
	gregor, apache := &dirClient{system: r.gregor, topic: name}, &dirClient{system: r.kafka, topic: name}
	for _, c := range []*dirClient{gregor, apache} {
		defer c.call(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 5000, TopicNames: []string{name}})
		for _, d := range c.describe(nil).Dirs {
			c.dirs = append(c.dirs, d.Dir)
		}
		slices.Sort(c.dirs)
		c.dirs = append(c.dirs, "/unknown", "relative", "")
		c.move(0, name, []int32{0, 1}) // the systems place new partitions differently
	}
	for range 10 + rng.IntN(20) {
		what, request := chooseDirRequest(rng, name)
		if r.step(&trace, what, request(gregor)+";", request(apache)+";") {
			return trace
		}
	}
	return ""
}

func chooseDirRequest(rng *rand.Rand, topic string) (name string, request func(*dirClient) string) {
	partitions := [][]int32{{0}, {0}, {1}, {0, 1}, {0, 0}, {1, 7}, {-1}, {}}[rng.IntN(8)]
	if rng.IntN(10) == 0 {
		topic = "unknown"
	}
	switch n := rng.IntN(10); {
	case n < 2:
		return "produce", func(c *dirClient) string {
			return (&shareClients{system: c.system, group: c.topic}).produce(2)
		}
	case n < 6:
		dir := []int{0, 0, 0, 1, 1, 1, 1, 2, 3, 4}[rng.IntN(10)]
		return fmt.Sprint("move ", topic, partitions, " to ", dir),
			func(c *dirClient) string { return c.move(dir, topic, partitions) + ", " + c.list(nil) }
	case n < 7:
		return "describe no topics", func(c *dirClient) string { return c.list([]kmsg.DescribeLogDirsRequestTopic{}) }
	}
	return fmt.Sprint("describe ", topic, partitions), func(c *dirClient) string {
		return c.list([]kmsg.DescribeLogDirsRequestTopic{{Topic: topic, Partitions: partitions}})
	}
}

// dirClient manages the log directories of one system.
type dirClient struct {
	*system
	topic string
	dirs  []string // the two log directories, followed by invalid names
}

func (c *dirClient) describe(topics []kmsg.DescribeLogDirsRequestTopic) *kmsg.DescribeLogDirsResponse {
	return retry(c.system, &kmsg.DescribeLogDirsRequest{Version: 5, Topics: topics},
		func(r *kmsg.DescribeLogDirsResponse) int16 { return r.ErrorCode })
}

// list sends a DescribeLogDirs request and formats the result. It leaves out the logs of topics other than c.topic.
func (c *dirClient) list(topics []kmsg.DescribeLogDirsRequestTopic) string {
	var parts []string
	for _, d := range c.describe(topics).Dirs {
		dir := slices.Index(c.dirs, d.Dir)
		parts = append(parts, fmt.Sprintf("%d: %v", dir, kafka.ErrorCode(d.ErrorCode)))
		for _, t := range d.Topics {
			for i := 0; t.Topic == c.topic && i < len(t.Partitions); i++ {
				parts = append(parts, fmt.Sprintf("%d: %s", dir, show(&t.Partitions[i])))
			}
		}
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

// move moves replicas, and waits until they have arrived.
func (c *dirClient) move(dir int, topic string, partitions []int32) string {
	resp := retry(c.system, &kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
		Dir: c.dirs[dir], Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic, Partitions: partitions}}}}},
		func(*kmsg.AlterReplicaLogDirsResponse) int16 { return 0 })
	var parts []string
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			parts = append(parts, fmt.Sprint(p.Partition, " ", kafka.ErrorCode(p.ErrorCode)))
		}
	}
	holdsWithin(20*time.Second, 20*time.Millisecond, c.isAtRest)
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

// isAtRest reports whether each partition has one log. As a move ends, Kafka briefly lists both, and neither as a future one.
func (c *dirClient) isAtRest() bool {
	listed := map[int32]bool{}
	for _, d := range c.describe(nil).Dirs {
		for _, t := range d.Topics {
			for i := 0; t.Topic == c.topic && i < len(t.Partitions); i++ {
				if p := t.Partitions[i]; p.IsFuture || listed[p.Partition] {
					return false
				}
				listed[t.Partitions[i].Partition] = true
			}
		}
	}
	return true
}
