package manage

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/loss"
	"github.com/gregorhq/gregor/internal/service/streamsreset"
)

func streamsUndo(c *command.Connection) *cobra.Command {
	var g guard
	cmd := c.LongCommand(&cobra.Command{
		Use:   "undo APP ID",
		Short: "Take a stream application back to before a reset",
		Long: `The command brings back the internal topics from the trash, and the offsets with their stream time. The state that the
application has made since the reset goes into the trash. "gregor streams reset" prints the ID. Stop all instances first.
If the command is interrupted, run it again before you start the application.

Output topics keep their records. Java instances must clean their state directories before they start again.

JSON fields: application, restored, deleted (topics), offsets (their number), warnings.`,
		Example: `  gregor streams undo wordcount 6e03e8ae`,
		Args:    command.Exactly(2, "application id and the id of the reset"),
	}, func(s *command.Session, args []string) error {
		application, id := args[0], args[1]
		client := streamsreset.New(s.Client, s.Flags.Timeout)
		replaced, err := client.CheckUndo(s.Ctx, application, id)
		if err != nil {
			return err
		}
		report := g.surveyor(s).Deletion(s.Ctx, replaced, false)
		if stop, err := g.stops(s, report); stop {
			return err
		}
		undone, err := client.Undo(s.Ctx, application, id)
		if err != nil {
			return err
		}
		err = s.Print(undone, func(w *strings.Builder) error {
			writeUndone(w, undone)
			return nil
		})
		g.show(s.Cmd, report, loss.Did)
		for _, warning := range undone.Warnings {
			s.Notice("%s", warning)
		}
		s.Notice("output topics keep what the application has written since the reset")
		s.Notice(javaCleanUp)
		return err
	})
	return g.flags(cmd, showLoss)
}

const javaCleanUp = "Java instances must clean their state directories before they start (KafkaStreams.cleanUp); Go instances need not"

func writeUndone(w *strings.Builder, u *streamsreset.Undone) {
	for _, topic := range u.Restored {
		fmt.Fprintln(w, "restored topic", topic)
	}
	for _, topic := range u.Deleted {
		fmt.Fprintln(w, "deleted topic", topic)
	}
	fmt.Fprintf(w, "restored %s of group %s\n", command.Plural(u.Offsets, "offset"), command.Cell(u.Application))
}
