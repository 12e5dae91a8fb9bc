package manage

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// Partition returns the command "gregor partition".
func Partition() *cobra.Command {
	c := &command.Connection{}
	group := command.Family(&cobra.Command{
		Use:   "partition",
		Short: "Find and repair unhealthy partitions, elect leaders, reassign replicas",
		Long: `To balance replicas across all brokers, or to remove them all from one broker,
see "gregor cluster --help".`,
		Example: `  gregor partition list --unhealthy
  gregor partition elect orders
  gregor partition move orders:0,1 --to 1,2,3`,
	}, partitionList(c), partitionElect(c), partitionRepair(c), partitionMove(c), partitionMoves(c), partitionCancel(c),
		partitionRelease(c))
	c.Flags(group, group.PersistentFlags())
	return group
}

func partitionList(c *command.Connection) *cobra.Command {
	unhealthy, underReplicated, leaderless := false, false, false
	cmd := c.Command(&cobra.Command{
		Use:     "list [TOPIC…]",
		Aliases: []string{"ls"},
		Short:   "List partitions, their leaders and replicas",
		Long: `A partition without a leader cannot be read from or written to. An under-replicated partition has
replicas that are not in sync.

JSON fields of each item: topic, partition, leader, leader_epoch, replicas, isr, offline, error, damage.`,
		Example: `  gregor partition list --unhealthy
  gregor partition list orders --under-replicated -o json`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteTopics,
	}, func(s *command.Session, args []string) error {
		partitions, missing, err := s.Admin.Partitions(s.Ctx, args...)
		if err != nil {
			return err
		}
		all, list := !unhealthy && !leaderless && !underReplicated, []admin.Partition{}
		for _, p := range partitions {
			if all || (unhealthy || leaderless) && p.Leaderless() || (unhealthy || underReplicated) && p.UnderReplicated() ||
				unhealthy && p.Damage != "" {
				list = append(list, p)
			}
		}
		what := "partitions"
		switch {
		case unhealthy || underReplicated && leaderless:
			what = "unhealthy partitions"
		case underReplicated:
			what = "under-replicated partitions"
		case leaderless:
			what = "partitions without a leader"
		}
		if slices.ContainsFunc(list, func(p admin.Partition) bool { return p.Damage != "" }) {
			defer s.Notice("some replicas are corrupt or offline; see \"gregor partition repair\"")
		}
		if err := noteUnchecked(s, len(list), missing); err != nil {
			return err
		}
		return s.PrintList(visible(s, what, len(list)), len(list), list, func() *command.Table {
			t := command.NewTable("TOPIC", "PARTITION", "LEADER", "REPLICAS", "ISR")
			for _, p := range list {
				t.Add(p.Topic, p.Partition, leaderText(p), p.Replicas, p.ISR)
			}
			return t
		})
	})
	f := cmd.Flags()
	f.BoolVarP(&unhealthy, "unhealthy", "u", false, "only partitions that are under-replicated, leaderless or corrupt")
	f.BoolVar(&underReplicated, "under-replicated", false, "only partitions with replicas that are not in sync")
	f.BoolVar(&leaderless, "leaderless", false, "only partitions without a leader")
	return command.ArgumentFlag(withAllowUnchecked(cmd), "topic", c.CompleteTopics)
}

func partitionElect(c *command.Connection) *cobra.Command {
	var g guard
	unclean := false
	cmd := c.Command(&cobra.Command{
		Use:   "elect [TOPIC[:PARTITION,…]…]",
		Short: "Make the first replica of each partition its leader",
		Long: `Without arguments, the command applies to all partitions. Use it to rebalance the load after restarting
brokers.

--unclean elects a leader for partitions that have none, even if no live replica was in sync. Records that exist only on
the offline replicas are lost.

JSON fields of each item: topic, partition, elected, error.`,
		Example: `  gregor partition elect
  gregor partition elect orders:3 --unclean`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteTopics,
	}, func(s *command.Session, args []string) error {
		if unclean && len(args) == 0 {
			return command.WrongUsage("--unclean can lose records: name the partitions")
		}
		var partitions []admin.TopicPartition // nil for all
		if len(args) > 0 {
			var err error
			if partitions, err = s.Partitions(args); err != nil {
				return err
			}
		}
		var report loss.Report
		if unclean {
			report = g.surveyor(s).UncleanElection(s.Ctx, partitions)
		}
		if stop, err := g.stops(s, report); stop {
			return err
		}
		elections, err := s.Admin.ElectLeaders(s.Ctx, partitions, unclean)
		if err != nil {
			return err
		}
		elected, failures := 0, []error(nil)
		for _, e := range elections {
			if e.Elected {
				elected++
			}
			if e.Error != "" {
				failures = append(failures, fmt.Errorf("%s-%d: %s", e.Topic, e.Partition, e.Error))
			}
		}
		if unclean && elected == 0 {
			if damaged, _, _ := s.Admin.Repairs(s.Ctx, partitions); len(damaged) > 0 {
				d := damaged[0]
				return fmt.Errorf("%s-%d is corrupt on node %d, which an election does not change: see \"gregor partition repair %[1]s:%[2]d\"",
					d.Topic, d.Partition, d.Node)
			}
		}
		err = s.Print(elections, func(w *strings.Builder) error {
			if elected == 0 && len(failures) == 0 {
				reason := "the preferred replicas are already the leaders"
				if unclean {
					reason = "the partitions already have leaders"
				}
				fmt.Fprintf(w, "no election needed: %s\n", reason)
			} else {
				fmt.Fprintf(w, "elected new leaders for %s\n", command.Plural(elected, "partition"))
			}
			return nil
		})
		return errors.Join(append(failures, err)...)
	})
	g.flags(cmd, showLoss)
	cmd.Flags().BoolVar(&unclean, "unclean", false, "elect replicas that are not in sync; can lose records")
	return command.ArgumentFlag(cmd, "topic", c.CompleteTopics)
}

