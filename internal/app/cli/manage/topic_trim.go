package manage

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/loss"
)

func topicTrim(c *command.Connection) *cobra.Command {
	var g guard
	before, permanent := "", false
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

The trash keeps the records for a while, and the command prints how to get them back. If the trash would not keep
them, the command asks first on a terminal. Delayed records that are not due yet are deleted too.

JSON fields of each item: topic, partition, before (old first offset), after (new first offset), error, and
delayed (at most so many of the records are not due yet).`,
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
		if err != nil {
			return err
		}
		return trim(s, &g, plan, permanent)
	})
	cmd.Flags().StringVar(&before, "before", "", "`WHERE` to stop deleting: an offset, @TIME or latest")
	cmd.Flags().BoolVar(&permanent, "permanent", false, permanentHelp)
	g.flags(cmd, "show what would be deleted")
	command.CompleteValues(cmd, "before", "latest", "@-1h", "@-1d", "@-7d")
	return command.ArgumentFlag(cmd, "topic", c.CompleteTopics)
}

func trim(s *command.Session, g *guard, plan []admin.Trim, permanent bool) error {
	report := g.surveyor(s).Trim(s.Ctx, plan, permanent)
	err := g.approve(s, report)
	switch {
	case err != nil || g.dryRun:
	case permanent:
		plan, err = s.Admin.TrimPermanently(s.Ctx, plan)
	default:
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
	err = printTrims(s, plan, report)
	if g.dryRun {
		s.Notice("dry run: nothing was deleted")
	}
	g.conclude(s, report.Trimmed(plan))
	return errors.Join(append(failures, err)...)
}

func printTrims(s *command.Session, plan []admin.Trim, report loss.Report) error {
	type trimmed struct {
		admin.Trim
		Delayed int64 `json:"delayed,omitempty"`
	}
	items, t := []trimmed{}, command.NewTable("TOPIC", "PARTITION", "OLD START", "NEW START", "DELETED")
	if slices.ContainsFunc(report, func(l loss.Loss) bool { return len(l.Delayed) > 0 }) {
		t.Header = append(t.Header, "DELAYED")
	}
	for _, p := range plan {
		var delayed diagnose.Amount
		for _, l := range report.OfTopic(p.Topic) {
			delayed = l.Delayed[p.Partition]
		}
		items = append(items, trimmed{p, delayed.N})
		if p.Error == "" {
			t.Add([]any{p.Topic, p.Partition, p.Before, p.After, amountText(p.Records), amountText(delayed)}[:len(t.Header)]...)
		}
	}
	return s.Print(items, func(w *strings.Builder) error { return t.Write(w) })
}
