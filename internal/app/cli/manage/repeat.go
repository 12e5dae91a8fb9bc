package manage

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func ifExists(thing string, cmd *cobra.Command) *cobra.Command {
	return command.Repeatable(cmd, command.IfExists, "succeed if the "+thing+" does not exist")
}

func ifNotExists(thing string, cmd *cobra.Command) *cobra.Command {
	return command.Repeatable(cmd, command.IfNotExists, "succeed if the "+thing+" exists, and leave it as it is")
}

// doneIf marks an error with command.AlreadyDone if the condition holds.
func doneIf(condition bool, err error) error {
	if condition {
		return command.AlreadyDone(err)
	}
	return err
}

func isMissing(err error) bool { return errors.Is(err, admin.ErrNotFound) }

func isTaken(err error) bool { return errors.Is(err, admin.ErrExists) }
