package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

func topicTrim(c *connection) *cobra.Command {
	before, dryRun := "", false
	cmd := c.command(&cobra.Command{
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
		Args:              atLeast(1, "topic name"),
		ValidArgsFunction: c.completeTopics,
	}, func(s *session, args []string) error {
		position, err := browse.ParsePosition(before, time.Now())
		if err != nil || position.Kind != admin.AtOffset && position.Kind != admin.AtTime && position.Kind != admin.Latest {
			return wrongUsage("invalid --before %q: use an offset, @TIME or latest", before)
		}
		partitions, err := s.partitions(args)
		if err != nil {
			return err
		}
		plan, err := s.admin.PlanTrim(s.ctx, partitions, position)
		if err == nil && !dryRun {
			plan, err = s.admin.Trim(s.ctx, plan)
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
		err = s.print(plan, func(w *strings.Builder) error {
			t := newTable("TOPIC", "PARTITION", "OLD START", "NEW START", "DELETED")
			for _, p := range plan {
				if p.Error == "" {
					t.add(p.Topic, p.Partition, p.Before, p.After, amountText(p.Records))
				}
			}
			return t.write(w)
		})
		if dryRun {
			s.notice("dry run: nothing was deleted")
		}
		return errors.Join(append(failures, err)...)
	})
	cmd.Flags().StringVar(&before, "before", "", "`WHERE` to stop deleting: an offset, @TIME or latest")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be deleted")
	completeValues(cmd, "before", "latest", "@-1h", "@-1d", "@-7d")
	return argumentFlag(cmd, "topic", c.completeTopics)
}
