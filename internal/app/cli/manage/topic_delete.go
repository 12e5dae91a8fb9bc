package manage

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// topicDeletion is one run of "gregor topic delete".
type topicDeletion struct {
	guard
	missingOK, permanent bool
}

type deletedTopic struct {
	Topic   string      `json:"topic"`
	Deleted bool        `json:"deleted"`
	Error   string      `json:"error,omitempty"`
	Loss    loss.Report `json:"loss,omitempty"` // only in a dry run

	missing bool
}

const permanentHelp = "do not keep the records in the trash"

func topicDelete(c *command.Connection) *cobra.Command {
	d := &topicDeletion{}
	cmd := c.Command(&cobra.Command{
		Use:     "delete TOPIC…",
		Aliases: []string{"rm"},
		Short:   "Delete topics and all their records",
		Long: `The trash keeps the topics for a while, and the command prints how to get them back. If the trash would not keep
them, the command asks first on a terminal.

JSON fields of each item: topic, deleted, error; --dry-run adds loss.`,
		Example: `  gregor topic delete orders --dry-run
  gregor topic delete orders payments --if-exists`,
		Args:              command.AtLeast(1, "topic name"),
		ValidArgsFunction: c.CompleteTopics,
	}, d.run)
	cmd.Flags().BoolVar(&d.missingOK, "if-exists", false, "succeed if a topic does not exist")
	cmd.Flags().BoolVar(&d.permanent, "permanent", false, permanentHelp)
	return command.ArgumentFlag(d.flags(cmd, "show what would be deleted"), "topic", c.CompleteTopics)
}

func (d *topicDeletion) run(s *command.Session, names []string) error {
	report := d.surveyor(s).Deletion(s.Ctx, names, d.permanent)
	if err := d.approve(s, report); err != nil {
		return err
	}
	outcomes, failures := []deletedTopic{}, []error(nil)
	var lost loss.Report
	for i, err := range d.deleteAll(s, names) {
		name := names[i]
		one := deletedTopic{Topic: name, Deleted: err == nil && !d.dryRun}
		if one.Deleted {
			lost = append(lost, report.OfTopic(name)...)
		} else if d.dryRun {
			one.Loss = report.OfTopic(name)
		}
		var missing *admin.NotFoundError
		if one.missing = errors.As(err, &missing); one.missing {
			if err = command.NotFound(missing, "use --if-exists to ignore that"); d.missingOK {
				err = nil
			}
		}
		if err != nil {
			one.Error = err.Error()
			failures = append(failures, err)
		}
		outcomes = append(outcomes, one)
	}
	err := s.Print(outcomes, func(w *strings.Builder) error {
		writeDeletedTopics(w, outcomes)
		return nil
	})
	d.conclude(s, lost)
	return errors.Join(append(failures, err)...)
}

// deleteAll returns the error for each name. Real deletions go one by one, so that Ctrl-C spares the remaining topics.
func (d *topicDeletion) deleteAll(s *command.Session, names []string) (errs []error) {
	if d.dryRun {
		return admin.Each(names, func(name string) error { return d.delete(s, name) })
	}
	for _, name := range names {
		err := d.delete(s, name)
		if err == nil {
			s.RestartTimeout()
		}
		errs = append(errs, err)
	}
	return errs
}

func (d *topicDeletion) delete(s *command.Session, name string) error {
	switch {
	case d.dryRun:
		if _, err := s.Admin.Topics(s.Ctx, name); err != nil {
			return err
		}
		if err := s.Admin.CheckDeleteTopic(s.Ctx, name); err != nil {
			return fmt.Errorf("delete topic %q: %w", name, err)
		}
		return nil
	case d.permanent:
		return s.Admin.DeleteTopicPermanently(s.Ctx, name)
	}
	return s.Admin.DeleteTopic(s.Ctx, name)
}

func writeDeletedTopics(w *strings.Builder, outcomes []deletedTopic) {
	for _, o := range outcomes {
		switch {
		case o.Error != "":
		case o.Deleted:
			fmt.Fprintf(w, "deleted topic %s\n", o.Topic)
		case o.missing:
			fmt.Fprintf(w, "topic %s does not exist\n", o.Topic)
		default:
			fmt.Fprintf(w, "would delete topic %s\n", o.Topic)
		}
	}
}
