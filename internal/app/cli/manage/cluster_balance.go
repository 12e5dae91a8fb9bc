package manage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/service/admin"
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

const movesHelp = ` The config replica.move.bytes.per.second limits the bandwidth of each node.

JSON fields of each item: topic, partition, from, to, reason, bytes.`

// maxPlans is how often spread plans, if other moves keep getting in its way.
const maxPlans = 10

func clusterSpread(c *command.Connection) *cobra.Command {
	m, keepChosen := &mover{}, false
	cmd := m.flags(c.LongCommand(&cobra.Command{
		Use:   "spread",
		Short: "Rebalance replicas and leaders across all nodes",
		Long: `Spreads each partition over the racks, relieves disks that fill, and then evens out bytes, replicas, traffic and leaders. A Gregor node that joins a cluster gets its share automatically.

After Ctrl-C, the cluster finishes the reassignments in progress but starts no new ones.` + movesHelp,
		Example: `  gregor cluster spread --dry-run
  gregor cluster spread --at-once 5`,
		Args: command.NoArguments,
	}, func(s *command.Session, _ []string) error { return m.spread(s, keepChosen) }))
	cmd.Flags().BoolVar(&keepChosen, "keep-chosen", false, "leave the partitions whose replicas a user has chosen")
	return cmd
}

func (m *mover) spread(s *command.Session, keepChosen bool) error {
	var moved []placement.Move
	for plans := 1; ; plans++ {
		layout, err := m.readLayout(s)
		if err != nil {
			return err
		}
		if keepChosen && !layout.FromController {
			return errors.New("this cluster does not record who has chosen replicas: upgrade all nodes, or remove --keep-chosen")
		}
		plan := layout.Plan()
		mayMove := func(p *placement.Partition) bool { return !keepChosen || p.Owner != placement.User }
		plan.Spread(placement.Scope{Only: mayMove})
		moves := plan.Moves()
		noticeChosen(s, layout, moves)
		if m.dryRun {
			return printDryRun(s, moves)
		}
		done, err := m.carryOut(s, moves)
		moved = append(moved, done...)
		if errors.Is(err, admin.ErrOvertaken) && plans < maxPlans {
			s.Notice("other reassignments have changed the cluster; planning again")
			continue
		}
		if err != nil {
			return err
		}
		// After a restart, many partitions that need no move are not led by their preferred replicas.
		err = restoreLeaders(s)
		return errors.Join(printMoves(s, moved), err)
	}
}

func noticeChosen(s *command.Session, layout *admin.Layout, moves []placement.Move) {
	isChosen := map[placement.Name]bool{}
	for _, p := range layout.Partitions {
		isChosen[placement.Name{Topic: p.Topic, Partition: p.Number}] = p.Owner == placement.User
	}
	chosen := slices.DeleteFunc(slices.Clone(moves), func(m placement.Move) bool {
		return !isChosen[placement.Name{Topic: m.Topic, Partition: m.Partition}]
	})
	if len(chosen) > 0 {
		s.Notice("the plan changes %s whose replicas a user has chosen, such as %s-%d; --keep-chosen leaves them",
			command.Plural(len(chosen), "partition"), chosen[0].Topic, chosen[0].Partition)
	}
}

func (m *mover) readLayout(s *command.Session) (*admin.Layout, error) {
	if m.atOnce < 1 {
		return nil, command.WrongUsage("--at-once must be at least 1 (got %d)", m.atOnce)
	}
	layout, err := s.Admin.Placement.Layout(s.Ctx)
	if err != nil {
		return nil, err
	}
	for _, id := range layout.Down() {
		s.Notice("node %d is not serving and will receive no replicas", id)
	}
	for _, u := range layout.Unmeasured {
		s.Notice("node %d %s and will receive no replicas", u.Node, u.Reason)
	}
	return layout, nil
}

func printDryRun(s *command.Session, moves []placement.Move) error {
	defer s.Notice("dry run: nothing was moved")
	return printMoves(s, moves)
}

// carryOut makes moves a few at a time, and returns those that it has finished.
func (m *mover) carryOut(s *command.Session, moves []placement.Move) (done []placement.Move, _ error) {
	for part := range slices.Chunk(moves, m.atOnce) {
		err := s.Admin.Placement.CheckPlan(s.Ctx, part)
		if err == nil {
			err = s.Admin.Placement.Move(s.Ctx, part)
		}
		if err != nil {
			return done, fmt.Errorf("stopped after moving %d of %s: %w", len(done), command.Plural(len(moves), "partition"), err)
		}
		done = append(done, part...)
		if len(done) < len(moves) {
			s.Notice("moved %d of %s", len(done), command.Plural(len(moves), "partition"))
		}
	}
	return done, nil
}
