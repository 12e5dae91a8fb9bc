package inventory

import (
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Chosen returns the broker configs that someone has set on a node, as far as they decide an item of the list.
func Chosen(l config.Layers) map[string]string {
	chosen := map[string]string{}
	note := func(key *config.Key, ofTopics bool) {
		if v := l.Values(key, ofTopics)[0]; v.Source != config.FromDefault {
			chosen[v.Name] = v.Raw
		}
	}
	for _, key := range config.TopicKeys() {
		if Noticed(key.Name) {
			note(key, true)
		}
	}
	for _, name := range slices.Concat(SettingKeys, groupDefaults()) {
		note(config.BrokerKey(name), false)
	}
	return chosen
}

// groupDefaults returns the broker configs that hold for the groups without configs of their own.
func groupDefaults() (names []string) {
	for _, key := range config.GroupKeys() {
		if name := "group." + key.Name; !key.Ignored && config.BrokerKey(name) != nil {
			names = append(names, name)
		}
	}
	return names
}

// LayersOf returns the configs of a node for which Chosen has returned the settings.
func LayersOf(chosen map[string]string) config.Layers {
	return config.Layers{Static: config.Static(chosen).Layer()}
}

// CompareNodes returns the differences between two results of Chosen, for the same topics. A default for topics counts once, with
// the worst effect that it has on a topic that follows it.
func CompareNodes(there, here map[string]string, topics map[string]config.Layer) []wire.Difference {
	side := func(chosen map[string]string) Side {
		l := LayersOf(chosen)
		s := Side{Settings: NodeSettings(l), Topics: map[string]Topic{}}
		for _, name := range groupDefaults() {
			s.Settings[name] = l.String(name)
		}
		for _, name := range sorted(topics) {
			l.Topic = topics[name]
			s.Topics[name] = Topic{Configs: TopicConfigs(l)}
		}
		return s
	}
	var found []wire.Difference
	for _, d := range Compare(side(there), side(here)) {
		if d.Kind == TopicConfig {
			d.Kind, d.Name = NodeSetting, config.TopicKey(d.Name).Synonyms[0].Name
			d.Remedy = settingRemedy(config.BrokerKey(d.Name), d.There)
		}
		if at := slices.IndexFunc(found, func(other wire.Difference) bool { return other.Name == d.Name }); at < 0 {
			found = append(found, d)
		} else if d.Obstacle() && !found[at].Obstacle() {
			found[at] = d
		}
	}
	return found
}

// NotNoted is the result for the node settings of a backup that does not have them.
var NotNoted = wire.Difference{Kind: NodeSetting, Effect: wire.Unchecked, There: "an earlier version has made the backup"}
