package manage

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
)

func clusterDrain(c *command.Connection) *cobra.Command {
	m := &mover{}
	return m.flags(c.LongCommand(&cobra.Command{
		Use:   "drain NODE…",
		Short: "Reassign all replicas of nodes, and keep the nodes empty",
		Long: `The nodes keep serving and voting. They get no replicas until "gregor cluster undrain". Where possible, the replicas of a partition stay in different racks.

After Ctrl-C, the cluster finishes the drain by itself.` + movesHelp,
		Example: `  gregor cluster drain 3 --dry-run
  gregor cluster drain 3 4`,
		Args:              command.AtLeast(1, "node id"),
		ValidArgsFunction: c.CompleteBrokers,
	}, func(s *command.Session, args []string) error {
		nodes, err := brokerIDs(args)
		if err != nil {
			return err
		}
		return m.drain(s, nodes)
	}))
}

func (m *mover) drain(s *command.Session, nodes []int32) error {
	layout, err := m.readLayout(s)
	if err != nil {
		return err
	}
	for _, id := range nodes {
		if !layout.Knows(id) {
			return fmt.Errorf("node %d is not serving and has no replicas", id)
		}
	}
	noteStrandedEntries(s, nodes)
	plan := layout.Plan()
	stuck := plan.Evacuate(nodes, placement.ForDrain, placement.Scope{})
	// Offline partitions must not keep the others from getting their copies back.
	homeless := slices.DeleteFunc(slices.Clone(stuck), func(s placement.Stuck) bool { return s.Obstacle == placement.NoLeader })
	switch {
	case len(homeless) > 0:
		return drainError(layout, homeless)
	case m.dryRun:
		return errors.Join(printDryRun(s, plan.Moves()), drainError(layout, stuck))
	case !layout.FromController:
		s.Notice("this cluster does not keep drained nodes empty: set cordoned.log.dirs=* for them")
		moved, err := m.carryOut(s, plan.Moves())
		if err != nil {
			return err
		}
		return errors.Join(printMoves(s, moved), drainError(layout, stuck))
	}
	if err := s.Admin.Placement.ControlPlacement(s.Ctx, wire.PlacementCommand{Action: wire.DrainNodes, Nodes: nodes, AtOnce: m.atOnce}); err != nil {
		return err
	}
	return awaitDrain(s, nodes, layout)
}

// noteStrandedEntries names the entries of the trash that need the nodes. A drain moves only replicas.
func noteStrandedEntries(s *command.Session, nodes []int32) {
	report := new(guard).surveyor(s).NodeRemoval(s.Ctx, nodes)
	fmt.Fprint(s.Cmd.ErrOrStderr(), lossText(report, loss.Would, "gregor: without "+nodesText(nodes)+", "))
}

// drainError explains the first replica that cannot move. It returns nil if there is none.
func drainError(layout *admin.Layout, stuck []placement.Stuck) error {
	if len(stuck) == 0 {
		return nil
	}
	affected := map[placement.Name]placement.Stuck{}
	for _, s := range stuck {
		affected[placement.Name{Topic: s.Topic, Partition: s.Partition}] = s
	}
	var first placement.Stuck
	at := slices.IndexFunc(layout.Partitions, func(p placement.Partition) (found bool) {
		first, found = affected[placement.Name{Topic: p.Topic, Partition: p.Number}]
		return found
	})
	p := layout.Partitions[at]
	cause := command.Plural(len(p.Replicas), "replica") +
		", and too few other nodes are serving; start another node, or reduce the number of replicas"
	switch first.Obstacle {
	case placement.NoRoom:
		cause = bytesize.Format(p.Size) + ", and no other node has room for it; add disk space or a node"
	case placement.NoLeader:
		holders := p.Eligible
		if len(holders) == 0 {
			holders = slices.Concat(p.Replicas, p.Removing)
		}
		cause = "no leader to copy it from; start " + nodesText(holders)
	}
	return fmt.Errorf("cannot drain node %d: %s-%d has %s (%s affected)",
		first.Broker, p.Topic, p.Number, cause, command.Plural(len(affected), "partition"))
}

func partitionsOn(layout *admin.Layout, nodes []int32) []placement.Partition {
	return slices.DeleteFunc(slices.Clone(layout.Partitions), func(p placement.Partition) bool {
		return !slices.ContainsFunc(nodes, p.IsOn)
	})
}

