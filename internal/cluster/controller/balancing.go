package controller

// Planning takes a while in a large cluster, and the controller's loop must stay free for failovers. So the balance.Balancer
// has a loop of its own. It gets a view of the controller's state, and returns a decision, which may be out of date by then.
// The controller drops each move whose partition has changed since the view; the next round sees the change.

import (
	"cmp"
	"maps"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/balance"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// BalanceOptions connects the automatic moves with the rest of the node. Its functions may be called from any goroutine.
type BalanceOptions struct {
	Settings func(*metadata.Image) balance.Settings
	// AskLoads asks some nodes for their load. It is called on l, and calls done there.
	AskLoads func(l loop.Loop, nodes []kafka.NodeID, done func([]balance.Report))
	Voters   func() []kafka.NodeID
}

// balancing runs the rounds of one active controller.
type balancing struct {
	options *Options
	shard   shard
	loop    loop.Loop
	status  atomic.Pointer[wire.BalanceStatus]

	// The fields below are used on the loop only.

	balancer *balance.Balancer
	inRound  bool
	started  map[string]int64
	// waiting has the callers that the next round serves.
	waiting []func(roundResult, error)
}

// roundResult is what a round has seen.
type roundResult struct {
	view    balance.View
	reports []balance.Report
}

func (c *Controller) startBalancing(s shard) {
	b := &balancing{options: &c.options, shard: s, loop: c.options.Runtime.Loop("balancer"), balancer: balance.New(),
		started: map[string]int64{}}
	c.balancing.Store(b)
	repeat(s, balance.Tick, func(m *machine) []metadata.Record {
		view := m.balanceView()
		b.loop.Do(func() {
			if b.balancer.Observe(view) {
				b.beginRound()
			}
		})
		return nil
	})
	repeatPlanned(s, balance.Tick, (*machine).keepMaintenance)
}

func (m *machine) balanceView() balance.View {
	image, configs := m.image(), m.options.Configs
	v := balance.View{Settings: m.options.Balance.Settings(image), Now: m.options.Runtime.Now(), Image: image}
	v.MinInSync = func(t *metadata.Topic) metadata.MinISR {
		return configs.MinISR(image, image.Configs(metadata.TopicResource, t.Name))
	}
	v.WantedReplicas = func(t *metadata.Topic) int { return m.options.wantedReplicas(image, t) }
	for b := range image.Brokers {
		v.Brokers = append(v.Brokers, m.describeBroker(b))
	}
	return v
}

// withView calls f on the loop with a view of committed metadata.
func (b *balancing) withView(f func(balance.View, error)) {
	var view balance.View
	b.shard.Decide(func(m *machine) []metadata.Record {
		view = m.balanceView()
		return nil
	}, func(err error) {
		b.loop.Do(func() { f(view, err) })
	})
}

// beginRound does nothing during another round.
func (b *balancing) beginRound() {
	if b.inRound {
		return
	}
	callers := b.waiting
	b.inRound, b.waiting = true, nil
	end := func(result roundResult, err error) {
		b.inRound = false
		for _, caller := range callers {
			caller(result, err)
		}
		if len(b.waiting) > 0 {
			b.beginRound()
		}
	}
	b.measure(func(result roundResult, err error) {
		if err != nil {
			end(result, err)
			return
		}
		b.carryOut(result.view, func(err error) { end(result, err) })
	})
}

// measure asks the nodes for their load, and takes a view afterwards.
func (b *balancing) measure(done func(roundResult, error)) {
	b.withView(func(before balance.View, firstErr error) {
		var nodes []kafka.NodeID
		for _, broker := range before.Brokers {
			if !broker.Down {
				nodes = append(nodes, kafka.NodeID(broker.ID))
			}
		}
		b.options.Balance.AskLoads(b.loop, nodes, func(reports []balance.Report) {
			b.withView(func(view balance.View, err error) {
				if err == nil {
					b.balancer.Observe(view)
					b.balancer.Record(view, reports)
				}
				done(roundResult{view, reports}, cmp.Or(firstErr, err))
			})
		})
	})
}

func (b *balancing) carryOut(view balance.View, done func(error)) {
	decision := b.balancer.Plan(view)
	var started []placement.Move
	decidePlanned(b.shard.Decide, func(m *machine) (records []metadata.Record) {
		records, started = m.applyDecision(view.Image, decision)
		return records
	}, func(err error) {
		b.loop.Do(func() {
			if err == nil {
				b.publish(decision.Status, started)
			}
			done(err)
		})
	})
}

func (b *balancing) publish(status wire.BalanceStatus, started []placement.Move) {
	counts := map[placement.Reason]int64{}
	for _, move := range started {
		counts[move.Reason]++
	}
	for _, reason := range placement.PlannedReasons {
		if counts[reason] > 0 {
			b.started[string(reason)] += counts[reason]
			b.options.Log.Info("moving partitions", "reason", reason, "partitions", counts[reason])
		}
	}
	status.Started = maps.Clone(b.started)
	b.status.Store(&status)
}

// afterRound calls f on the balancer's loop when a round that begins after the call has ended.
func (c *Controller) afterRound(f func(*balancing, roundResult, error)) {
	b := c.balancing.Load()
	if b == nil {
		f(nil, roundResult{}, kafka.NotController)
		return
	}
	b.loop.Do(func() {
		b.waiting = append(b.waiting, func(result roundResult, err error) { f(b, result, err) })
		b.beginRound()
	})
}

// BalanceStatus returns the result of the last round. It is nil unless this is the active controller.
func (c *Controller) BalanceStatus() *wire.BalanceStatus {
	b := c.balancing.Load()
	if b == nil || b.shard.Ended() {
		return nil
	}
	return b.status.Load()
}

// describeLayout answers wire.DescribeLayout with fresh measurements. A node that does not answer counts as down, even if
// its session has not expired yet.
func (c *Controller) describeLayout(_ wire.LayoutQuery, answer func(placement.Cluster, error)) {
	c.afterRound(func(b *balancing, result roundResult, err error) {
		if err != nil {
			answer(placement.Cluster{}, kafka.NotController)
			return
		}
		silent := map[int32]bool{}
		for _, r := range result.reports {
			silent[int32(r.Node)] = r.Err != nil
		}
		b.withView(func(view balance.View, err error) {
			if err != nil {
				answer(placement.Cluster{}, kafka.NotController)
				return
			}
			cluster := b.balancer.Cluster(view)
			cluster.Voters = toInt32s(c.options.Balance.Voters())
			for i, broker := range cluster.Brokers {
				cluster.Brokers[i].Down = broker.Down || silent[broker.ID]
			}
			answer(cluster, nil)
		})
	})
}
