package deploy

// This file makes sure that the brokers delete no record that a store needs. The tasks trim the changelogs whose rows expire.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// ChangelogSlack is how many milliseconds longer than its store a changelog with Java's configs keeps a row.
const ChangelogSlack = 24 * 60 * 60 * 1000

// RetentionIsOn is the warning about a changelog whose configs the application may not set.
const RetentionIsOn = "the brokers can delete rows that a store needs, if events are old or the application stops for a day"

// WithoutRetention returns the configs that a changelog has in place of Java's, so that only its tasks delete records.
func (s Store) WithoutRetention() map[string]string {
	switch {
	case s.Versioned:
		return map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
	case s.Windowed:
		return map[string]string{"cleanup.policy": *s.JavaConfig["cleanup.policy"], "retention.ms": "-1", "retention.bytes": "-1"}
	}
	return nil
}

// AlterCommand returns the command that sets configs of a topic.
func AlterCommand(topic string, configs map[string]string) string {
	command := "gregor topic alter " + topic
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		command += " -c " + key + "=" + configs[key]
	}
	return command
}

// checkRetention makes an existing changelog keep its records for as long as the store needs them.
func (d *deploy) checkRetention(ctx context.Context, name string, f stateFormat) error {
	s := d.layout.Stores[name]
	if !d.existing.Has(f.Topic) {
		return nil
	}
	configs, err := d.Brokers.ConfigsOf(ctx, f.Topic)
	if !s.Windowed && !s.Versioned {
		if err != nil {
			d.Logger.Debug("the retention of a changelog was not checked", "topic", f.Topic, "error", err)
			return nil
		}
		return d.checkRowsKept(ctx, name, f.Topic, configs)
	}
	wanted := s.WithoutRetention()
	differs := func(key string) bool { return !isSameList(configs[key], wanted[key]) }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(wanted)), differs) {
		return nil
	}
	isDescribed := err == nil
	err = d.Brokers.SetTopicConfigs(ctx, f.Topic, wanted)
	switch {
	case err == nil:
		d.Logger.Info("turned off the retention of a changelog: the application deletes its expired rows", "topic", f.Topic)
		return nil
	case brokers.IsRetriable(err):
		return fmt.Errorf("streams: turn off the retention of %s: %w", f.Topic, err)
	case isDescribed:
		d.Logger.Warn(fmt.Sprintf(`%s: allow AlterConfigs on the topic, or run "%s"`, RetentionIsOn, AlterCommand(f.Topic, wanted)),
			"topic", f.Topic, "error", err)
	default:
		d.Logger.Warn("cannot check that a changelog keeps the rows that its store needs: allow DescribeConfigs and AlterConfigs on the topic",
			"topic", f.Topic, "error", err)
	}
	return d.requireJavaRetention(ctx, name, f, configs)
}

func isSameList(one, other string) bool {
	sorted := func(list string) []string {
		return slices.Sorted(strings.SplitSeq(strings.ReplaceAll(list, " ", ""), ","))
	}
	return slices.Equal(sorted(one), sorted(other))
}

// requireJavaRetention makes a changelog that has to keep a retention at least as good as Java's. configs is empty if they are unknown.
func (d *deploy) requireJavaRetention(ctx context.Context, name string, f stateFormat, configs map[string]string) error {
	s := d.layout.Stores[name]
	old, known := d.before.Stores[name]
	grown := known && f.Retention > old.Retention
	if len(configs) == 0 && !grown {
		return nil
	}
	key := "retention.ms"
	if s.Versioned {
		key = "min.compaction.lag.ms"
	}
	needed := f.Retention
	if grown {
		needed += ChangelogSlack
	}
	current, _ := strconv.ParseInt(configs[key], 10, 64)
	if current < 0 || current >= needed {
		return nil
	}
	value := *s.JavaConfig[key]
	err := d.Brokers.SetTopicConfigs(ctx, f.Topic, map[string]string{key: value})
	if err == nil {
		d.Logger.Info("raised the retention of a changelog", "topic", f.Topic, key, value)
		return nil
	}
	if brokers.IsRetriable(err) {
		return fmt.Errorf("streams: set %s of %s: %w", key, f.Topic, err)
	}
	if enough := max(current, old.Retention+ChangelogSlack) >= f.Retention; enough {
		return nil
	}
	remedy := fmt.Sprintf(`allow DescribeConfigs on the topic, and run "%s"`, AlterCommand(f.Topic, s.WithoutRetention()))
	change := Change{Name: name, Difference: "the changelog would drop rows that the store needs", Remedy: remedy}
	if err := d.Refuse(change); err != nil {
		return brokers.Permanent(err)
	}
	return nil
}
