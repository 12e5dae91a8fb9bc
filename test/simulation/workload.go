package simulation

import (
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const ms = time.Millisecond

// workload is a simulated client program.
type workload interface {
	start()
	// idle reports whether the program has finished everything that it started. After the last fault, programs start
	// nothing new.
	idle() bool
	String() string
}

// addWorkloads adds the client programs for a random run.
func (s *simulation) addWorkloads() {
	plain := partitionsOf("plain", 1+s.rand.IntN(3))
	retention := partitionsOf("retention", 1)
	compaction := partitionsOf("compaction", 1)
	add := func(w workload) { s.workloads = append(s.workloads, w) }

	transactions := partitionsOf("transactions", 1+s.rand.IntN(3))
	add(newSetup(s, map[string]int{"plain": len(plain), "transactions": len(transactions), "retention": 1, "compaction": 1}))
	for i := range 1 + s.rand.IntN(3) {
		add(newProducer(s, fmt.Sprintf("producer%d", i), true, -1, plain...))
	}
	add(newProducer(s, "retention-producer", true, -1, retention...))
	add(newProducer(s, "compaction-producer", true, -1, compaction...))
	for i, acks := range []int16{-1, 1, 0} {
		if s.rand.IntN(3) == 0 {
			add(newProducer(s, fmt.Sprintf("basic-producer%d", i), false, acks, plain[0]))
		}
	}
	for i := range 1 + s.rand.IntN(2) {
		add(newConsumer(s, fmt.Sprintf("consumer%d", i), append(append([]kafka.TopicPartition{}, plain...), retention...)...))
	}
	add(newConsumer(s, "compaction-consumer", compaction...))
	for i := range 1 + s.rand.IntN(3) {
		add(newTransactor(s, fmt.Sprintf("transactor%d", i), transactions))
	}
	add(newCommittedReader(s, transactions))
	add(newCommitter(s))
	add(newRecordDeleter(s))
	add(newTopicAdmin(s))
	if s.multiNode() {
		add(newOperator(s))
	}
	for i := range s.rand.IntN(4) {
		add(newMember(s, fmt.Sprintf("member%d", i), "team", len(plain), s.rand.IntN(3) == 0))
	}
	for i := range s.rand.IntN(4) {
		add(newConsumerMember(s, fmt.Sprintf("consumer-member%d", i), "crew", len(plain)))
	}
}

// partitionsOf returns the first n partitions of a topic.
func partitionsOf(topic string, n int) []kafka.TopicPartition {
	var all []kafka.TopicPartition
	for i := range n {
		all = append(all, kafka.TopicPartition{Topic: topic, Partition: int32(i)})
	}
	return all
}
