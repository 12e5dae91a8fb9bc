package inventory

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// SettingKeys are the broker configs that clients notice, and that no topic config or group config stands for.
var SettingKeys = []string{"auto.create.topics.enable", "delete.topic.enable", "group.max.session.timeout.ms", "group.max.size",
	"group.min.session.timeout.ms", "num.partitions", "offset.metadata.max.bytes", "offsets.retention.minutes",
	"producer.id.expiration.ms", "transaction.max.timeout.ms", "transactional.id.expiration.ms"}

// storageOnly matches the topic configs that say how a cluster stores records. Clients do not notice them.
var storageOnly = regexp.MustCompile(`^(remote|local|restore|internal|flush|file|index)\.|throttled|^preallocate$|^segment\.index\.`)

// Noticed reports whether clients notice a topic config.
func Noticed(key string) bool { return config.TopicKey(key) != nil && !storageOnly.MatchString(key) }

// TopicConfigs returns the effective values of the topic configs that clients notice.
func TopicConfigs(l config.Layers) map[string]string {
	values := map[string]string{}
	for _, key := range config.TopicKeys() {
		if Noticed(key.Name) {
			values[key.Name] = l.Get(key, true)
		}
	}
	return values
}

// NodeSettings returns the effective values of SettingKeys.
func NodeSettings(l config.Layers) map[string]string {
	values := map[string]string{}
	for _, name := range SettingKeys {
		values[name] = l.String(name)
	}
	return values
}

// GroupConfigs returns the effective values of a group's configs.
func GroupConfigs(g config.Group) map[string]string {
	values := map[string]string{}
	for _, key := range config.GroupKeys() {
		if !key.Ignored {
			values[key.Name] = g.Values(key)[0].Value
		}
	}
	return values
}

// Same reports whether two values of a key mean the same.
func Same(key *config.Key, a, b string) bool {
	if key.Type == config.List {
		return slices.Equal(slices.Sorted(slices.Values(config.SplitList(a))), slices.Sorted(slices.Values(config.SplitList(b))))
	}
	return a == b || key.Check(a) == nil && key.Check(b) == nil && key.Canonical(a) == key.Canonical(b)
}

// changed returns the known keys to which both sides give a value, but not the same.
func changed(there, here map[string]string, find func(string) *config.Key) (keys []*config.Key) {
	for _, name := range sorted(there) {
		value, known := here[name]
		if key := find(name); key != nil && known && !Same(key, there[name], value) {
			keys = append(keys, key)
		}
	}
	return keys
}

// limit parses a retention limit, which is negative if there is none.
func limit(value string) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if err != nil || n < 0 {
		return math.MaxInt64
	}
	return n
}

func topicEffect(key string, there, here map[string]string) wire.Effect {
	has := func(configs map[string]string, policy string) bool {
		return strings.Contains(configs["cleanup.policy"], policy)
	}
	gains := func(policy string) bool { return has(here, policy) && !has(there, policy) }
	lower := limit(here[key]) < limit(there[key])
	limited := min(limit(here["retention.ms"]), limit(here["retention.bytes"])) < math.MaxInt64
	switch key {
	case "retention.ms", "retention.bytes":
		if lower && (has(here, "delete") || !has(here, "compact")) {
			return wire.Deletes
		}
	case "delete.retention.ms", "min.compaction.lag.ms":
		if lower && has(here, "compact") {
			return wire.Deletes
		}
	case "cleanup.policy":
		if gains("compact") || gains("delete") && limited {
			return wire.Deletes
		}
	case "min.insync.replicas":
		if lower {
			return wire.Weakens
		}
	case config.TimedDelivery:
		return wire.Misreads
	}
	return wire.Differs
}

func groupEffect(key, there, here string) wire.Effect {
	switch {
	case key == "share.isolation.level" && there == "read_committed":
		return wire.Misreads
	case key == "share.auto.offset.reset" && here != "earliest" && there != "latest":
		return wire.Skips
	}
	return wire.Differs
}

func (c *comparison) topicConfigs() {
	for _, name := range sorted(c.there.Topics) {
		there, here := c.there.Topics[name].Configs, c.here.Topics[name].Configs
		for _, key := range changed(there, here, config.TopicKey) {
			if Noticed(key.Name) {
				c.add(wire.Difference{Topic: name, Name: key.Name, There: there[key.Name], Here: here[key.Name],
					Effect: topicEffect(key.Name, there, here), Remedy: command("config", "set", "--topic", name, key.Name+"="+there[key.Name])})
			}
		}
	}
}

func (c *comparison) settings() {
	for _, key := range changed(c.there.Settings, c.here.Settings, config.BrokerKey) {
		c.add(wire.Difference{Name: key.Name, There: c.there.Settings[key.Name], Here: c.here.Settings[key.Name], Effect: wire.Differs,
			Remedy: settingRemedy(key, c.there.Settings[key.Name])})
	}
}

func settingRemedy(key *config.Key, value string) string {
	if key.Scope == config.AtStart {
		return "restart each node with --set " + shellWord(key.Name+"="+value)
	}
	return command("config", "set", "--broker-defaults", key.Name+"="+value)
}

func (c *comparison) groupConfigs() {
	for _, name := range sorted(c.there.Groups) {
		there, here := c.there.Groups[name].Configs, c.here.Groups[name].Configs
		for _, key := range changed(there, here, config.GroupKey) {
			forShareGroups := strings.HasPrefix(key.Name, "share.") || strings.HasPrefix(key.Name, "errors.")
			if forShareGroups == c.there.Groups[name].Share {
				c.add(wire.Difference{Group: name, Name: key.Name, There: there[key.Name], Here: here[key.Name],
					Effect: groupEffect(key.Name, there[key.Name], here[key.Name]),
					Remedy: command("config", "set", "--group", name, key.Name+"="+there[key.Name])})
			}
		}
	}
}
