package manage

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func configSet(c *command.Connection) *cobra.Command {
	var of resourceFlags
	dryRun := false
	cmd := c.Command(&cobra.Command{
		Use:   "set KEY=VALUE…",
		Short: "Change the configs of a topic, a broker, all brokers or a group",
		Long: `The changes are applied atomically and take effect immediately. A key that a broker ignores or does not
know is reported as "stored", with the reason.

JSON fields of each item: key, value, and caveat for such a key.`,
		Example: `  gregor config set --topic orders retention.ms=3600000
  gregor config set --broker-defaults log.retention.ms=86400000
  gregor config set --broker 0 log.level=debug
  gregor config set --topic orders segment.bytes=1000000 --dry-run`,
		Args:              command.AtLeast(1, "KEY=VALUE"),
		ValidArgsFunction: of.completeKeys(c, "="),
	}, func(s *command.Session, args []string) error {
		changes, err := parseChanges(args, nil)
		if err != nil {
			return err
		}
		return changeConfigs(s, &of, changes, dryRun)
	})
	of.flags(cmd, c)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only check whether the changes are valid")
	return cmd
}

func configUnset(c *command.Connection) *cobra.Command {
	var of resourceFlags
	dryRun := false
	cmd := c.Command(&cobra.Command{
		Use:     "unset KEY…",
		Aliases: []string{"delete"},
		Short:   "Reset configs to their defaults",
		Long:    `JSON fields of each item: key, value (null).`,
		Example: `  gregor config unset --topic orders retention.ms`,

		Args:              command.AtLeast(1, "KEY"),
		ValidArgsFunction: of.completeKeys(c, ""),
	}, func(s *command.Session, args []string) error {
		changes, err := parseChanges(nil, args)
		if err != nil {
			return err
		}
		return changeConfigs(s, &of, changes, dryRun)
	})
	of.flags(cmd, c)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only check whether the changes are valid")
	return cmd
}

func changeConfigs(s *command.Session, of *resourceFlags, changes []admin.ConfigChange, dryRun bool) error {
	resource, err := of.resource(s.Cmd.Flags())
	if err != nil {
		return err
	}
	if err := alterConfigs(s, resource, changes, dryRun); err != nil {
		return err
	}
	if dryRun {
		s.Notice("dry run: the changes are valid; nothing was changed")
	}
	checked := checkEffects(s, resource, changes, dryRun)
	return s.Print(checked, func(w *strings.Builder) error {
		writeEffects(w, resource, checked)
		return nil
	})
}
