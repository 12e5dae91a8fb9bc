package manage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func printMoves(s *command.Session, moves []placement.Move) error {
	if moves == nil {
		moves = []placement.Move{}
	}
	return s.PrintList("partitions to move", len(moves), moves, func() *command.Table { return movesTable(moves) })
}

func movesTable(moves []placement.Move) *command.Table {
	planned := slices.ContainsFunc(moves, func(m placement.Move) bool { return m.Reason != "" })
	t := command.NewTable("TOPIC", "PARTITION", "FROM", "TO")
	if planned {
		t.Header = append(t.Header, "REASON", "COPIES")
	}
	for _, m := range moves {
		cells := []any{m.Topic, m.Partition, m.From, m.To, string(m.Reason), bytesize.Format(m.Bytes)}
		t.Add(cells[:len(t.Header)]...)
	}
	return t
}

// runningMove is a move in progress. Its other fields are absent if the cluster does not tell them.
type runningMove struct {
	admin.Reassignment
	Reason string `json:"reason,omitempty"`
	Bytes  *int64 `json:"bytes,omitempty"`
	Copied *int64 `json:"copied,omitempty"`
}

func (m runningMove) progress() string {
	if m.Bytes == nil {
		return ""
	}
	return fmt.Sprintf("%d%% of %s", 100**m.Copied/max(*m.Bytes, 1), bytesize.Format(*m.Bytes))
}

func runningMoves(s *command.Session) ([]runningMove, error) {
	reassignments, err := s.Admin.Placement.Reassignments(s.Ctx)
	if err != nil || len(reassignments) == 0 {
		return []runningMove{}, err
	}
	layout, err := s.Admin.Placement.Layout(s.Ctx)
	if err != nil {
		return nil, err
	}
	moving := map[admin.TopicPartition]placement.Partition{}
	var names []admin.TopicPartition
	for _, p := range layout.Partitions {
		if name := (admin.TopicPartition{Topic: p.Topic, Partition: p.Number}); p.Moving() {
			moving[name], names = p, append(names, name)
		}
	}
	sizes := s.Admin.Placement.ReplicaSizes(s.Ctx, names)
	var moves []runningMove
	for _, r := range reassignments {
		name := admin.TopicPartition{Topic: r.Topic, Partition: r.Partition}
		p := moving[name]
		m := runningMove{Reassignment: r, Reason: string(p.Reason)}
		if size, known := sizes[name][p.Leader]; known {
			m.Bytes, m.Copied = new(size*int64(len(r.Adding))), new(int64)
			for _, id := range r.Adding {
				*m.Copied += min(sizes[name][id], size)
			}
		}
		moves = append(moves, m)
	}
	return moves, nil
}

func partitionMoves(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:   "moves",
		Short: "List the reassignments in progress",
		Long: `The reason is one of user, repair, drain, replicas, racks, disk, join and spread.

JSON fields of each item: topic, partition, replicas, adding, removing, reason, bytes, copied.`,
		Example: `  gregor partition moves`,
		Args:    command.NoArguments,
	}, func(s *command.Session, _ []string) error {
		moves, err := runningMoves(s)
		if err != nil {
			return err
		}
		if len(moves) == 0 {
			defer noteDrains(s)
		}
		return s.PrintList("reassignments in progress", len(moves), moves, func() *command.Table {
			t := command.NewTable("TOPIC", "PARTITION", "REPLICAS", "ADDING", "REMOVING", "REASON", "COPIED")
			for _, m := range moves {
				t.Add(m.Topic, m.Partition, m.Replicas, m.Adding, m.Removing, m.Reason, m.progress())
			}
			return t
		})
	})
}

func partitionRelease(c *command.Connection) *cobra.Command {
	all, dryRun := false, false
	cmd := c.Command(&cobra.Command{
		Use:   "release [TOPIC…]",
		Short: "Let the cluster move partitions that a user has placed",
		Long: `The cluster does not move a partition for racks, disks or traffic if a user has chosen its replicas, or if it was placed by a version that did not record who chose them. This command lifts that.

JSON fields of each item: topic, partition, replicas, placed_by (user or unknown).`,
		Example: `  gregor partition release --all --dry-run
  gregor partition release orders`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteTopics,
	}, func(s *command.Session, topics []string) error {
		if all == (len(topics) > 0) {
			return command.WrongUsage("use either topic names or --all")
		}
		pinned, err := pinnedPartitions(s, topics)
		if err != nil {
			return err
		}
		if dryRun {
			defer s.Notice("dry run: nothing was changed")
			return s.PrintList("partitions to release", len(pinned), pinned, func() *command.Table {
				t := command.NewTable("TOPIC", "PARTITION", "REPLICAS", "PLACED BY")
				for _, p := range pinned {
					t.Add(p.Topic, p.Partition, p.Replicas, p.PlacedBy)
				}
				return t
			})
		}
		if err := s.Admin.Placement.ControlPlacement(s.Ctx, wire.PlacementCommand{Action: wire.ReleasePartitions, Topics: topics}); err != nil {
			return err
		}
		return s.Print(pinned, func(w *strings.Builder) error {
			fmt.Fprintf(w, "released %s\n", command.Plural(len(pinned), "partition"))
			return nil
		})
	})
	cmd.Flags().BoolVar(&all, "all", false, "release the partitions of all topics")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be released")
	return command.ArgumentFlag(cmd, "topic", c.CompleteTopics)
}

type pinnedPartition struct {
	placement.Name
	Replicas []int32 `json:"replicas"`
	PlacedBy string  `json:"placed_by"`
}

func pinnedPartitions(s *command.Session, topics []string) ([]pinnedPartition, error) {
	if _, err := s.Admin.Topics(s.Ctx, topics...); err != nil {
		return nil, err
	}
	layout, err := s.Admin.Placement.Layout(s.Ctx)
	if err != nil {
		return nil, err
	}
	pinned := []pinnedPartition{}
	for _, p := range layout.Partitions {
		if p.Owner == placement.Planner || len(topics) > 0 && !slices.Contains(topics, p.Topic) {
			continue
		}
		placedBy := "unknown"
		if p.Owner == placement.User {
			placedBy = "user"
		}
		pinned = append(pinned, pinnedPartition{placement.Name{Topic: p.Topic, Partition: p.Number}, p.Replicas, placedBy})
	}
	return pinned, nil
}