// awaitDrain waits until the controller has emptied the nodes, and prints what it has moved.
func awaitDrain(s *command.Session, nodes []int32, before *admin.Layout) error {
	held := partitionsOn(before, nodes)
	reported, advanced := time.Now(), time.Now()
	after := before
	err := s.Admin.Placement.WatchLayout(s.Ctx, func(now *admin.Layout) (bool, error) {
		after = now
		undone := now.BrokersWhere(func(b placement.Broker) bool { return !b.Drained && slices.Contains(nodes, b.ID) })
		if len(undone) > 0 {
			return false, fmt.Errorf("the drain of %s was undone", nodesText(undone))
		}
		left := partitionsOn(now, nodes)
		if len(left) > 0 && time.Since(reported) > progressInterval {
			reported = time.Now()
			s.Notice("moved %d of %s", max(len(held)-len(left), 0), command.Plural(len(held), "partition"))
		}
		stuck := stuckInDrain(now, nodes, left)
		if len(stuck) == 0 {
			advanced = time.Now()
		} else if time.Since(advanced) > s.Flags.Timeout { // until then, a node may only be restarting
			return false, fmt.Errorf("%w; the cluster continues the drain when it can", drainError(now, stuck))
		}
		return len(left) == 0, nil
	})
	if s.Ctx.Err() != nil {
		return errors.New(`interrupted; the cluster continues the drain unless you run "gregor cluster undrain": ` +
			`see "gregor partition moves"`)
	}
	if err != nil {
		return err
	}
	return printMoves(s, movesBetween(held, after))
}

// noteDrains tells of drains that have not finished. Small partitions move faster than the controller starts their moves, so
// such a drain has no move in progress for most of its time.
func noteDrains(s *command.Session) {
	layout, err := s.Admin.Placement.Layout(s.Ctx)
	if err != nil {
		s.Notice("drains were not checked: %v", err)
		return
	}
	drained := layout.BrokersWhere(func(b placement.Broker) bool { return b.Drained && len(partitionsOn(layout, []int32{b.ID})) > 0 })
	left := partitionsOn(layout, drained)
	if stuck := stuckInDrain(layout, drained, left); len(stuck) > 0 {
		s.Notice("%v", drainError(layout, stuck))
	} else if len(left) > 0 {
		s.Notice("the drain of %s continues, with %s left", nodesText(drained), command.Plural(len(left), "partition"))
	}
}

// stuckInDrain returns the replicas that are left, if none of them can move.
func stuckInDrain(layout *admin.Layout, nodes []int32, left []placement.Partition) []placement.Stuck {
	plan := layout.Plan()
	stuck := plan.Evacuate(nodes, placement.ForDrain, placement.Scope{})
	advances := func(p placement.Partition) bool { return p.Moving() && p.Leader >= 0 }
	if len(plan.Moves()) > 0 || slices.ContainsFunc(left, advances) {
		return nil
	}
	return stuck
}

func movesBetween(before []placement.Partition, after *admin.Layout) (moves []placement.Move) {
	was := map[placement.Name][]int32{}
	for _, p := range before {
		was[placement.Name{Topic: p.Topic, Partition: p.Number}] = p.Replicas
	}
	for _, p := range after.Partitions {
		from := was[placement.Name{Topic: p.Topic, Partition: p.Number}]
		if from == nil || slices.Equal(from, p.Replicas) {
			continue
		}
		move := placement.Move{Topic: p.Topic, Partition: p.Number, From: from, To: p.Replicas, Reason: placement.ForDrain}
		for _, id := range p.Replicas {
			if !slices.Contains(from, id) {
				move.Bytes += p.Size
			}
		}
		moves = append(moves, move)
	}
	return moves
}

func clusterUndrain(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:   "undrain NODE…",
		Short: "Let drained nodes have replicas again",
		Long: `The nodes then get their share, like new ones.

JSON fields: nodes, done.`,
		Example:           `  gregor cluster undrain 3`,
		Args:              command.AtLeast(1, "node id"),
		ValidArgsFunction: c.CompleteBrokers,
	}, func(s *command.Session, args []string) error {
		nodes, err := brokerIDs(args)
		if err != nil {
			return err
		}
		if err := s.Admin.Placement.ControlPlacement(s.Ctx, wire.PlacementCommand{Action: wire.UndrainNodes, Nodes: nodes}); err != nil {
			return err
		}
		return printNodes(s, nodes, "may have replicas again")
	})
}

// brokerIDs parses node ids, which may also be separated by commas.
func brokerIDs(words []string) (ids []int32, _ error) {
	for word := range strings.SplitSeq(strings.Join(words, ","), ",") {
		id, err := brokerID(word)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// printNodes prints the result of a command that changed some nodes.
func printNodes(s *command.Session, nodes []int32, done string) error {
	return s.Print(struct {
		Nodes []int32 `json:"nodes"`
		Done  string  `json:"done"`
	}{nodes, done}, func(w *strings.Builder) error {
		_, err := fmt.Fprintf(w, "%s %s\n", nodesText(nodes), done)
		return err
	})
}
