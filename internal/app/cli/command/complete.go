package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// CompletionTimeout is how long the shell waits for names from a cluster.
const CompletionTimeout = 2 * time.Second

// Complete connects to the cluster that the partly typed command line refers to, and suggests the names returned by the
// list function. If it cannot connect, it suggests nothing.
func (c *Connection) Complete(cmd *cobra.Command, list func(context.Context, *admin.Client) []string) ([]string, cobra.ShellCompDirective) {
	quick := *c
	quick.Timeout = CompletionTimeout
	ctx, cancel := context.WithTimeout(cmd.Context(), quick.Timeout)
	defer cancel()
	client, err := quick.Dial(ctx)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	defer client.Close()
	return list(ctx, admin.New(client, quick.Timeout)), cobra.ShellCompDirectiveNoFileComp
}

// CompleteTopics completes the names of topics.
func (c *Connection) CompleteTopics(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return c.Complete(cmd, func(ctx context.Context, client *admin.Client) (names []string) {
		topics, _ := client.Topics(ctx)
		for _, t := range topics {
			if !slices.Contains(args, t.Name) {
				names = append(names, t.Name)
			}
		}
		return names
	})
}

// CompleteOneTopic completes only the first argument.
func (c *Connection) CompleteOneTopic(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return c.CompleteTopics(cmd, args, typed)
}

// CompleteGroups completes the names of groups.
func (c *Connection) CompleteGroups(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return c.Complete(cmd, func(ctx context.Context, client *admin.Client) (names []string) {
		groups, _ := client.Groups.List(ctx)
		for _, g := range groups {
			if !slices.Contains(args, g.Group) {
				names = append(names, g.Group)
			}
		}
		return names
	})
}

// CompleteTransactions completes transactional ids.
func (c *Connection) CompleteTransactions(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return c.Complete(cmd, func(ctx context.Context, client *admin.Client) (ids []string) {
		transactions, _ := client.Transactions.List(ctx)
		for _, t := range transactions {
			if !slices.Contains(args, t.ID) {
				ids = append(ids, t.ID)
			}
		}
		return ids
	})
}

// CompleteBrokers completes the ids of brokers.
func (c *Connection) CompleteBrokers(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return c.Complete(cmd, func(ctx context.Context, client *admin.Client) (ids []string) {
		cluster, _ := client.Nodes.Cluster(ctx)
		for _, b := range cluster.Brokers {
			ids = append(ids, fmt.Sprintf("%d\t%s", b.ID, b.Address()))
		}
		return ids
	})
}

// CompleteTopicConfigs suggests the keys of Gregor's topic configs, each followed by "=". It does not connect to a
// cluster.
func CompleteTopicConfigs(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	return configKeys(config.TopicKeys(), typed)
}

// CompleteSettings suggests the keys that "gregor start --set" accepts and that have an effect.
func CompleteSettings(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	return configKeys(config.BrokerKeys(), typed)
}

func configKeys(all []*config.Key, typed string) ([]string, cobra.ShellCompDirective) {
	if strings.Contains(typed, "=") {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var keys []string
	for _, k := range all {
		if !k.Ignored && !k.Unsupported {
			keys = append(keys, k.Name+"=")
		}
	}
	return keys, cobra.ShellCompDirectiveNoSpace | cobra.ShellCompDirectiveNoFileComp
}

// PlainUsages removes the markup from all flag descriptions, because cobra shows them verbatim in completions and
// truncates them at the first line break.
func PlainUsages(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		f.Usage = strings.NewReplacer("`", "", "\n", " ").Replace(f.Usage)
	})
	for _, m := range c.Commands() {
		PlainUsages(m)
	}
}

// CompleteValues completes a flag that takes one of a few words.
func CompleteValues(cmd *cobra.Command, flag string, values ...string) {
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
}

// CompleteUsers completes the names of users.
func (c *Connection) CompleteUsers(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return c.Complete(cmd, func(ctx context.Context, client *admin.Client) (names []string) {
		users, _ := client.Access.Users(ctx)
		for _, u := range users {
			if !slices.Contains(args, u.User) {
				names = append(names, u.User)
			}
		}
		return names
	})
}

// CompleteRoles completes the names of roles.
func (c *Connection) CompleteRoles(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return c.Complete(cmd, func(ctx context.Context, client *admin.Client) (names []string) {
		roles, _ := client.Access.Roles(ctx)
		for _, r := range roles {
			if !slices.Contains(args, r.Role) {
				names = append(names, r.Role)
			}
		}
		return names
	})
}

// CompleteSubjects completes a subject as the first argument.
func (r *RegistryFlags) CompleteSubjects(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	client, err := r.Client()
	if err != nil || len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), CompletionTimeout)
	defer cancel()
	subjects, _ := client.Subjects(ctx)
	return subjects, cobra.ShellCompDirectiveNoFileComp
}

// CompleteSubjectAndFile completes a subject and then a file.
func (r *RegistryFlags) CompleteSubjectAndFile(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 1 {
		return []string{"avsc", "proto", "json"}, cobra.ShellCompDirectiveFilterFileExt
	}
	return r.CompleteSubjects(cmd, args, typed)
}
