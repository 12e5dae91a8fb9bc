package manage

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

func connectorSet(f *connectorFlags) *cobra.Command {
	return f.command(&cobra.Command{
		Use:   "set CONNECTOR KEY=VALUE…",
		Short: "Change or remove some options of a connector",
		Long: `The other options stay as they are, and the connector's tasks restart. An empty value removes an option.

JSON fields: name, result.`,
		Example: `  gregor connector set shop table.include.list=public.orders
  gregor connector set shop skipped.operations=`,
		Args: cobra.ArbitraryArgs,
	}, func(s *connectorSession, args []string) error {
		if len(args) < 2 {
			return command.WrongUsage("name a connector, and at least one option as KEY=VALUE")
		}
		patch, _, err := parseSettings(args[1:])
		if err != nil {
			return err
		}
		for key, value := range patch {
			if *value == "" {
				patch[key] = nil
			}
		}
		if err := s.call(http.MethodPatch, "/"+url.PathEscape(args[0])+"/config", patch, nil); err != nil {
			return err
		}
		return command.PrintResult(s.cmd, s.flags.Output, map[string]string{"name": args[0], "result": "changed"}, func(w *strings.Builder) error {
			fmt.Fprintf(w, "%s: changed\n", args[0])
			return nil
		})
	})
}
