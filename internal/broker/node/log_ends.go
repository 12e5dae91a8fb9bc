package node

import (
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// logEndsTimeout is how long an unclean election waits for a replica's answer.
const logEndsTimeout = 3 * time.Second

// askLogEnds asks nodes how far their logs have got. It calls done on l when all have answered, failed or timed out.
func (n *Node) askLogEnds(l loop.Loop, questions controller.LogEndQuestions, done func(controller.LogEndAnswers)) {
	question := route.Question{To: slices.Sorted(maps.Keys(questions)), Call: wire.ReportLogEnds, Timeout: logEndsTimeout,
		BodyFor: func(node kafka.NodeID) any { return questions[node] }}
	l.Do(func() {
		route.AskAll(l, n.Nodes(), question, func(answers []route.Answer[[]controller.LogEnd]) {
			ends := controller.LogEndAnswers{}
			for _, a := range answers {
				if a.Err != nil {
					n.logger.Warn("node did not report its logs for an unclean election", "node", a.Node, "error", a.Err)
					continue
				}
				ends[a.Node] = a.Value
			}
			done(ends)
		})
	})
}

func (n *Node) handleLogEnds(calls route.Calls) {
	route.Handle(calls, wire.ReportLogEnds, func(partitions []metadata.PartitionID, answer func([]controller.LogEnd, error)) {
		ends := make([]controller.LogEnd, len(partitions))
		for i, id := range partitions {
			ends[i] = n.logEnd(id)
		}
		answer(ends, nil)
	})
}

func (n *Node) logEnd(id metadata.PartitionID) controller.LogEnd {
	p := n.Replicas.TopicByID(id.Topic).Partition(id.Partition)
	if p == nil {
		return controller.NoLog
	}
	log := p.Log()
	if log == nil || log.Offline() {
		return controller.NoLog
	}
	end := log.End()
	return controller.LogEnd{Epoch: log.EpochAt(end - 1), Offset: end}
}
