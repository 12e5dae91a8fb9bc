package manage

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
)

func configSet(c *command.Connection) *cobra.Command {
	var of resourceFlags
	var g guard
	cmd := c.Command(&cobra.Command{
		Use:   "set KEY=VALUE…",
		Short: "Change the configs of a topic, a broker, all brokers or a group",
		Long: `The changes are applied atomically and take effect immediately. A key that a broker ignores or does not
know is reported as "stored", with the reason. On a terminal, the command asks before it deletes records for good.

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
		return changeConfigs(s, &of, changes, &g)
	})
	of.flags(cmd, c)
	g.flags(cmd, "only check the changes, and show what they would delete")
	return cmd
}

func configUnset(c *command.Connection) *cobra.Command {
	var of resourceFlags
	var g guard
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
		return changeConfigs(s, &of, changes, &g)
	})
	of.flags(cmd, c)
	g.flags(cmd, "only check the changes, and show what they would delete")
	return cmd
}

func changeConfigs(s *command.Session, of *resourceFlags, changes []admin.ConfigChange, g *guard) error {
	resource, err := of.resource(s.Cmd.Flags())
	if err != nil {
		return err
	}
	report, err := g.approveConfigs(s, changes, resource)
	if err != nil {
		return err
	}
	if err := alterConfigs(s, resource, changes, g.dryRun); err != nil {
		return err
	}
	defer g.conclude(s, report)
	if g.dryRun {
		s.Notice("dry run: the changes are valid; nothing was changed")
	}
	noticePolicy(s, changes)
	checked := checkEffects(s, resource, changes, g.dryRun)
	return s.Print(checked, func(w *strings.Builder) error {
		writeEffects(w, resource, checked)
		return nil
	})
}

// noticePolicy warns if the changes set a policy that the defaults for topics break.
func noticePolicy(s *command.Session, changes []admin.ConfigChange) {
	setsRule := func(c admin.ConfigChange) bool { return c.Value != nil && slices.Contains(config.PolicyKeys, c.Key) }
	if !slices.ContainsFunc(changes, setsRule) {
		return
	}
	warning, err := s.Admin.DefaultsAgainstPolicy(s.Ctx, changes)
	if err != nil {
		s.Notice("warning: the defaults were not compared with the policy: %v", err)
	} else if warning != "" {
		s.Notice("warning: %s", warning)
	}
}

// approveConfigs is guard.approve for changes to configs. It does not ask about changes that the cluster would refuse.
func (g *guard) approveConfigs(s *command.Session, changes []admin.ConfigChange, resources ...admin.Resource) (report loss.Report, _ error) {
	for _, of := range resources {
		own := g.surveyor(s).ConfigChange(s.Ctx, of, changes)
		s.RestartTimeout()
		if len(own) > 0 && (g.dryRun || g.mayAsk(s.Cmd)) {
			if err := timedStep(s, func(s *command.Session) error { return alterConfigs(s, of, changes, true) }); err != nil {
				return nil, err
			}
		}
		report = append(report, own...)
	}
	return report, g.approve(s, report)
}
