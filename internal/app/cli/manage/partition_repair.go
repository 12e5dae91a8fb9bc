package manage

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
)

func partitionRepair(c *command.Connection) *cobra.Command {
	var g guard
	acceptLoss := false
	cmd := c.LongCommand(&cobra.Command{
		Use:   "repair [TOPIC[:PARTITION,…]…]",
		Short: "Give up corrupt records, and keep the rest of a partition",
		Long: `A node replaces a corrupt replica by itself if another replica has all records. This command is for partitions
that have no such replica. If you have a backup of the corrupt files, stop the node and restore them instead.

Without --accept-loss, the command only shows which offsets would be lost. With it, all intact records keep their
offsets, consumers skip the lost ones, and the partition is online again. The node rewrites each corrupt segment, for
which it needs as much free space as the segment has, and perhaps a longer --timeout. Of older segments without known
corruption, it reads only the ends, so the node may find more corruption later.

JSON fields of each item: topic, partition, node, damage, repaired, lost (pairs of first and last offset), note, error.`,
		Example: `  gregor partition repair
  gregor partition repair orders:3 --accept-loss`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: c.CompleteTopics,
	}, func(s *command.Session, args []string) (err error) {
		if acceptLoss && len(args) == 0 {
			return command.WrongUsage("--accept-loss loses records: name the partitions")
		}
		var partitions []admin.TopicPartition // nil for all
		if len(args) > 0 {
			if partitions, err = s.Partitions(args); err != nil {
				return err
			}
		}
		repairs, missing, err := s.Admin.Repairs(s.Ctx, partitions)
		if err != nil {
			return err
		}
		if err := noteUnchecked(s, len(repairs), missing); err != nil {
			return err
		}
		if acceptLoss && g.mayAsk(s.Cmd) {
			trials := slices.Clone(repairs)
			for i := range trials {
				_ = s.Admin.Repair(s.Ctx, &trials[i], true) // the report has the error
			}
			if err := g.approve(s, loss.Repairs(trials)); err != nil {
				return err
			}
		}
		var failures []error
		for i := range repairs {
			failures = append(failures, s.Admin.Repair(s.Ctx, &repairs[i], !acceptLoss))
		}
		if len(repairs) == 0 && s.Flags.Output != "json" {
			s.Notice("no corrupt replicas")
			return nil
		}
		err = s.Print(repairs, func(w *strings.Builder) error { writeRepairs(w, repairs); return nil })
		if !acceptLoss && errors.Join(failures...) == nil && len(repairs) > 0 {
			s.Notice("nothing was changed; to repair a partition, name it and add --accept-loss")
		}
		return errors.Join(append(failures, err)...)
	})
	cmd.Flags().BoolVar(&acceptLoss, "accept-loss", false, "repair the partitions; cannot be undone")
	g.yesFlag(cmd)
	return command.ArgumentFlag(withAllowUnchecked(cmd), "topic", c.CompleteTopics)
}

func writeRepairs(w *strings.Builder, repairs []admin.Repair) {
	for _, r := range repairs {
		state, lost := "is corrupt", "a repair loses"
		if r.Repaired {
			state, lost = "is repaired", "lost"
		}
		fmt.Fprintf(w, "%s-%d on node %d %s\n  damage: %s\n", r.Topic, r.Partition, r.Node, state, strings.Map(command.Printable, r.Damage))
		for _, offsets := range r.Lost {
			fmt.Fprintf(w, "  %s: offsets %d to %d\n", lost, offsets[0], offsets[1])
		}
		if r.Note != "" {
			fmt.Fprintf(w, "  %s\n", r.Note)
		} else if len(r.Lost) == 0 && r.Error == "" {
			fmt.Fprintf(w, "  %s: no records\n", lost)
		}
		if r.Note == "" && r.Error == "" {
			w.WriteString("  not checked: most of the other segments; the node reads them in the background, and \"gregor status\" reports more corruption\n")
		}
	}
}
