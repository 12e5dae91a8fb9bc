package manage

import (
	"errors"
	"strings"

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

func isMissing(err error) bool { return errors.As(err, new(*admin.NotFoundError)) }

// says recognizes a refusal that has no code of its own.
func says(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }
