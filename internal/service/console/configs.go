package console

import (
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// configSubjects groups configs by subject. A key belongs to the first subject for which the key contains one of the
// listed words.
var configSubjects = []struct {
	subject string
	words   []string
}{
	{"Compaction", []string{"compaction", "cleanable", "delete.retention"}},
	{"Other", []string{"local.", "remote."}},
	{"Retention", []string{"retention", "cleanup"}},
	{"Durability", []string{"insync", "unclean", "durability", "flush"}},
	{"Messages", []string{"message", "compression", "confluent"}},
	{"Segments", []string{"segment", "index", "preallocate", "file."}},
}

func subjectOfConfig(key string) string {
	for _, s := range configSubjects {
		if slices.ContainsFunc(s.words, func(word string) bool { return strings.Contains(key, word) }) {
			return s.subject
		}
	}
	return "Other"
}

func (c *call) config() (List[Setting], error) {
	name := c.r.PathValue("topic")
	if err := c.need(auth.DescribeConfigs, auth.Topic, name); err != nil {
		return List[Setting]{}, err
	}
	return c.settings(admin.TopicResource(name), config.TopicKey)
}

// groupConfig lists a group's configs. It leaves out those that apply only to other types of groups.
func (c *call) groupConfig() (List[Setting], error) {
	name := c.r.PathValue("group")
	if err := c.need(auth.DescribeConfigs, auth.Group, name); err != nil {
		return List[Setting]{}, err
	}
	all, err := c.settings(admin.GroupResource(name), config.GroupKey)
	return whole(keep(all.Items, func(s *Setting) bool {
		s.Subject = "Delivery"
		if strings.HasPrefix(s.Key, "errors.") {
			s.Subject = "Dead letters"
		}
		return strings.HasPrefix(s.Key, "share.") || strings.HasPrefix(s.Key, "errors.")
	})), err
}

func (c *call) settings(of admin.Resource, lookUp func(string) *config.Key) (List[Setting], error) {
	brokers, err := c.connect()
	if err != nil {
		return List[Setting]{}, err
	}
	configs, err := brokers.Configs(c.ctx, of)
	return whole(convert(configs, func(e *admin.Config) Setting {
		s := Setting{Key: e.Key, Value: e.Value, Default: e.Default, Set: e.Source == "topic" || e.Source == "group",
			Source: e.Source, Type: e.Type, Subject: subjectOfConfig(e.Key), Doc: e.Doc, ReadOnly: e.ReadOnly,
			Secret: e.Sensitive}
		if e.Value != nil {
			s.Text = monitor.ConfigText(e.Key, *e.Value)
		}
		if key := lookUp(e.Key); key != nil && (c.Host != nil || !strings.Contains(key.Doc, "Gregor")) {
			s.Doc = key.Doc // shorter than Apache Kafka's, and without HTML
		}
		return s
	})), err
}

func (c *call) changeConfig(change *ConfigChange) (Change, error) {
	_, t, err := c.viewTopic()
	if err == nil {
		err = c.need(auth.AlterConfigs, auth.Topic, t.Name)
	}
	if err != nil {
		return Change{}, err
	}
	result, err := c.changeSettings(admin.TopicResource(t.Name), change, noSecrets)
	command := []string{"topic", "alter", t.Name}
	for _, key := range slices.Sorted(maps.Keys(change.Config)) {
		if value := change.Config[key]; value == nil {
			command = append(command, "--unset", key)
		} else {
			command = append(command, "-c", key+"="+*value)
		}
	}
	if result.Command = diagnose.Command(command...); err == nil {
		c.settle(nil)
	}
	return result, err
}

func (c *call) changeGroupConfig(change *ConfigChange) (Change, error) {
	name := c.r.PathValue("group")
	if err := c.need(auth.AlterConfigs, auth.Group, name); err != nil {
		return Change{}, err
	}
	result, err := c.changeSettings(admin.GroupResource(name), change, noSecrets)
	result.Command = configCommand(change, noSecrets, "--group", name)
	return result, err
}

func noSecrets(string) bool { return false }

// configCommand returns the commands that make a change. flags select the resource.
func configCommand(change *ConfigChange, secret func(key string) bool, flags ...string) string {
	set, unset := append([]string{"config", "set"}, flags...), append([]string{"config", "unset"}, flags...)
	for _, key := range slices.Sorted(maps.Keys(change.Config)) {
		if value := change.Config[key]; value == nil {
			unset = append(unset, key)
		} else if secret(key) {
			set = append(set, key+"=VALUE")
		} else {
			set = append(set, key+"="+*value)
		}
	}
	commands := slices.DeleteFunc([][]string{set, unset}, func(words []string) bool { return len(words) == 2+len(flags) })
	return strings.Join(convert(commands, func(words *[]string) string { return diagnose.Command(*words...) }), " && ")
}

// changeSettings changes configs. In a dry run, the brokers only validate the changes. It replaces amounts with units
// in change by plain numbers. The caller must fill in the Command field of the result, which does not repeat the values
// of secret keys.
func (c *call) changeSettings(of admin.Resource, change *ConfigChange, secret func(key string) bool) (Change, error) {
	if len(change.Config) == 0 {
		return Change{}, invalid("config", "missing config: give at least one key")
	}
	for key, value := range change.Config { // any order
		if value != nil {
			*value = config.PlainValue(key, *value)
		}
	}
	var changes []admin.ConfigChange
	result := c.change("", "")
	for _, key := range slices.Sorted(maps.Keys(change.Config)) {
		value, effect := change.Config[key], " goes back to its default. "
		if changes = append(changes, admin.ConfigChange{Key: key, Value: value}); value != nil && secret(key) {
			effect = " gets a new value. "
		} else if value != nil {
			effect = " becomes " + monitor.ConfigText(key, *value) + ". "
		}
		result.Effect = diagnose.Clip(result.Effect+key+effect, maxMessage)
	}
	result.Effect = strings.TrimSpace(result.Effect)
	brokers, err := c.connect()
	if err != nil {
		return result, err
	}
	report := surveyor(brokers).ConfigChange(c.ctx, of, changes)
	result.disclose(report)
	if err := brokers.AlterConfigs(c.ctx, of, changes, c.dryRun); err != nil || c.dryRun {
		return result, err
	}
	c.offerUndo(&result, brokers, report)
	if err := brokers.PrepareDeadLetters(c.ctx, of, changes); err != nil {
		result.warn("The change is made, but %v", err)
	}
	return result, nil
}
