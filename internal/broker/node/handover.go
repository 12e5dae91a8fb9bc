package node

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// handoverTimeout is how long a node waits for a leader's answer to wire.HandOver.
const handoverTimeout = wire.MaxHandoverWait + 250*time.Millisecond

// askHandovers asks leaders to prepare for an election. It calls done on l when all have answered, failed or timed out.
func (n *Node) askHandovers(l loop.Loop, ending controller.Handovers, done func()) {
	question := route.Question{To: slices.Sorted(maps.Keys(ending)), Call: wire.HandOver, Timeout: handoverTimeout,
		BodyFor: func(leader kafka.NodeID) any { return ending[leader] }}
	l.Do(func() {
		route.AskAll(l, n.Nodes(), question, func(answers []route.Answer[struct{}]) {
			for _, a := range answers {
				if older := errors.Is(a.Err, kafka.UnsupportedVersion); a.Err != nil && !older {
					n.logger.Warn("leader did not confirm its handover: records with acks=1 may be lost", "leader", a.Node, "error", a.Err)
				}
			}
			done()
		})
	})
}

func (n *Node) handleHandovers(calls route.Calls) {
	route.Handle(calls, wire.HandOver, func(ending []wire.Leadership, answer func(struct{}, error)) {
		n.Replicas.HandOver(ending, func() { answer(struct{}{}, nil) })
	})
}

// ownLeaderships returns all that a stopping node may have to hand over. It can still be elected until the controller hears
// of the stop, so that includes the partitions that it follows, and all later epochs.
func (n *Node) ownLeaderships() controller.Handovers {
	own := controller.Handovers{}
	for t := range n.Replicas.Image().Topics {
		for _, p := range t.Partitions {
			if slices.Contains(p.Replicas, n.id) && len(p.Replicas) > 1 {
				own[n.id] = append(own[n.id], wire.Leadership{Topic: t.ID, Partition: p.Number, Epoch: wire.AllEpochs})
			}
		}
	}
	return own
}
