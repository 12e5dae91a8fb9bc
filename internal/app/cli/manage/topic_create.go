package manage

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func topicCreate(c *command.Connection) *cobra.Command {
	partitions, replication, ifNotExists := int32(-1), int16(-1), false
	var configs []string
	cmd := c.Command(&cobra.Command{
		Use:   "create TOPIC…",
		Short: "Create topics",
		Long: `Anything you leave out uses the broker's default (num.partitions, default.replication.factor).

JSON fields of each item: topic, created, partitions, replication, id, error.`,
		Example: `  gregor topic create orders
  gregor topic create orders payments -p 6 -r 3
  gregor topic create prices -c cleanup.policy=compact
  gregor topic create orders --if-not-exists`,
		Args: command.AtLeast(1, "topic name"),
	}, func(s *command.Session, args []string) error {
		if s.Cmd.Flags().Changed("partitions") && partitions < 1 {
			return command.WrongUsage("--partitions must be at least 1 (got %d)", partitions)
		}
		if s.Cmd.Flags().Changed("replication") && replication < 1 {
			return command.WrongUsage("--replication must be at least 1 (got %d)", replication)
		}
		values, keys, err := parseSettings(configs)
		if err != nil {
			return err
		}
		outcomes, failures := []admin.CreatedTopic{}, []error(nil)
		for _, topic := range args {
			one, err := createTopic(s, admin.NewTopic{Name: topic, Partitions: partitions, Replication: replication, Configs: values}, keys, ifNotExists)
			if err != nil {
				one.Error = err.Error()
				failures = append(failures, err)
			}
			outcomes = append(outcomes, one)
		}
		err = s.Print(outcomes, func(w *strings.Builder) error {
			for _, t := range outcomes {
				switch {
				case t.Created && t.Partitions < 0: // the user may not describe it
					fmt.Fprintf(w, "created topic %s\n", t.Topic)
				case t.Created:
					fmt.Fprintf(w, "created topic %s with %s\n", t.Topic, command.Plural(t.Partitions, "partition"))
				case t.Error == "":
					fmt.Fprintf(w, "topic %s already exists with %s\n", t.Topic, command.Plural(t.Partitions, "partition"))
				}
			}
			return nil
		})
		return errors.Join(append(failures, err)...)
	})
	f := cmd.Flags()
	f.Int32VarP(&partitions, "partitions", "p", partitions, "`NUMBER` of partitions (default: the broker's num.partitions)")
	f.Int16VarP(&replication, "replication", "r", replication,
		"`NUMBER` of replicas per partition (default: the broker's setting)")
	f.StringArrayVarP(&configs, "config", "c", nil, "set `KEY=VALUE` for the topic; can be repeated")
	command.HideDefaults(f, "partitions", "replication")
	f.BoolVar(&ifNotExists, "if-not-exists", false, "succeed if a topic already exists")
	_ = cmd.RegisterFlagCompletionFunc("config", command.CompleteTopicConfigs)
	return command.ArgumentFlag(cmd, "topic", cobra.NoFileCompletions)
}

// noticeOtherSettings warns of each setting in which an existing topic differs from the wanted one.
func noticeOtherSettings(s *command.Session, want admin.NewTopic, keys []string, have topicSummary) {
	compare := func(what, has, wanted string) {
		if has != wanted {
			s.Notice(`warning: topic %s has %s=%s, not %s; see "gregor topic alter"`, have.Topic, what, has, wanted)
		}
	}
	if want.Partitions > 0 {
		compare("partitions", fmt.Sprint(have.Partitions), fmt.Sprint(want.Partitions))
	}
	if want.Replication > 0 {
		compare("replication", fmt.Sprint(have.Replication), fmt.Sprint(want.Replication))
	}
	if len(keys) == 0 {
		return
	}
	configs, err := s.Admin.Configs(s.Ctx, admin.TopicResource(have.Topic))
	if err != nil {
		s.Notice("warning: the configs were not compared: %v", err)
		return
	}
	values := map[string]string{}
	for _, c := range configs {
		values[c.Key] = configText(c)
	}
	for _, key := range keys {
		wanted := *want.Configs[key]
		if known := config.TopicKey(key); known != nil {
			wanted = known.Canonical(wanted)
		}
		compare(key, values[key], wanted)
	}
}

// createTopic creates a topic. With ifNotExists, it returns the existing topic if there is one. keys lists the config
// keys that the user typed. If a key is misspelt, the error suggests the correct spelling.
func createTopic(s *command.Session, t admin.NewTopic, keys []string, ifNotExists bool) (admin.CreatedTopic, error) {
	created, err := s.Admin.CreateTopic(s.Ctx, t)
	switch {
	case err == nil:
		s.NoticeHistoryLoss(t.Name, created.Configs)
		prepareDeadLetters(s, admin.TopicResource(t.Name),
			[]admin.ConfigChange{{Key: config.OnInvalidRecord, Value: t.Configs[config.OnInvalidRecord]}})
	case errors.Is(err, kerr.TopicAlreadyExists) && ifNotExists:
		topics, err := s.Admin.Topics(s.Ctx, t.Name)
		if err != nil {
			return created, err
		}
		s.Admin.Placement.NoteMoves(s.Ctx, topics)
		existing := summarize(topics[0])
		noticeOtherSettings(s, t, keys, existing)
		return admin.CreatedTopic{Topic: t.Name, Partitions: int32(existing.Partitions), Replication: int16(existing.Replication), ID: existing.ID}, nil
	case errors.Is(err, kerr.TopicAlreadyExists):
		return created, fmt.Errorf("%w; use --if-not-exists to ignore that", err)
	case errors.Is(err, kerr.InvalidConfig):
		var known []string
		for _, k := range config.TopicKeys() {
			known = append(known, k.Name)
		}
		return created, suggestKey(err, keys, known)
	}
	return created, err
}
