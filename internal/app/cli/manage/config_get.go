package manage

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func configGet(c *command.Connection) *cobra.Command {
	var of resourceFlags
	changed := false
	cmd := c.Command(&cobra.Command{
		Use:   "get [KEY…]",
		Short: "Show configs, where their values come from, and their defaults",
		Long: `SOURCE shows where a value comes from: "topic", "broker" or "group" if it was set there, "broker-defaults"
if it was set for all brokers, "start" if it was set at broker startup, and "default" otherwise.

JSON fields of each item: key, value (null if unset or secret), source, default, type, read_only, sensitive, doc.`,
		Example: `  gregor config get --topic orders
  gregor config get --topic orders retention.ms cleanup.policy
  gregor config get --broker 0 --changed`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: of.completeKeys(c, ""),
	}, func(s *command.Session, args []string) error {
		resource, err := of.resource(s.Cmd.Flags())
		if err != nil {
			return err
		}
		entries, err := s.Admin.Configs(s.Ctx, resource)
		if err != nil {
			return err
		}
		if entries, err = chooseConfigs(resource, entries, args, changed); err != nil {
			return err
		}
		return s.PrintList("configs are set for "+resource.String(), len(entries), entries, func() *command.Table {
			t := command.NewTable("KEY", "VALUE", "SOURCE", "DEFAULT")
			for _, e := range entries {
				t.Add(e.Key, configText(e), e.Source, e.Default)
			}
			return t
		})
	})
	of.flags(cmd, c)
	cmd.Flags().BoolVar(&changed, "changed", false, "only configs whose SOURCE is not default")
	return cmd
}

func chooseConfigs(of admin.Resource, entries []admin.Config, keys []string, changed bool) ([]admin.Config, error) {
	var names []string
	for _, e := range entries {
		names = append(names, e.Key)
	}
	for _, key := range keys {
		if !slices.Contains(names, key) && of != admin.AllBrokers { // AllBrokers lists only the keys that are set
			return nil, &admin.NotFoundError{Kind: "config", Name: key, Known: names}
		}
	}
	return slices.DeleteFunc(entries, func(e admin.Config) bool {
		return len(keys) > 0 && !slices.Contains(keys, e.Key) || changed && e.Source == "default"
	}), nil
}
