package manage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Config returns the command "gregor config".
func Config() *cobra.Command {
	c := &command.Connection{}
	group := command.Family(&cobra.Command{
		Use:   "config",
		Short: "Get, set and unset topic, broker and group configs",
		Example: `  gregor config get --topic orders
  gregor config set --topic orders retention.ms=3600000
  gregor config unset --topic orders retention.ms`,
	}, configGet(c), configSet(c), configUnset(c))
	c.Flags(group, group.PersistentFlags())
	return group
}

// resourceFlags holds the flags that select what a config command acts on: a topic, a broker, all brokers, a group
// or a client metrics subscription.
type resourceFlags struct {
	topic, broker, group, subscription string
	allBrokers                         bool
}

func (r *resourceFlags) flags(cmd *cobra.Command, c *command.Connection) {
	f := cmd.Flags()
	f.StringVar(&r.topic, "topic", "", "configs of this `TOPIC`")
	f.StringVar(&r.broker, "broker", "", "configs of the broker with this `ID`")
	f.BoolVar(&r.allBrokers, "broker-defaults", false, "configs of all brokers in the cluster")
	f.StringVar(&r.group, "group", "", "configs of this `GROUP`")
	f.StringVar(&r.subscription, "client-metrics", "", "configs of the client metrics subscription with this `NAME`")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteTopics)
	_ = cmd.RegisterFlagCompletionFunc("group", c.CompleteGroups)
	_ = cmd.RegisterFlagCompletionFunc("broker", c.CompleteBrokers)
}

func (r *resourceFlags) resource(f *pflag.FlagSet) (admin.Resource, error) {
	var chosen []admin.Resource
	if f.Changed("topic") {
		chosen = append(chosen, admin.TopicResource(r.topic))
	}
	if f.Changed("broker") {
		id, err := brokerID(r.broker)
		if err != nil {
			return admin.Resource{}, err
		}
		chosen = append(chosen, admin.BrokerResource(id))
	}
	if r.allBrokers {
		chosen = append(chosen, admin.AllBrokers)
	}
	if f.Changed("group") {
		chosen = append(chosen, admin.GroupResource(r.group))
	}
	if f.Changed("client-metrics") {
		chosen = append(chosen, admin.ClientMetricsResource(r.subscription))
	}
	if len(chosen) != 1 {
		return admin.Resource{}, command.WrongUsage("give exactly one of --topic, --broker, --broker-defaults, --group or --client-metrics")
	}
	return chosen[0], nil
}

// completeKeys completes config keys. suffix is appended to each key. It is "=" for "config set", which expects a value
// after the key, and empty for the other commands. If suffix is not empty, read-only configs are omitted, because they
// cannot be set.
func (r *resourceFlags) completeKeys(c *command.Connection, suffix string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		of, err := r.resource(cmd.Flags())
		if err != nil || strings.Contains(typed, "=") {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		keys, directive := c.Complete(cmd, func(ctx context.Context, client *admin.Client) (keys []string) {
			if of == admin.AllBrokers { // AllBrokers lists only the keys that are set, so ask one broker instead
				if of, err = client.AnyBroker(ctx); err != nil {
					return nil
				}
			}
			entries, _ := client.Configs(ctx, of)
			for _, e := range entries {
				if !slices.Contains(args, e.Key) && (suffix == "" || !e.ReadOnly) {
					keys = append(keys, e.Key+suffix)
				}
			}
			return keys
		})
		if suffix != "" {
			directive |= cobra.ShellCompDirectiveNoSpace
		}
		return keys, directive
	}
}

func configText(e admin.Config) string {
	switch {
	case e.Sensitive:
		return "(secret)"
	case e.Value == nil:
		return ""
	}
	return *e.Value
}

// parseChanges parses the arguments of "config set" (KEY=VALUE) and of "config unset" (KEY).
func parseChanges(set, unset []string) ([]admin.ConfigChange, error) {
	values, keys, err := parseSettings(set)
	if err != nil {
		return nil, err
	}
	changes := []admin.ConfigChange{}
	for _, key := range keys {
		changes = append(changes, admin.ConfigChange{Key: key, Value: values[key]})
	}
	for _, key := range unset {
		if _, twice := values[key]; twice {
			return nil, command.WrongUsage("config %q is both set and unset", key)
		}
		if strings.Contains(key, "=") {
			return nil, command.WrongUsage("cannot unset %q: give only the key", key)
		}
		changes = append(changes, admin.ConfigChange{Key: key})
	}
	return changes, nil
}

// alterConfigs applies the changes atomically. If a key does not exist, the error suggests a similar one.
func alterConfigs(s *command.Session, of admin.Resource, changes []admin.ConfigChange, dryRun bool) error {
	err := s.Admin.AlterConfigs(s.Ctx, of, changes, dryRun)
	if err == nil && !dryRun {
		prepareDeadLetters(s, of, changes)
		noticeNewIndex(s, of, changes)
	}
	if !errors.Is(err, kerr.InvalidConfig) {
		return err
	}
	entries, _ := s.Admin.Configs(s.Ctx, of)
	var keys, known []string
	for _, e := range entries {
		known = append(known, e.Key)
	}
	for _, c := range changes {
		keys = append(keys, c.Key)
	}
	return suggestKey(err, keys, known)
}

// prepareDeadLetters creates the dead letter topic that the changes ask for, or warns that it cannot take dead letters.
func prepareDeadLetters(s *command.Session, of admin.Resource, changes []admin.ConfigChange) {
	if err := s.Admin.PrepareDeadLetters(s.Ctx, of, changes); err != nil {
		s.Notice("warning: %v", err)
	}
}

// noticeNewIndex warns if the changes give a key index to a topic with retention.
func noticeNewIndex(s *command.Session, of admin.Resource, changes []admin.ConfigChange) {
	if !slices.ContainsFunc(changes, func(c admin.ConfigChange) bool { return c.Key == config.KeyIndex }) {
		return
	}
	entries, _ := s.Admin.Configs(s.Ctx, of)
	values := map[string]*string{}
	for _, e := range entries {
		values[e.Key] = e.Value
	}
	for _, c := range changes { // the broker that answered may not know them yet
		values[c.Key] = c.Value
	}
	s.NoticeHistoryLoss(of.Name(), values)
}

// suggestKey adds a suggestion to an error about an unknown key, unless a Gregor broker has already added one.
func suggestKey(err error, keys, known []string) error {
	if strings.Contains(err.Error(), "did you mean") {
		return err
	}
	for _, key := range keys {
		if near := config.Nearest(key, known); near != "" && !slices.Contains(known, key) {
			return fmt.Errorf("%w: did you mean %q?", err, near)
		}
	}
	return err
}

func writeChanges(w io.Writer, of admin.Resource, changes []admin.ConfigChange) {
	for _, c := range changes {
		if c.Value == nil {
			fmt.Fprintf(w, "%s: unset %s\n", of, c.Key)
		} else {
			fmt.Fprintf(w, "%s: set %s=%s\n", of, c.Key, *c.Value)
		}
	}
}
