package node

import (
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/balance"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// loadTimeout is how long the controller waits for a node's load.
const loadTimeout = 3 * time.Second

func (n *Node) balanceOptions(nodes route.Nodes) *controller.BalanceOptions {
	askLoads := func(l loop.Loop, to []kafka.NodeID, done func([]balance.Report)) {
		question := route.Question{To: to, Call: wire.ReportLoad, Body: struct{}{}, Timeout: loadTimeout}
		route.AskAll(l, nodes, question, func(answers []route.Answer[wire.LoadReport]) {
			reports := make([]balance.Report, len(answers))
			for i, a := range answers {
				reports[i] = balance.Report{Node: a.Node, Load: a.Value, Err: a.Err}
			}
			done(reports)
		})
	}
	return &controller.BalanceOptions{Settings: n.balanceSettings, AskLoads: askLoads, Voters: n.voters}
}

func (n *Node) balanceSettings(image *metadata.Image) balance.Settings {
	l := n.layers.of(image, "")
	return balance.Settings{
		Automatic:     l.Bool("auto.replica.rebalance.enable"),
		SettleDelay:   ms(l.Int("auto.replica.rebalance.delay.ms")),
		RepairDelay:   ms(l.Int("replica.repair.delay.ms")),
		TrafficPeriod: leaderRebalanceInterval(l),
		TrafficFloor:  l.Int("auto.leader.rebalance.min.bytes.per.second"),
	}
}

func (n *Node) voters() (voters []kafka.NodeID) {
	for _, v := range n.describeQuorum().Voters {
		voters = append(voters, v.Node)
	}
	return voters
}

// handleLoadReports answers on a loop of its own, because a disk can be slow to tell its free space.
func (n *Node) handleLoadReports(calls route.Calls) {
	l := n.o.Runtime.Loop("load reports")
	route.Handle(calls, wire.ReportLoad, func(_ struct{}, answer func(wire.LoadReport, error)) {
		l.Do(func() { answer(n.Replicas.Load(), nil) })
	})
}
