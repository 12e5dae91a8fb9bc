package manage

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const forgetWarning = `This cannot be undone. If the bucket comes back, the cluster deletes its objects there.
Until then, no erasure reaches them.`

// bucketLoss is the output of "gregor backup forget".
type bucketLoss struct {
	Forgotten bool     `json:"forgotten"`
	Changes   []string `json:"changes"`
}

func backupForget(c *command.Connection) *cobra.Command {
	var yes, dryRun bool
	cmd := c.LongCommand(&cobra.Command{
		Use:   "forget",
		Short: "Declare the bucket lost, with its records and the backup",
		Long: `Tiered topics keep the records on the disks, and upload them to the bucket that the nodes now have. The command
refuses while the cluster's bucket can be read.

JSON fields: forgotten, changes.`,
		Example: "  gregor backup forget --dry-run\n  gregor backup forget",
		Args:    command.NoArguments,
	}, func(s *command.Session, _ []string) error {
		request := wire.BackupCommand{Action: wire.ForgetBucket, DryRun: dryRun || !yes}
		changes, err := s.Admin.Backups.AdoptBucket(s.Ctx, request, c.Timeout)
		if err != nil {
			return err
		}
		if asks := !dryRun && !yes && len(changes) > 0; asks {
			if err := confirm(s.Cmd, bucketLoss{Changes: changes}.text()+forgetWarning); err != nil {
				return err
			}
			request.DryRun = false
			if changes, err = s.Admin.Backups.AdoptBucket(s.Ctx, request, c.Timeout); err != nil {
				return err
			}
		}
		result := bucketLoss{Forgotten: !dryRun && len(changes) > 0, Changes: append([]string{}, changes...)}
		return s.Print(result, func(w *strings.Builder) error {
			w.WriteString(result.text())
			return nil
		})
	})
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be given up")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}

func (l bucketLoss) text() string {
	if len(l.Changes) == 0 {
		return "The cluster has no bucket to forget.\n"
	}
	text := "Without the bucket:\n"
	if l.Forgotten {
		text = "Forgot the bucket:\n"
	}
	for _, change := range l.Changes {
		text += "  " + command.Cell(change) + "\n"
	}
	return text
}
