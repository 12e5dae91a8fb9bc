package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/cluster/placement"
)

// mover holds the flags of commands that move many replicas.
type mover struct {
	atOnce int
	dryRun bool
}

func (m *mover) flags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().IntVar(&m.atOnce, "at-once", 20, "`NUMBER` of partitions to move at a time")
	cmd.Flags().BoolVar(&m.dryRun, "dry-run", false, "show what would be moved")
	return cmd
}

const movesHelp = `

After Ctrl-C, the cluster finishes the moves in progress but starts no new ones. To limit the bandwidth, set leader.replication.throttled.rate and follower.replication.throttled.rate for the brokers, and leader.replication.throttled.replicas=* and follower.replication.throttled.replicas=* for the topics.

JSON fields of each item: topic, partition, from, to.`

func clusterDrain(c *connection) *cobra.Command {
	m := &mover{}
	return m.flags(c.longCommand(&cobra.Command{
		Use:   "drain NODE",
		Short: "Move all replicas off a node, so that it can be removed",
		Long:  `The node keeps serving. Its replicas go to the nodes that have the fewest. Where possible, the replicas of a partition stay in different racks.` + movesHelp,
		Example: `  gregor cluster drain 3 --dry-run
  gregor cluster drain 3`,
		Args:              exactly(1, "node id"),
		ValidArgsFunction: c.completeBrokers,
	}, func(s *session, args []string) error {
		id, err := brokerID(args[0])
		if err != nil {
			return err
		}
		plan, err := s.placement()
		if err != nil {
			return err
		}
		if !plan.HasBroker(id) {
			return fmt.Errorf("node %d is not serving and has no replicas", id)
		}
		if stuck := plan.Drain(id); len(stuck) > 0 {
			p := stuck[0]
			return fmt.Errorf("cannot drain node %d: %s-%d has %s, and too few other nodes are serving; start another node, or reduce the number of replicas (%s affected)",
				id, p.Topic, p.Number, plural(len(p.Replicas), "replica"), plural(len(stuck), "partition"))
		}
		return s.move(m, plan.Moves())
	}))
}

func clusterSpread(c *connection) *cobra.Command {
	m := &mover{}
	return m.flags(c.longCommand(&cobra.Command{
		Use:   "spread",
		Short: "Balance replicas and leaders across all nodes",
		Long:  `Moves as few replicas as possible and respects racks. A Gregor node that joins a cluster gets its share automatically.` + movesHelp,
		Example: `  gregor cluster spread --dry-run
  gregor cluster spread --at-once 5`,
		Args: noArguments,
	}, func(s *session, _ []string) error {
		plan, err := s.placement()
		if err != nil {
			return err
		}
		plan.Spread()
		return s.move(m, plan.Moves())
	}))
}

func (s *session) placement() (*placement.Plan, error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.flags.timeout)
	defer cancel()
	plan, down, err := s.admin.Placement(ctx)
	for _, id := range down {
		s.notice("node %d is not serving and will receive no replicas", id)
	}
	return plan, err
}

// move carries out a plan a few partitions at a time.
func (s *session) move(m *mover, moves []placement.Move) error {
	if m.atOnce < 1 {
		return wrongUsage("--at-once must be at least 1 (got %d)", m.atOnce)
	}
	for done := 0; !m.dryRun && done < len(moves); {
		part := moves[done:min(done+m.atOnce, len(moves))]
		if err := s.admin.Move(s.ctx, part); err != nil {
			return fmt.Errorf("stopped after moving %d of %s: %w", done, plural(len(moves), "partition"), err)
		}
		if done += len(part); done < len(moves) {
			s.notice("moved %d of %s", done, plural(len(moves), "partition"))
		}
	}
	err := s.printMoves(moves)
	if m.dryRun {
		s.notice("dry run: nothing was moved")
	}
	return err
}
