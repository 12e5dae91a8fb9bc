package manage

import (
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func clusterMaintenance(c *command.Connection) *cobra.Command {
	end, duration := false, command.PositiveDuration(4*time.Hour)
	cmd := c.LongCommand(&cobra.Command{
		Use:   "maintenance NODE…",
		Short: "Move leaders off nodes, and hold off their repair",
		Long: `The nodes keep their replicas, and lead only where no other replica can. The cluster does not replace the replicas while the nodes are down, until the maintenance ends. Repeat the command to extend it.

The command warns if stopping the nodes would disturb clients. In a script, ask "gregor cluster what-if".

JSON fields: nodes, done.`,
		Example: `  gregor cluster maintenance 3 --for 2h
  gregor cluster maintenance 3 --end`,
		Args:              command.AtLeast(1, "node id"),
		ValidArgsFunction: c.CompleteBrokers,
	}, func(s *command.Session, args []string) error {
		nodes, err := brokerIDs(args)
		if err != nil {
			return err
		}
		if !end {
			return beginMaintenance(s, nodes, time.Duration(duration))
		}
		if err := s.Admin.Placement.ControlPlacement(s.Ctx, wire.PlacementCommand{Action: wire.EndMaintenance, Nodes: nodes}); err != nil {
			return err
		}
		return printNodes(s, nodes, "out of maintenance")
	})
	cmd.Flags().Var(&duration, "for", "end the maintenance after this `DURATION`")
	cmd.Flags().BoolVar(&end, "end", false, "end the maintenance now")
	cmd.MarkFlagsMutuallyExclusive("for", "end")
	return cmd
}

func beginMaintenance(s *command.Session, nodes []int32, duration time.Duration) error {
	begin := wire.PlacementCommand{Action: wire.BeginMaintenance, Nodes: nodes, ForMs: duration.Milliseconds()}
	if err := s.Admin.Placement.ControlPlacement(s.Ctx, begin); err != nil {
		return err
	}
	var latest *admin.Layout
	err := s.Admin.Placement.WatchLayout(s.Ctx, func(layout *admin.Layout) (bool, error) {
		latest = layout
		return !hasLeadersToGive(layout), nil
	})
	if err != nil {
		return err
	}
	if forecast, err := s.Admin.Placement.WhatIf(s.Ctx, latest, nodes, false); err != nil {
		s.Notice("warning: whether it is safe to stop %s was not checked: %v", nodesText(nodes), err)
	} else if !forecast.Safe() {
		s.Notice("warning: it is not safe to stop %s now: %s", nodesText(nodes), harmText(forecast))
	}
	return printNodes(s, nodes, "in maintenance for "+diagnose.Duration(duration))
}

// hasLeadersToGive reports whether a node in maintenance leads a partition that another node could lead.
func hasLeadersToGive(layout *admin.Layout) bool {
	resting := layout.BrokersWhere(func(b placement.Broker) bool { return b.Maintenance })
	able := layout.BrokersWhere(func(b placement.Broker) bool { return !b.Maintenance && !b.Down && !b.Full })
	canLead := func(id int32) bool { return slices.Contains(able, id) }
	return slices.ContainsFunc(layout.Partitions, func(p placement.Partition) bool {
		return slices.Contains(resting, p.Leader) && slices.ContainsFunc(p.InSync, canLead)
	})
}
