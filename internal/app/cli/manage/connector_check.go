package manage

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/host"
)

func connectorCheck(f *connectorFlags) *cobra.Command {
	return f.command(&cobra.Command{
		Use:   "check [FILE] [KEY=VALUE…]",
		Short: "Check a configuration, and connect to its system",
		Long: `The arguments are those of "connector create". The node logs in to the connector's system, for up to ten seconds, and
changes nothing there. The exit status is 1 if an option is invalid or the connection fails.

JSON fields: name, checked (empty if the node has not connected).`,
		Example: `  gregor connector check orders.json
  gregor connector check orders.json database.hostname=standby`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeConnectorFile,
	}, func(s *connectorSession, args []string) error {
		sent, err := s.configuration(args)
		if err != nil {
			return err
		}
		if sent["connector.class"] == "" {
			return errors.New(`the configuration does not say which connector it is for: add the key "connector.class"`)
		}
		var result struct {
			Configs    []checkedOption
			Connection struct { // Kafka Connect and older nodes lack it
				Checked string
				Failure *host.Failure
			}
		}
		path := "/connector-plugins/" + url.PathEscape(sent["connector.class"]) + "/config/validate?connect=true"
		if _, err := s.request(http.MethodPut, path, sent, &result); err != nil {
			return err
		}
		var invalid []string
		for _, o := range result.Configs {
			invalid = append(invalid, o.Value.Errors...)
		}
		if len(invalid) > 0 {
			return errors.New("the configuration is invalid:\n" + strings.Join(invalid, "\n"))
		} else if result.Connection.Failure != nil {
			return result.Connection.Failure
		}
		checked := result.Connection.Checked
		return command.PrintResult(s.cmd, s.flags.Output, map[string]string{"name": sent["name"], "checked": checked},
			func(w *strings.Builder) error {
				if checked == "" {
					fmt.Fprintln(w, "each option has a valid form; no connection was tested")
				} else {
					fmt.Fprintln(w, command.PrintableLines(checked))
				}
				return nil
			})
	})
}

func completeConnectorFile(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return []string{"json", "properties", "yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt
}
