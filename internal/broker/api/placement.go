package api

import (
	"errors"

	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (a *API) controlPlacement(_ commandRequest, c wire.PlacementCommand, done func(wire.Outcome, effect)) {
	route.Relay(a.Nodes, wire.RelayPlacement, c, func(o wire.Outcome, err error) {
		if err != nil {
			o = wire.Outcome{Error: err.Error(), Again: !errors.Is(err, kafka.InvalidRequest)}
		}
		done(o, effectOf(o))
	})
}

func placementEntry(c wire.PlacementCommand, _ wire.Outcome) map[string]any {
	var topics []string
	for _, topic := range c.Topics[:min(len(c.Topics), maxAuditedValues)] {
		topics = append(topics, AuditText(topic))
	}
	return map[string]any{"Placement": AuditText(string(c.Action)), "Nodes": c.Nodes[:min(len(c.Nodes), maxAuditedValues)],
		"Topics": topics, "ForMs": c.ForMs}
}

func (a *API) describeLayout(_ commandRequest, query wire.LayoutQuery, done func(placement.Layout, effect)) {
	route.Relay(a.Nodes, wire.DescribeLayout, query, func(cluster placement.Cluster, err error) {
		if err != nil {
			done(placement.Layout{Again: true, Error: "cannot reach an active controller: " + err.Error()}, unchanged)
			return
		}
		done(placement.Layout{Cluster: &cluster}, unchanged)
	})
}

func refusedLayout(err error) placement.Layout { return placement.Layout{Error: err.Error()} }

// intents returns wire.Health.Intents.
func (a *API) intents() (all []wire.NodeBalance) {
	image := a.Image()
	for b := range image.Brokers {
		intent := image.Intent(b.ID)
		n := wire.NodeBalance{Node: int32(b.ID), Drained: intent.Drained}
		if intent.InMaintenance(a.Runtime.Now()) {
			n.MaintenanceUntilMs = intent.MaintenanceUntil
		}
		if n.Drained || n.MaintenanceUntilMs > 0 {
			all = append(all, n)
		}
	}
	return all
}
