package manage

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const adoptWarning = `Stop all other copies of this cluster and the producers of these topics first.
The topics' retention applies to the adopted records at once.
Never do this in a rehearsal: the live cluster would lose its bucket.`

// bucketAdoption is the output of "gregor backup adopt".
type bucketAdoption struct {
	Adopted bool     `json:"adopted"`
	Changes []string `json:"changes"`
}

func backupAdopt(c *command.Connection) *cobra.Command {
	var yes, dryRun, discard bool
	cmd := c.LongCommand(&cobra.Command{
		Use:     "adopt",
		Short:   "Take over a bucket that is newer than the cluster's metadata",
		Example: "  gregor backup adopt --dry-run\n  gregor backup adopt",
		Args:    command.NoArguments,
	}, func(s *command.Session, _ []string) error {
		request := wire.BackupCommand{Action: wire.AdoptBucket, DryRun: dryRun || !yes, Discard: discard}
		changes, err := s.Admin.Backups.AdoptBucket(s.Ctx, request, c.Timeout)
		if err != nil {
			return err
		}
		if asks := !dryRun && !yes && len(changes) > 0; asks {
			if err := confirm(s.Cmd, bucketAdoption{Changes: changes}.text()+adoptWarning); err != nil {
				return err
			}
			request.DryRun = false
			if changes, err = s.Admin.Backups.AdoptBucket(s.Ctx, request, c.Timeout); err != nil {
				return err
			}
		}
		result := bucketAdoption{Adopted: !dryRun && len(changes) > 0, Changes: append([]string{}, changes...)}
		return s.Print(result, func(w *strings.Builder) error {
			w.WriteString(result.text())
			return nil
		})
	})
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would change")
	cmd.Flags().BoolVar(&discard, "discard", false, "give up objects that conflict with the logs")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}

func (a bucketAdoption) text() string {
	if len(a.Changes) == 0 {
		return "The cluster is not behind its bucket, so there is nothing to adopt.\n"
	}
	text := "After the adoption:\n"
	if a.Adopted {
		text = "Adopted the bucket:\n"
	}
	for _, change := range a.Changes {
		text += "  " + command.Cell(change) + "\n"
	}
	return text
}
