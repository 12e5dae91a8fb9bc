package manage

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

func topicTrim(c *command.Connection) *cobra.Command {
	before, dryRun := "", false
	cmd := c.Command(&cobra.Command{
		Use:   "trim TOPIC[:PARTITION,…]… --before WHERE",
		Short: "Delete the oldest records of topics",
		Long: `WHERE is one of:

  N       delete the records before offset N
  @TIME   delete the records before this time
  latest  delete all records

` + browse.TimeHelp + `

The command fails if offset N is past the end of every partition, or if the topic has
cleanup.policy=compact.

This cannot be undone. Use --dry-run first.

JSON fields of each item: topic, partition, before (old first offset), after (new first offset), error.`,
		Example: `  gregor topic trim orders --before @-7d --dry-run
  gregor topic trim orders --before @2024-01-31
  gregor topic trim orders:0 --before 1000`,
		Args:              command.AtLeast(1, "topic name"),
		ValidArgsFunction: c.CompleteTopics,
	}, func(s *command.Session, args []string) error {
		position, err := browse.ParsePastPosition(before, time.Now())
		if err != nil && strings.HasPrefix(before, "@") {
			return command.WrongUsage("--before: %v", err)
		}
		if err != nil || position.Kind != admin.AtOffset && position.Kind != admin.AtTime && position.Kind != admin.Latest {
			return command.WrongUsage("invalid --before %q: use an offset, @TIME or latest", before)
		}
		partitions, err := s.Partitions(args)
		if err != nil {
			return err
		}
		if err := browse.CheckTrimUnit(s.Ctx, s.Admin, partitions, before); err != nil {
			return err
		}
		plan, err := s.Admin.PlanTrim(s.Ctx, partitions, position)
		if err == nil && !dryRun {
			plan, err = s.Admin.Trim(s.Ctx, plan)
		}
		if err != nil {
			return err
		}
		var failures []error
		for _, p := range plan {
			if p.Error != "" {
				failures = append(failures, fmt.Errorf("trim %s-%d: %s", p.Topic, p.Partition, p.Error))
			}
		}
		err = s.Print(plan, func(w *strings.Builder) error {
			t := command.NewTable("TOPIC", "PARTITION", "OLD START", "NEW START", "DELETED")
			for _, p := range plan {
				if p.Error == "" {
					t.Add(p.Topic, p.Partition, p.Before, p.After, amountText(p.Records))
				}
			}
			return t.Write(w)
		})
		if dryRun {
			s.Notice("dry run: nothing was deleted")
		}
		return errors.Join(append(failures, err)...)
	})
	cmd.Flags().StringVar(&before, "before", "", "`WHERE` to stop deleting: an offset, @TIME or latest")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be deleted")
	command.CompleteValues(cmd, "before", "latest", "@-1h", "@-1d", "@-7d")
	return command.ArgumentFlag(cmd, "topic", c.CompleteTopics)
}
