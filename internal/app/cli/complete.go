package cli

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

// completionTimeout is how long the shell waits for names from a cluster.
const completionTimeout = 2 * time.Second

// complete connects to the cluster that the partly typed command line refers to, and suggests the names returned by the
// list function. If it cannot connect, it suggests nothing.
func (c *connection) complete(cmd *cobra.Command, list func(context.Context, *admin.Client) []string) ([]string, cobra.ShellCompDirective) {
	quick := *c
	quick.timeout = completionTimeout
	ctx, cancel := context.WithTimeout(cmd.Context(), quick.timeout)
	defer cancel()
	client, err := quick.dial(ctx)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	defer client.Close()
	return list(ctx, admin.New(client, quick.timeout)), cobra.ShellCompDirectiveNoFileComp
}

func (c *connection) completeTopics(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return c.complete(cmd, func(ctx context.Context, client *admin.Client) (names []string) {
		topics, _ := client.Topics(ctx)
		for _, t := range topics {
			if !slices.Contains(args, t.Name) {
				names = append(names, t.Name)
			}
		}
		return names
	})
}

// completeOneTopic completes only the first argument.
func (c *connection) completeOneTopic(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return c.completeTopics(cmd, args, typed)
}

func (c *connection) completeGroups(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return c.complete(cmd, func(ctx context.Context, client *admin.Client) (names []string) {
		groups, _ := client.Groups(ctx)
		for _, g := range groups {
			if !slices.Contains(args, g.Group) {
				names = append(names, g.Group)
			}
		}
		return names
	})
}

func (c *connection) completeTransactions(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return c.complete(cmd, func(ctx context.Context, client *admin.Client) (ids []string) {
		transactions, _ := client.Transactions(ctx)
		for _, t := range transactions {
			if !slices.Contains(args, t.ID) {
				ids = append(ids, t.ID)
			}
		}
		return ids
	})
}

func (c *connection) completeBrokers(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return c.complete(cmd, func(ctx context.Context, client *admin.Client) (ids []string) {
		cluster, _ := client.Cluster(ctx)
		for _, b := range cluster.Brokers {
			ids = append(ids, fmt.Sprintf("%d\t%s", b.ID, b.Address()))
		}
		return ids
	})
}

// completeTopicConfigs suggests the keys of Gregor's topic configs, each followed by "=". It does not connect to a
// cluster.
func completeTopicConfigs(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	return configKeys(config.TopicKeys(), typed)
}

// completeSettings suggests the keys that "gregor start --set" accepts and that have an effect.
func completeSettings(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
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

// plainUsages removes the markup from all flag descriptions, because cobra shows them verbatim in completions and
// truncates them at the first line break.
func plainUsages(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		f.Usage = strings.NewReplacer("`", "", "\n", " ").Replace(f.Usage)
	})
	for _, m := range c.Commands() {
		plainUsages(m)
	}
}

// completeValues completes a flag that takes one of a few words.
func completeValues(cmd *cobra.Command, flag string, values ...string) {
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
}

func (c *connection) completeUsers(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return c.complete(cmd, func(ctx context.Context, client *admin.Client) (names []string) {
		users, _ := client.Users(ctx)
		for _, u := range users {
			if !slices.Contains(args, u.User) {
				names = append(names, u.User)
			}
		}
		return names
	})
}

func (c *connection) completeRoles(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return c.complete(cmd, func(ctx context.Context, client *admin.Client) (names []string) {
		roles, _ := client.Roles(ctx)
		for _, r := range roles {
			if !slices.Contains(args, r.Role) {
				names = append(names, r.Role)
			}
		}
		return names
	})
}
