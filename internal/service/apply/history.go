package apply

// The controller gives a new topic with a key index the configs that keep its history. Files need not name those, so a
// prune that took them for drift would delete the history. It compares the topic with what creating it would give instead.

import (
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// historyConfigs are those that the controller adds. It leaves out the last two if the node's defaults are the same.
var historyConfigs = map[string]string{"retention.ms": "-1", "retention.bytes": "-1", cleanupPolicy: "delete"}

// impliedConfigs returns the historyConfigs that a topic in the files has without naming them.
func impliedConfigs(want settings) map[string]string {
	isKeyed := config.IsKeyed(func(key string) (string, bool) {
		text, err := want[key].resolve()
		return text, err == nil && text != ""
	})
	if !isKeyed {
		return nil
	}
	implied := maps.Clone(historyConfigs)
	for key := range want {
		delete(implied, key)
	}
	return implied
}

// configsOfExisting returns the configs with which to compare a topic. An implied config that the topic lacks stays absent,
// because the topic's export must not differ from it.
func (p *planner) configsOfExisting(want topic, t *liveTopic, d dialect) settings {
	all := maps.Clone(want.Config)
	implied := impliedConfigs(want.Config)
	for _, key := range sortedKeys(implied) {
		if _, isSet := t.own[key]; !isSet {
			continue
		}
		isSame := d.canonical(key, t.own.text(key)) == implied[key]
		if isSame || p.Prune && d.keeps == "" && p.prunes(key+" of topic "+t.Name, "") {
			all[key] = value{position: want.position, text: implied[key]}
		}
	}
	return all
}

// configsOfNew returns the configs with which to create a topic. The controller decides by the present defaults, so the plan
// itself adds the implied configs whose defaults the files set afterwards.
func (p *planner) configsOfNew(want topic) settings {
	all := maps.Clone(want.Config)
	for key, text := range impliedConfigs(want.Config) {
		if p.setsDefault(key) {
			all[key] = value{position: want.position, text: text}
		}
	}
	return all
}

// setsDefault reports whether the files give a broker a default for a topic config.
func (p *planner) setsDefault(key string) bool {
	for _, synonym := range config.TopicKey(key).Synonyms {
		if slices.ContainsFunc(p.spec.Configs, func(r resource) bool { _, has := r.Config[synonym.Name]; return has }) {
			return true
		}
	}
	return false
}
