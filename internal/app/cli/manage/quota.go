package manage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/security/quota"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Quota returns the command "gregor quota".
func Quota() *cobra.Command {
	c := &command.Connection{}
	family := command.Family(&cobra.Command{
		Use:   "quota",
		Short: "Limit how fast clients may produce, consume and connect",
		Example: `  gregor quota set user=alice --produce 10MB --consume 20MB
  gregor quota set 'client-id=*' --cpu 50
  gregor quota list`,
	}, quotaSet(c), ifExists("quota", quotaDelete(c)), quotaList(c))
	c.Flags(family, family.PersistentFlags())
	return family
}

const entityHelp = `An entity is user=NAME, client-id=NAME, both of these, or ip=ADDRESS. The name * stands for the default: each user, client id or address that has no quota of its own gets a separate quota of that size. Each node enforces quotas on its own.`

const quotaFields = `JSON fields of each item: user, client_id, ip (each null if it is not part of the entity, and "" for the default), quota, value.`

// quotaUsage describes the flag for each kind of quota.
var quotaUsage = [quota.Kinds]string{
	quota.Produce:     "`BYTES` per second that clients may write, such as 10MB",
	quota.Fetch:       "`BYTES` per second that clients may read",
	quota.RequestTime: "`PERCENT` of one processor that clients' requests may use",
	quota.Mutations:   "`NUMBER` of partitions per second that clients may create or delete",
	quota.Connections: "`NUMBER` of connections per second that an address may open",
}

func quotaSet(c *command.Connection) *cobra.Command {
	return setQuotas(c, parseEntity, &cobra.Command{
		Use:   "set ENTITY…",
		Short: "Set quotas on a user, a client id or an IP address",
		Long:  entityHelp + "\n\nThe value \"none\" removes a quota.\n\n" + quotaFields,
		Example: `  gregor quota set user=alice --produce 10MB --consume 20MB
  gregor quota set user=alice client-id=backfill --produce 1MB
  gregor quota set 'user=*' --cpu 50 --partitions 5
  gregor quota set ip=10.0.0.7 --connections 20
  gregor quota set user=alice --produce none`,
		Args: command.AtLeast(1, "entity"),
	})
}

func userLimit(c *command.Connection) *cobra.Command {
	cmd := setQuotas(c, func(args []string) (admin.Quota, error) { return parseEntity([]string{"user=" + args[0]}) }, &cobra.Command{
		Use:               "limit USER",
		Short:             "Limit how fast a user may produce and consume",
		Long:              "This is short for \"gregor quota set user=USER\". The value \"none\" removes a quota.\n\n" + quotaFields,
		Example:           `  gregor user limit alice --produce 10MB --consume 20MB`,
		Args:              command.Exactly(1, "user name"),
		ValidArgsFunction: c.CompleteUsers,
	})
	_ = cmd.Flags().MarkHidden(admin.QuotaNames[quota.Connections]) // only addresses have this quota
	return cmd
}

// setQuotas returns a command that sets quotas on the entity in its arguments.
func setQuotas(c *command.Connection, entity func(args []string) (admin.Quota, error), use *cobra.Command) *cobra.Command {
	var values [quota.Kinds]string
	cmd := c.Command(use, func(s *command.Session, args []string) error {
		q, err := entity(args)
		if err != nil {
			return err
		}
		var changes []admin.Quota
		for kind := range quota.Kinds {
			if values[kind] == "" {
				continue
			}
			if err := q.SetLimit(kind, values[kind]); err != nil {
				return command.WrongUsage("--%s: %v", admin.QuotaNames[kind], err)
			}
			changes = append(changes, q)
		}
		if len(changes) == 0 {
			return command.WrongUsage("missing quota: use a flag such as --produce 10MB")
		}
		if err := changeQuotas(s, changes); err != nil {
			return err
		}
		noteOutranked(s, changes)
		return nil
	})
	for kind, usage := range quotaUsage {
		cmd.Flags().StringVar(&values[kind], admin.QuotaNames[kind], "", usage)
	}
	return cmd
}

// noteOutranked names the quotas that keep new ones from having an effect.
func noteOutranked(s *command.Session, changes []admin.Quota) {
	const shown = 3
	existing, err := s.Admin.Access.Quotas(s.Ctx)
	if err != nil {
		s.Notice("not checked whether other quotas take precedence: %v", err)
	}
	for _, q := range changes {
		var winners []string
		for _, other := range existing {
			if q.OutrankedBy(other) {
				winners = append(winners, strings.Join(other.Entity(), " "))
			}
		}
		if len(winners) > shown {
			winners = append(winners[:shown], "others")
		}
		if len(winners) > 0 {
			s.Notice("this %s quota has no effect on the clients of %s, whose quotas take precedence; "+
				"to limit one of those, give both user=NAME and client-id=NAME", q.Name(), strings.Join(winners, ", "))
		}
	}
}

func changeQuotas(s *command.Session, changes []admin.Quota) error {
	if err := s.Admin.Access.SetQuotas(s.Ctx, changes); err != nil {
		return err
	}
	return s.Print(changes, func(w *strings.Builder) error { return quotaTable(changes).Write(w) })
}

func quotaDelete(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:     "delete ENTITY…",
		Aliases: []string{"rm"},
		Short:   "Remove all quotas from a user, a client id or an IP address",
		Long:    entityHelp + "\n\n" + quotaFields,
		Example: `  gregor quota delete user=alice`,
		Args:    command.AtLeast(1, "entity"),
	}, func(s *command.Session, args []string) error {
		entity, err := parseEntity(args)
		if err != nil {
			return err
		}
		quotas, err := s.Admin.Access.Quotas(s.Ctx)
		if err != nil {
			return err
		}
		quotas = slices.DeleteFunc(quotas, func(q admin.Quota) bool { return entityText(q) != entityText(entity) })
		if len(quotas) == 0 {
			return command.AlreadyDone(fmt.Errorf("%s has no quotas; see \"gregor quota list\"", entityText(entity)))
		}
		for i := range quotas {
			quotas[i].Value = 0
		}
		return changeQuotas(s, quotas)
	})
}

func quotaList(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List all quotas",
		Long:    quotaFields,
		Example: `  gregor quota list`,
		Args:    command.NoArguments,
	}, func(s *command.Session, _ []string) error {
		quotas, err := s.Admin.Access.Quotas(s.Ctx)
		if err != nil {
			return err
		}
		return s.PrintList("quotas", len(quotas), quotas, func() *command.Table { return quotaTable(quotas) })
	})
}

func quotaTable(quotas []admin.Quota) *command.Table {
	rows := command.NewTable("ENTITY", "QUOTA", "LIMIT")
	for _, q := range quotas {
		rows.Add(entityText(q), q.Name(), q.Limit())
	}
	return rows
}

// parseEntity parses arguments such as user=alice and client-id=*.
func parseEntity(args []string) (admin.Quota, error) {
	q, err := admin.ParseEntity(args)
	if err != nil {
		return q, command.UsageError{Err: err}
	}
	return q, nil
}

func entityText(q admin.Quota) string { return strings.Join(q.Entity(), " ") }