func partitionMove(c *command.Connection) *cobra.Command {
	to, wait, dryRun := "", false, false
	cmd := c.LongCommand(&cobra.Command{
		Use:   "move TOPIC[:PARTITION,…]… --to BROKER,…",
		Short: "Reassign partitions to the given brokers",
		Long: `The first broker becomes the preferred leader. To change the number of replicas, list more or fewer
brokers, or let "gregor topic alter -r" choose them. The cluster keeps your choice until a node is lost or drained,
or until "gregor partition release".

The command returns before the replicas have been copied. Follow the progress with "gregor partition moves", or use
--wait.

JSON fields of each item: topic, partition, from, to.`,
		Example: `  gregor partition move orders --to 1,2,3 --dry-run
  gregor partition move orders:0 --to 4,5,6 --wait`,
		Args:              command.AtLeast(1, "topic name"),
		ValidArgsFunction: c.CompleteTopics,
	}, func(s *command.Session, args []string) error {
		brokers, err := browse.ParsePartitions(to)
		if err != nil || len(slices.Compact(slices.Sorted(slices.Values(brokers)))) != len(brokers) {
			return command.WrongUsage("invalid --to %q: list each broker id once, such as 1,2,3", to)
		}
		partitions, err := s.Partitions(args)
		if err != nil {
			return err
		}
		topics, err := s.Admin.Topics(s.Ctx)
		if err != nil {
			return err
		}
		var moves, staying []placement.Move
		for _, t := range topics {
			for _, p := range t.Partitions {
				move := placement.Move{Topic: p.Topic, Partition: p.Partition, From: p.Replicas, To: brokers}
				switch {
				case !slices.Contains(partitions, admin.TopicPartition{Topic: p.Topic, Partition: p.Partition}):
				case slices.Equal(p.Replicas, brokers):
					staying = append(staying, move)
				default:
					moves = append(moves, move)
				}
			}
		}
		if !dryRun {
			// The user has chosen these replicas too.
			if err := s.Admin.Placement.Reassign(s.Ctx, staying); err != nil {
				return err
			}
		}
		switch {
		case dryRun || len(moves) == 0:
		case wait:
			err = s.Admin.Placement.Move(s.Ctx, moves)
		default:
			err = s.Admin.Placement.Reassign(s.Ctx, moves)
		}
		if err != nil {
			return err
		}
		err = printMoves(s, moves)
		if dryRun {
			s.Notice("dry run: nothing was moved")
		}
		return err
	})
	f := cmd.Flags()
	f.StringVar(&to, "to", "", "ids of the target `BROKERS`, such as 1,2,3")
	f.BoolVar(&wait, "wait", false, "wait until the replicas have been copied")
	f.BoolVar(&dryRun, "dry-run", false, "show what would be moved")
	_ = cmd.RegisterFlagCompletionFunc("to", c.CompleteBrokers)
	return command.ArgumentFlag(cmd, "topic", c.CompleteTopics)
}

func partitionCancel(c *command.Connection) *cobra.Command {
	all := false
	cmd := c.Command(&cobra.Command{
		Use:   "cancel [TOPIC[:PARTITION,…]…]",
		Short: "Cancel reassignments in progress",
		Long: `The partitions keep the replicas that they had before the move. That counts as your choice, so the cluster
starts the move again only for a node that is lost or drained; see "gregor partition release".

JSON fields of each item: topic, partition, replicas, adding, removing.`,
		Example: `  gregor partition cancel orders
  gregor partition cancel --all`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteTopics,
	}, func(s *command.Session, args []string) error {
		if all == (len(args) > 0) {
			return command.WrongUsage("use either topic names or --all")
		}
		moves, err := s.Admin.Placement.Reassignments(s.Ctx)
		if err != nil {
			return err
		}
		if !all {
			chosen, err := s.Partitions(args)
			if err != nil {
				return err
			}
			moves = slices.DeleteFunc(moves, func(m admin.Reassignment) bool {
				return !slices.Contains(chosen, admin.TopicPartition{Topic: m.Topic, Partition: m.Partition})
			})
		}
		var partitions []admin.TopicPartition
		for _, m := range moves {
			partitions = append(partitions, admin.TopicPartition{Topic: m.Topic, Partition: m.Partition})
		}
		if err := s.Admin.Placement.CancelReassignments(s.Ctx, partitions); err != nil {
			return err
		}
		return s.Print(moves, func(w *strings.Builder) error {
			fmt.Fprintf(w, "cancelled %s\n", command.Plural(len(moves), "move"))
			return nil
		})
	})
	cmd.Flags().BoolVar(&all, "all", false, "cancel all reassignments")
	return command.ArgumentFlag(cmd, "topic", c.CompleteTopics)
}

// brokerID parses a node id.
func brokerID(text string) (int32, error) {
	id, err := strconv.ParseInt(text, 10, 32)
	if err != nil || id < 0 {
		return 0, command.WrongUsage("invalid node id %q: use a number", text)
	}
	return int32(id), nil
}
