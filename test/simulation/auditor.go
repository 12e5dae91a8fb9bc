package simulation

import (
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// auditor reads all partitions, committed offsets and topics at the end of a run, and compares them with the model.
type auditor struct {
	*client
	partitions []kafka.TopicPartition // not read yet
	offsets    []groupPartition       // not read yet
	done       bool
}

type groupPartition struct {
	group     string
	partition int32
}

func newAuditor(s *simulation) *auditor {
	a := &auditor{client: newClient(s, "auditor")}
	for _, name := range sortedKeys(s.model.topics) {
		a.partitions = append(a.partitions, partitionsOf(name, int(s.model.topics[name].partitions))...)
	}
	for _, group := range sortedKeys(s.model.groups) {
		for p := range s.model.topics["plain"].partitions {
			if s.model.groups[group].offsets[p] != nil {
				a.offsets = append(a.offsets, groupPartition{group, p})
			}
		}
	}
	return a
}

func (a *auditor) idle() bool { return a.done }

func (a *auditor) start() {
	if len(a.partitions) == 0 {
		a.readOffsets()
		return
	}
	tp := a.partitions[0]
	a.listOffset(tp, earliest, func(start int64, ok bool) {
		if !ok {
			a.retry(a.start)
			return
		}
		a.listOffset(tp, latest, func(end int64, ok bool) {
			if !ok {
				a.retry(a.start)
				return
			}
			a.readPartition(tp, end)
		})
	})
}

// readPartition reads a partition up to the end offset with a new consumer, and checks the records.
func (a *auditor) readPartition(tp kafka.TopicPartition, end int64) {
	p := a.sim.model.partition(tp)
	a.sim.expect(end >= p.end(),
		"%s: lost records: the log end offset is %d, but offset %d was committed", tp, end, p.end()-1)
	reader := newConsumer(a.sim, "auditor of "+tp.String(), tp)
	position := reader.positions[0]
	position.records = map[int64]string{}
	reader.start()
	var wait func()
	wait = func() {
		if position.next < end {
			a.retry(wait)
			return
		}
		a.sim.model.checkLog(p, position.logStart, end, position.records)
		a.partitions = a.partitions[1:]
		a.start()
	}
	wait()
}

func (a *auditor) readOffsets() {
	if len(a.offsets) == 0 {
		a.checkAllTopics(func() { a.done = true })
		return
	}
	next := a.offsets[0]
	a.offsets = a.offsets[1:]
	a.fetchOffset(next.group, next.partition, a.readOffsets)
}
