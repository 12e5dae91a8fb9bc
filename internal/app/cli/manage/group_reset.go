package manage

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// offsetReset is one run of "gregor group reset".
type offsetReset struct {
	guard
	topics, offsets []string
	to              string
	create, share   bool
}

func groupReset(c *command.Connection) *cobra.Command {
	r := &offsetReset{}
	cmd := c.Command(&cobra.Command{
		Use:   "reset GROUP --to WHERE",
		Short: "Change the offsets from which a group resumes",
		Long: `Without --topic, the command resets all topics for which the group has committed offsets. Stop the
group's members first. A share group forgets which later records it has already processed. A stream application
keeps its state: to make it start over, use "gregor streams reset".

WHERE is one of:

  earliest  the first record
  latest    the end: only records that are produced later
  N         offset N
  +N, -N    N records after or before the committed offset
  @TIME     the first record at or after this time

` + browse.TimeHelp + `

If a partition has no committed offset, +N counts from its start. An offset that is out of range is clamped to the start
or end of the partition. The command fails if offset N is past the end of every partition.

The command prints how to set the offsets back, with --offsets. That does not restore the metadata of the commits.

JSON fields of each item: topic, partition, before (null if nothing was committed), after, change.`,
		Example: `  gregor group reset billing --to earliest --dry-run
  gregor group reset billing --topic orders --to @-1h
  gregor group reset billing --topic orders:0,2 --to -100
  gregor group reset new-group --topic orders --to latest --create
  gregor group reset billing --offsets orders:0=1200,1=1187`,
		Args:              command.Exactly(1, "group name"),
		ValidArgsFunction: c.CompleteGroups,
	}, r.run)
	f := cmd.Flags()
	f.StringVar(&r.to, "to", "", "`WHERE` to resume: earliest, latest, N, +N, -N or @TIME")
	f.StringArrayVar(&r.topics, "topic", nil, "reset only this `TOPIC[:PARTITIONS]`; can be repeated")
	f.StringArrayVar(&r.offsets, "offsets", nil, "in place of --to, set `TOPIC:P=N,…`; can be repeated")
	f.BoolVar(&r.create, "create", false, "create the group if it does not exist")
	f.BoolVar(&r.share, "share", false, "with --create, create a share group")
	r.flags(cmd, "show what would be changed")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteTopics)
	command.CompleteValues(cmd, "to", "earliest", "latest", "@-1h", "@-1d")
	return command.ArgumentFlag(cmd, "group", c.CompleteGroups)
}

func (r *offsetReset) run(s *command.Session, args []string) error {
	name := args[0]
	plan, err := r.plan(s, name)
	var missing *admin.NotFoundError
	if errors.As(err, &missing) && missing.Kind == "group" {
		if near := config.Nearest(missing.Name, missing.Known); near != "" {
			return fmt.Errorf("%v: did you mean %q? For a new group, use --create", missing, near)
		}
		return command.NotFound(missing, "for a new group, use --create")
	}
	if err != nil {
		return err
	}
	if warning := stateWarning(s, name); warning != "" {
		s.Notice("warning: %s", warning)
	}
	report := r.surveyor(s).Reset(s.Ctx, name, plan)
	if err := r.approve(s, report); err != nil {
		return err
	}
	if r.dryRun {
		s.Notice("dry run: nothing was changed")
	} else if err := s.Admin.Groups.ResetGroup(s.Ctx, name, plan, r.share); err != nil {
		return err
	}
	defer r.conclude(s, report)
	return s.Print(plan, func(w *strings.Builder) error { return writeOffsetResets(w, plan) })
}

func (r *offsetReset) plan(s *command.Session, name string) ([]admin.OffsetReset, error) {
	if len(r.offsets) > 0 {
		if r.to != "" || len(r.topics) > 0 {
			return nil, command.WrongUsage("--offsets cannot be used with --to or --topic")
		}
		offsets, err := parseOffsets(s, r.offsets)
		if err != nil {
			return nil, err
		}
		return s.Admin.Groups.PlanOffsets(s.Ctx, name, offsets, r.create)
	}
	position, err := parseResetPosition(r.to, time.Now())
	if err != nil {
		return nil, command.UsageError{Err: err}
	}
	var partitions []admin.TopicPartition
	if len(r.topics) > 0 {
		if partitions, err = s.Partitions(r.topics); err != nil {
			return nil, err
		}
	}
	return s.Admin.Groups.PlanReset(s.Ctx, name, partitions, position, r.create)
}

// parseOffsets parses words such as orders:0=12,1=7, and checks that the partitions exist.
func parseOffsets(s *command.Session, words []string) (map[admin.TopicPartition]int64, error) {
	offsets := map[admin.TopicPartition]int64{}
	for _, word := range words {
		topic, list, _ := strings.Cut(word, ":")
		var numbers []string
		for pair := range strings.SplitSeq(list, ",") {
			left, right, _ := strings.Cut(pair, "=")
			number, badNumber := strconv.ParseUint(left, 10, 31)
			offset, badOffset := strconv.ParseUint(right, 10, 63)
			partition := admin.TopicPartition{Topic: topic, Partition: int32(number)}
			if _, twice := offsets[partition]; topic == "" || badNumber != nil || badOffset != nil || twice {
				return nil, command.WrongUsage("invalid --offsets %q: use TOPIC:0=1200,1=1187, and name each partition only once", word)
			}
			offsets[partition], numbers = int64(offset), append(numbers, left)
		}
		if _, err := s.Partitions([]string{topic + ":" + strings.Join(numbers, ",")}); err != nil {
			return nil, err
		}
	}
	return offsets, nil
}

func writeOffsetResets(w *strings.Builder, plan []admin.OffsetReset) error {
	t := command.NewTable("TOPIC", "PARTITION", "BEFORE", "AFTER", "CHANGE")
	for _, p := range plan {
		t.Add(p.Topic, p.Partition, p.Before, strconv.FormatInt(p.After, 10), fmt.Sprintf("%+d", p.Change))
	}
	return t.Write(w)
}

// parseResetPosition is like browse.ParsePastPosition, but +N and -N count from the committed offset. It also accepts "offset N",
// "shift N" and "timestamp T", which resemble --to-offset, --shift-by and --to-datetime in Kafka's own tool.
func parseResetPosition(text string, now time.Time) (admin.Position, error) {
	words := strings.Fields(strings.NewReplacer("=", " ", "offset:", "offset ", "shift:", "shift ").Replace(text))
	if len(words) == 2 {
		switch words[0] {
		case "offset":
			text = words[1]
		case "shift":
			text = words[1]
			if text[0] != '-' && text[0] != '+' {
				text = "+" + text
			}
		case "timestamp":
			text = "@" + strings.TrimPrefix(words[1], "@")
		}
	}
	if text == "" {
		return admin.Position{}, errors.New("missing --to: use earliest, latest, N, +N, -N or @TIME")
	}
	if text[0] == '+' || text[0] == '-' {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return admin.Position{Kind: admin.FromGroup, N: n}, nil
		}
	}
	position, err := browse.ParsePastPosition(text, now)
	if err != nil && text[0] != '@' {
		err = fmt.Errorf("invalid --to %q: use earliest, latest, N, +N, -N or @TIME", text)
	}
	return position, err
}
