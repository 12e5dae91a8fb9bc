package manage

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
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

func clusterDrain(c *command.Connection) *cobra.Command {
	m := &mover{}
	return m.flags(c.LongCommand(&cobra.Command{
		Use:   "drain NODE",
		Short: "Move all replicas off a node, so that it can be removed",
		Long:  `The node keeps serving. Its replicas go to the nodes that have the fewest. Where possible, the replicas of a partition stay in different racks.` + movesHelp,
		Example: `  gregor cluster drain 3 --dry-run
  gregor cluster drain 3`,
		Args:              command.Exactly(1, "node id"),
		ValidArgsFunction: c.CompleteBrokers,
	}, func(s *command.Session, args []string) error {
		id, err := brokerID(args[0])
		if err != nil {
			return err
		}
		plan, err := readPlacement(s)
		if err != nil {
			return err
		}
		if !plan.HasBroker(id) {
			return fmt.Errorf("node %d is not serving and has no replicas", id)
		}
		if stuck := plan.Drain(id); len(stuck) > 0 {
			p := stuck[0]
			return fmt.Errorf("cannot drain node %d: %s-%d has %s, and too few other nodes are serving; start another node, or reduce the number of replicas (%s affected)",
				id, p.Topic, p.Number, command.Plural(len(p.Replicas), "replica"), command.Plural(len(stuck), "partition"))
		}
		return movePartitions(s, m, plan.Moves())
	}))
}

func clusterSpread(c *command.Connection) *cobra.Command {
	m := &mover{}
	return m.flags(c.LongCommand(&cobra.Command{
		Use:   "spread",
		Short: "Balance replicas and leaders across all nodes",
		Long:  `Moves as few replicas as possible and respects racks. A Gregor node that joins a cluster gets its share automatically.` + movesHelp,
		Example: `  gregor cluster spread --dry-run
  gregor cluster spread --at-once 5`,
		Args: command.NoArguments,
	}, func(s *command.Session, _ []string) error {
		plan, err := readPlacement(s)
		if err != nil {
			return err
		}
		plan.Spread()
		return movePartitions(s, m, plan.Moves())
	}))
}

func readPlacement(s *command.Session) (*placement.Plan, error) {
	ctx, cancel := context.WithTimeout(s.Ctx, s.Flags.Timeout)
	defer cancel()
	plan, down, err := s.Admin.Placement(ctx)
	for _, id := range down {
		s.Notice("node %d is not serving and will receive no replicas", id)
	}
	return plan, err
}

// movePartitions carries out a plan a few partitions at a time.
func movePartitions(s *command.Session, m *mover, moves []placement.Move) error {
	if m.atOnce < 1 {
		return command.WrongUsage("--at-once must be at least 1 (got %d)", m.atOnce)
	}
	for done := 0; !m.dryRun && done < len(moves); {
		part := moves[done:min(done+m.atOnce, len(moves))]
		if err := s.Admin.Move(s.Ctx, part); err != nil {
			return fmt.Errorf("stopped after moving %d of %s: %w", done, command.Plural(len(moves), "partition"), err)
		}
		if done += len(part); done < len(moves) {
			s.Notice("moved %d of %s", done, command.Plural(len(moves), "partition"))
		}
	}
	err := printMoves(s, moves)
	if m.dryRun {
		s.Notice("dry run: nothing was moved")
	}
	return err
}
