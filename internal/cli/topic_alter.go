package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/admin"
)

func topicAlter(c *connection) *cobra.Command {
	partitions := 0
	var set, unset []string
	cmd := c.command(&cobra.Command{
		Use:   "alter TOPIC",
		Short: "Add partitions to a topic, or change its configs",
		Long: `Partitions cannot be removed. After you add partitions, new records may go to a different partition than
older records with the same key.

JSON fields: topic, partitions, set (keys), unset (keys).`,
		Example: `  gregor topic alter orders -p 12
  gregor topic alter orders -c retention.ms=3600000
  gregor topic alter orders --unset retention.ms`,
		Args:              exactly(1, "topic name"),
		ValidArgsFunction: c.completeOneTopic,
	}, func(s *session, args []string) error {
		changes, err := parseChanges(set, unset)
		if err != nil {
			return err
		}
		more := s.cmd.Flags().Changed("partitions")
		if !more && len(changes) == 0 {
			return wrongUsage("nothing to change: use --partitions, --config or --unset")
		}
		if more && partitions < 1 {
			return wrongUsage("--partitions must be at least 1 (got %d)", partitions)
		}
		topics, err := s.admin.Topics(s.ctx, args[0])
		if err != nil {
			return err
		}
		now := len(topics[0].Partitions)
		if more && partitions <= now {
			return fmt.Errorf("topic %q already has %s, and partitions cannot be removed", args[0], plural(now, "partition"))
		}
		if err := s.alterConfigs(admin.TopicResource(args[0]), changes, false); err != nil {
			return err
		}
		if more {
			if err := s.admin.AddPartitions(s.ctx, args[0], partitions); err != nil {
				return err
			}
			now = partitions
		}
		return s.printAlteredTopic(args[0], now, more, changes)
	})
	f := cmd.Flags()
	f.IntVarP(&partitions, "partitions", "p", 0, "new total `NUMBER` of partitions")
	f.StringArrayVarP(&set, "config", "c", nil, "set `KEY=VALUE`; can be repeated")
	f.StringArrayVar(&unset, "unset", nil, "reset `KEY` to its default; can be repeated")
	_ = cmd.RegisterFlagCompletionFunc("config", completeTopicConfigs)
	return argumentFlag(cmd, "topic", c.completeTopics)
}

func (s *session) printAlteredTopic(topic string, partitions int, more bool, changes []admin.ConfigChange) error {
	type altered struct {
		Topic      string   `json:"topic"`
		Partitions int      `json:"partitions"`
		Set        []string `json:"set"`
		Unset      []string `json:"unset"`
	}
	a := altered{topic, partitions, []string{}, []string{}}
	for _, c := range changes {
		if c.Value == nil {
			a.Unset = append(a.Unset, c.Key)
		} else {
			a.Set = append(a.Set, c.Key)
		}
	}
	return s.print(a, func(w *strings.Builder) error {
		if more {
			fmt.Fprintf(w, "topic %s has %s\n", topic, plural(partitions, "partition"))
		}
		writeChanges(w, admin.TopicResource(topic), changes)
		return nil
	})
}
