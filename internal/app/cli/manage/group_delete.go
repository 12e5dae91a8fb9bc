package manage

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// groupDeletion is one run of "gregor group delete".
type groupDeletion struct {
	guard
	topics    []string
	missingOK bool
}

// deletedGroup is the deletion of a group, or of its offsets in one topic.
type deletedGroup struct {
	Group   string      `json:"group"`
	Topic   string      `json:"topic"`
	Deleted bool        `json:"deleted"`
	Error   string      `json:"error,omitempty"`
	Loss    loss.Report `json:"loss,omitempty"` // only in a dry run

	report   loss.Report
	possible bool
}

func groupDelete(c *command.Connection) *cobra.Command {
	d := &groupDeletion{}
	cmd := c.Command(&cobra.Command{
		Use:     "delete GROUP…",
		Aliases: []string{"rm"},
		Short:   "Delete groups, or their offsets for specific topics",
		Long: `Stop the members of a group first: a group with members cannot be deleted. The command prints how to set the
offsets back.

JSON fields of each item: group, topic (empty for all), deleted, error; --dry-run adds loss.`,
		Example: `  gregor group delete billing
  gregor group delete billing --topic orders`,
		Args:              command.AtLeast(1, "group name"),
		ValidArgsFunction: c.CompleteGroups,
	}, d.run)
	cmd.Flags().BoolVar(&d.missingOK, command.IfExists, false, "succeed if a group or its offsets do not exist")
	cmd.Flags().StringSliceVar(&d.topics, "topic", nil, "delete only the offsets for this `TOPIC`; can be repeated")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteTopics)
	return command.ArgumentFlag(d.flags(cmd, "show what would be deleted"), "group", c.CompleteGroups)
}

func (d *groupDeletion) run(s *command.Session, names []string) error {
	topics := d.topics
	if len(topics) == 0 {
		topics = []string{""}
	}
	var outcomes []*deletedGroup
	var report, lost loss.Report
	for _, name := range names {
		for _, topic := range topics {
			o := &deletedGroup{Group: name, Topic: topic, report: d.surveyor(s).GroupDeletion(s.Ctx, name, topic)}
			outcomes, report = append(outcomes, o), append(report, o.report...)
			s.RestartTimeout()
		}
	}
	if err := d.approve(s, report); err != nil {
		return err
	}
	var failures []error
	for ofGroup := range slices.Chunk(outcomes, len(topics)) {
		warning, changed := stateWarning(s, ofGroup[0].Group), false
		for _, o := range ofGroup {
			failures = append(failures, d.delete(s, o))
			if changed = changed || o.possible; o.Deleted {
				lost = append(lost, o.report...)
			}
		}
		if changed && warning != "" {
			s.Notice("warning: %s", warning)
		}
	}
	err := s.Print(outcomes, func(w *strings.Builder) error {
		writeDeletedGroups(w, outcomes)
		return nil
	})
	d.conclude(s, lost)
	return errors.Join(append(failures, err)...)
}

// delete carries out one deletion, and notes its outcome.
func (d *groupDeletion) delete(s *command.Session, o *deletedGroup) (err error) {
	switch {
	case d.dryRun:
		o.Loss, err = o.report, s.Admin.Groups.CheckDeletion(s.Ctx, o.Group, o.Topic)
	case len(d.topics) == 0:
		err = s.Admin.Groups.DeleteGroup(s.Ctx, o.Group)
	default:
		err = s.Admin.Groups.DeleteGroupOffsets(s.Ctx, o.Group, o.Topic)
	}
	o.possible, o.Deleted = err == nil, err == nil && !d.dryRun
	if d.missingOK && isMissing(err) {
		s.Notice("%v", err)
		return nil
	}
	if err = s.Flags.Explain(err); err != nil {
		o.Error = err.Error()
	}
	return err
}

func writeDeletedGroups(w *strings.Builder, outcomes []*deletedGroup) {
	for _, o := range outcomes {
		verb := "would delete"
		if o.Deleted {
			verb = "deleted"
		}
		switch {
		case !o.possible:
		case o.Topic == "":
			fmt.Fprintf(w, "%s group %s\n", verb, command.Cell(o.Group))
		default:
			fmt.Fprintf(w, "%s the offsets of group %s in topic %s\n", verb, command.Cell(o.Group), o.Topic)
		}
	}
}
