package command

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
)

// The flags with which a script can repeat a command.
const (
	IfExists    = "if-exists"
	IfNotExists = "if-not-exists"
)

// alreadyDone does not unwrap, so that Connection.Explain does not replace it.
type alreadyDone struct{ error }

// AlreadyDone marks an error as saying only that the command has nothing left to do. A denied or failed request never
// says that.
func AlreadyDone(err error) error { return alreadyDone{err} }

// Repeatable adds a flag with which a command succeeds after an AlreadyDone error. It then prints the error as a notice,
// or {"changed": false} with -o json.
func Repeatable(cmd *cobra.Command, flag, usage string) *cobra.Command {
	tolerate, run := cmd.Flags().Bool(flag, false, usage), cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		if !*tolerate || !errors.As(err, new(alreadyDone)) {
			return err
		}
		if output := cmd.Flag("output"); output != nil && output.Value.String() == "json" {
			return AsOutputError(WriteJSON(cmd.OutOrStdout(), map[string]any{"changed": false}))
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "gregor: nothing was changed:", Cell(err))
		return nil
	}
	return cmd
}
