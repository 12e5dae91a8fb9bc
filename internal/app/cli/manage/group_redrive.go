package manage

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/redrive"
)

func groupRedrive(c *command.Connection) *cobra.Command {
	var o redrive.Options
	var accept, skip []string
	cmd := c.LongCommand(&cobra.Command{
		Use:   "redrive GROUP",
		Short: "Return the dead letters of a share group to their topics",
		Long: `A record becomes a dead letter when a worker rejects it, or when it reaches the delivery limit.

For each new dead letter of the group, the command appends the original record to its partition again,
with its key, value and headers. All groups that read the topic receive the new record. Each letter is returned once,
even if the command is killed or runs twice at a time. The progress is in the consumer group GROUP-redrive.

The command skips and names records that have expired or were aborted, letters that were written twice, and letters
without a copy whose record has been deleted.

It keeps a letter that it cannot return now, says why, continues, and exits with status 1. Each run tries the kept letters
again, until you give them up with --skip. With --accept, it returns letters in spite of a risk:

  no-headers   the record is gone, and its copy has no headers
  compacted    the record would replace a newer value of its key
  uncommitted  the record's transaction is not known to have committed
  erased       the record's key may have been erased
  repeat       an interrupted run may have returned the record

JSON fields: group, topic (of the dead letters), returned, skipped, kept.`,
		Example: `  gregor group redrive workers --dry-run
  gregor group redrive workers
  gregor group redrive workers --skip 0:17`,
		Args:              command.Exactly(1, "group name"),
		ValidArgsFunction: c.CompleteGroups,
	}, func(s *command.Session, args []string) error {
		if err := parseRedriveFlags(&o, accept, skip); err != nil {
			return err
		}
		o.Group, o.Client, o.Timeout, o.Notice = args[0], s.Client, s.Flags.Timeout, s.Notice
		o.Connect = func(options ...kgo.Opt) (*kgo.Client, error) { return s.Flags.Dial(s.Ctx, options...) }
		return runRedrive(s, o)
	})
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "count the records without returning them")
	cmd.Flags().BoolVar(&o.AnyTopic, "ignore-topic-id", false, "trust the offsets in a topic that is a copy of the original")
	cmd.Flags().StringSliceVar(&accept, "accept", nil, "return letters in spite of these `RISKS`")
	cmd.Flags().StringSliceVar(&skip, "skip", nil, "give up the letter at `PARTITION:OFFSET`, or all that cannot be returned")
	command.GapFlag(cmd, &o.OnGap)
	var risks []string
	for _, risk := range redrive.Risks {
		risks = append(risks, string(risk))
	}
	command.CompleteValues(cmd, "accept", risks...)
	command.CompleteValues(cmd, "skip", "all")
	return command.ArgumentFlag(cmd, "group", c.CompleteGroups)
}

func parseRedriveFlags(o *redrive.Options, accept, skip []string) error {
	for _, risk := range accept {
		if !slices.Contains(redrive.Risks, redrive.Risk(risk)) {
			return command.WrongUsage("invalid --accept %q: use some of %v", risk, redrive.Risks)
		}
		o.Accept = append(o.Accept, redrive.Risk(risk))
	}
	for _, text := range skip {
		partitionText, offsetText, _ := strings.Cut(text, ":")
		partition, noPartition := strconv.ParseUint(partitionText, 10, 31)
		offset, noOffset := strconv.ParseUint(offsetText, 10, 63)
		switch {
		case text == "all":
			o.SkipKept = true
		case noPartition != nil || noOffset != nil:
			return command.WrongUsage("invalid --skip %q: use the dead letter's PARTITION:OFFSET, or all", text)
		default:
			o.Skip = append(o.Skip, redrive.Place{Partition: int32(partition), Offset: int64(offset)})
		}
	}
	return nil
}

func runRedrive(s *command.Session, o redrive.Options) error {
	r, err := redrive.Run(s.Ctx, o)
	if err != nil {
		if r.Returned > 0 && !o.DryRun {
			s.Notice("returned %s so far; the next run continues from there", command.Plural(r.Returned, "record"))
		}
		return err
	}
	if r.OtherTopic {
		s.Notice("if the topic was restored, or is another copy with the same offsets, run: %s",
			diagnose.Command("group", "redrive", r.Group, "--ignore-topic-id"))
	}
	if o.DryRun {
		s.Notice("dry run: nothing was changed")
	}
	err = s.Print(r, func(w *strings.Builder) error {
		fmt.Fprintf(w, "returned %s from %s\n", command.Plural(r.Returned, "record"), cmp.Or(strings.Join(r.Read, " and "), r.Topic))
		if r.Skipped > 0 {
			fmt.Fprintf(w, "skipped %s\n", command.Plural(r.Skipped, "dead letter"))
		}
		if r.Kept > 0 {
			fmt.Fprintf(w, "kept %s\n", command.Plural(r.Kept, "dead letter"))
		}
		return nil
	})
	if err == nil && r.Kept > 0 && !o.DryRun {
		return fmt.Errorf("could not return %s: remove the cause and run the command again, or use --skip PARTITION:OFFSET",
			command.Plural(r.Kept, "dead letter"))
	}
	return err
}
