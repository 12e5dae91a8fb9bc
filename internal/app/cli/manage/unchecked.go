package manage

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// This file prints answers that are incomplete.

const allowUncheckedFlag = "allow-unchecked"

// withAllowUnchecked adds the flag that turns command.StatusUnchecked into success.
func withAllowUnchecked(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().Bool(allowUncheckedFlag, false, "succeed even if something could not be checked")
	return cmd
}

func allowsUnchecked(s *command.Session) bool {
	allowed, err := s.Cmd.Flags().GetBool(allowUncheckedFlag)
	return err == nil && allowed
}

// noteUnchecked says on standard error what a list with n items leaves out. If the list is empty, it returns an error,
// because a script would conclude that there is nothing.
func noteUnchecked(s *command.Session, n int, missing diagnose.NotChecked) error {
	for _, u := range missing {
		s.Notice("not checked: %s", command.Cell(u))
	}
	if n > 0 || len(missing) == 0 || allowsUnchecked(s) {
		return nil
	}
	err := errors.New("found nothing, but the answer is incomplete; --" + allowUncheckedFlag + " accepts that")
	return command.ExitError{Status: command.StatusUnchecked, Err: err}
}

// writeUnchecked writes the paragraph about what a description leaves out.
func writeUnchecked(w *strings.Builder, missing diagnose.NotChecked) {
	var items []string
	for _, u := range missing {
		items = append(items, u.String())
	}
	writeItems(w, "not checked", items)
}

// coordinated returns what a list of groups or transactions leaves out. err is the error that came with the list; it is
// returned unless it only says that the list is incomplete.
func coordinated(s *command.Session, part diagnose.Part, err error) (missing diagnose.NotChecked, _ error) {
	if errors.Is(err, admin.ErrIncomplete) {
		missing.Add(part, err.Error())
		return missing, nil
	}
	if err == nil {
		missing, _ = s.Admin.MissingCoordinators(s.Ctx, part)
	}
	return missing, err
}

// visible names the n items of a list from which the brokers silently drop what the user may not see.
func visible(s *command.Session, what string, n int) string {
	if n > 0 || s.Admin.Administers(s.Ctx) {
		return what
	}
	return what + " that you may see"
}

// knownController returns the controller's id, or nil if the quorum was not checked.
func knownController(id int32, missing diagnose.NotChecked) *int32 {
	if missing.Has(diagnose.PartQuorum) {
		return nil
	}
	return &id
}

func controllerText(id *int32) string {
	if id == nil {
		return "unknown"
	}
	return idOrNone(*id)
}
