package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/service/admin"
)

func configSet(c *connection) *cobra.Command {
	var of resourceFlags
	dryRun := false
	cmd := c.command(&cobra.Command{
		Use:   "set KEY=VALUE…",
		Short: "Change the configs of a topic, a broker, all brokers or a group",
		Long: `The changes are applied atomically and take effect immediately.

JSON fields of each item: key, value.`,
		Example: `  gregor config set --topic orders retention.ms=3600000
  gregor config set --broker-defaults log.retention.ms=86400000
  gregor config set --topic orders segment.bytes=1000000 --dry-run`,
		Args:              atLeast(1, "KEY=VALUE"),
		ValidArgsFunction: of.completeKeys(c, "="),
	}, func(s *session, args []string) error {
		changes, err := parseChanges(args, nil)
		if err != nil {
			return err
		}
		return s.change(&of, changes, dryRun)
	})
	of.flags(cmd, c)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only check whether the changes are valid")
	return cmd
}

func configUnset(c *connection) *cobra.Command {
	var of resourceFlags
	dryRun := false
	cmd := c.command(&cobra.Command{
		Use:     "unset KEY…",
		Aliases: []string{"delete"},
		Short:   "Reset configs to their defaults",
		Long:    `JSON fields of each item: key, value (null).`,
		Example: `  gregor config unset --topic orders retention.ms`,

		Args:              atLeast(1, "KEY"),
		ValidArgsFunction: of.completeKeys(c, ""),
	}, func(s *session, args []string) error {
		changes, err := parseChanges(nil, args)
		if err != nil {
			return err
		}
		return s.change(&of, changes, dryRun)
	})
	of.flags(cmd, c)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only check whether the changes are valid")
	return cmd
}

func (s *session) change(of *resourceFlags, changes []admin.ConfigChange, dryRun bool) error {
	resource, err := of.resource(s.cmd.Flags())
	if err != nil {
		return err
	}
	if err := s.alterConfigs(resource, changes, dryRun); err != nil {
		return err
	}
	if dryRun {
		s.notice("dry run: the changes are valid; nothing was changed")
	}
	return s.print(changes, func(w *strings.Builder) error {
		writeChanges(w, resource, changes)
		return nil
	})
}
