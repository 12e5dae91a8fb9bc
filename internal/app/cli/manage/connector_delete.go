package manage

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/apply"
)

// deletedConnector is the result of "connector delete".
type deletedConnector struct {
	Name        string `json:"name"`
	Result      string `json:"result"`
	Slot        string `json:"slot,omitempty"`
	SlotDropped bool   `json:"slot_dropped"`
}

func connectorDelete(f *connectorFlags) *cobra.Command {
	dropsSlot := false
	c := f.command(&cobra.Command{
		Use:   "delete CONNECTOR",
		Short: "Delete a connector",
		Long: `Its topics and offsets stay. So does the replication slot of a PostgreSQL source, unless you add --drop-slot. A slot makes the
database keep its log until the disk is full.

JSON fields: name, result, slot (only for a PostgreSQL source), slot_dropped.`,
		Example: `  gregor connector delete orders
  gregor connector delete shop --drop-slot`,
		Args: command.Exactly(1, "connector"),
	}, func(s *connectorSession, args []string) error {
		name, path := args[0], "/"+url.PathEscape(args[0])
		var has struct{ Slot *apply.Slot }
		err := s.call(http.MethodGet, path+"/slot", nil, &has)
		refused, isRefused := errors.AsType[*command.ConnectRefusal](err)
		switch isUnknown := isRefused && refused.Status == http.StatusNotFound; {
		case isUnknown && dropsSlot && !s.isGone(name, err):
			return errors.New("this server cannot drop replication slots; leave out --drop-slot, and drop the slot in the database")
		case err != nil && !isUnknown:
			return err
		case dropsSlot:
			path += "/with-slot"
		}
		if err := s.call(http.MethodDelete, path, nil, nil); err != nil {
			return doneIf(s.isGone(name, err), err)
		}
		result, done := deletedConnector{Name: name, Result: "deleted", SlotDropped: dropsSlot}, "deleted"
		if has.Slot != nil {
			result.Slot = has.Slot.Name
			if dropsSlot {
				done += ", and the replication slot " + has.Slot.Name + " is gone"
			} else {
				fmt.Fprintln(s.cmd.ErrOrStderr(), "gregor: warning:", command.PrintableLines(has.Slot.Remains()))
			}
		}
		return command.PrintResult(s.cmd, s.flags.Output, result, func(w *strings.Builder) error {
			fmt.Fprintf(w, "%s: %s\n", name, done)
			return nil
		})
	})
	c.Flags().BoolVar(&dropsSlot, "drop-slot", false, "also drop a PostgreSQL source's replication slot")
	return ifExists("connector", c)
}
