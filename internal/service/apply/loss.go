package apply

// Whether a change loses records depends on effective values: a topic that drops its retention.ms inherits one, and a
// change for all brokers reaches the topics that have none. The planner therefore follows each topic's effective values
// through the plan, in the order in which the changes run.

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const (
	cleanupPolicy   = "cleanup.policy"
	uncleanElection = "unclean.leader.election.enable"
)

// cleanupLimits are, by policy, the configs that remove more records when they are lowered.
var cleanupLimits = map[string][]string{
	"delete":  {"retention.ms", "retention.bytes"},
	"compact": {"min.compaction.lag.ms", "delete.retention.ms"},
}

// lossKeys are the topic configs that decide which records stay.
var lossKeys = slices.Concat([]string{cleanupPolicy, config.Tiered, uncleanElection},
	cleanupLimits["delete"], cleanupLimits["compact"])

// losses says how a topic loses records when its effective configs change.
func losses(before, after stored) (found []string) {
	for _, policy := range config.SplitList(after.text(cleanupPolicy)) {
		isNew := !strings.Contains(before.text(cleanupPolicy), policy)
		if isNew && policy == "compact" {
			found = append(found, "compaction keeps only the last record of each key")
			continue
		}
		for _, key := range cleanupLimits[policy] {
			old, _ := strconv.ParseInt(before.text(key), 10, 64)
			limit, err := strconv.ParseInt(after.text(key), 10, 64)
			tighter := err == nil && limit >= 0 && (isNew || old < 0 || limit < old)
			if tighter {
				found = append(found, fmt.Sprintf("%s=%d removes records that are kept now", key, limit))
			}
		}
	}
	if before.text(config.Tiered) == "true" && after.text(config.Tiered) != "true" {
		found = append(found, "the records in the bucket are deleted")
	}
	if before.text(uncleanElection) != "true" && after.text(uncleanElection) == "true" {
		found = append(found, "a replica that lacks records can become the leader")
	}
	return found
}

// inheritance is the configs of a broker, with the planned changes for it and for all brokers. A nil value resets a key.
type inheritance struct {
	broker        map[string]admin.Config
	own, defaults map[string]*string
}

// value returns what a topic inherits for a key.
func (h inheritance) value(key string) *string {
	k := config.TopicKey(key)
	for _, synonym := range k.Synonyms {
		if text := h.brokerValue(synonym.Name); text != nil {
			return new(k.Canonical(config.Convert(key, synonym.Name, *text)))
		}
	}
	return new(k.Default)
}

func (h inheritance) brokerValue(key string) *string {
	const own, defaults = "DYNAMIC_BROKER_CONFIG", "DYNAMIC_DEFAULT_BROKER_CONFIG"
	planned := map[string]map[string]*string{own: h.own, defaults: h.defaults}
	for _, source := range []string{own, defaults, "STATIC_BROKER_CONFIG", "DEFAULT_CONFIG"} {
		text, changes := planned[source][key]
		for _, s := range h.broker[key].Synonyms {
			if !changes && s.Key == key && s.Source == source {
				text = s.Value
			}
		}
		if text != nil {
			return text
		}
	}
	return nil
}

// markTopicLosses marks what the changes to a topic lose, and advances the topic past them.
func (p *planner) markTopicLosses(c *Change, t *liveTopic, changes []admin.ConfigChange) {
	after := maps.Clone(t.effective)
	for _, one := range changes {
		switch {
		case !slices.Contains(lossKeys, one.Key):
		case one.Value != nil:
			after[one.Key] = new(brokerDialect.canonical(one.Key, *one.Value))
		default:
			broker, err := p.brokerConfigs()
			if err != nil {
				c.Losses = append(c.Losses, fmt.Sprintf("possibly: the default of %s is unknown: %v", one.Key, err))
			}
			after[one.Key] = inheritance{broker: broker, defaults: p.defaults}.value(one.Key)
		}
	}
	c.Losses = append(c.Losses, losses(t.effective, after)...)
	t.effective, t.own = after, t.own.with(changes)
	if slices.ContainsFunc(changes, func(one admin.ConfigChange) bool { return one.Key == config.KeyIndex }) {
		warnOfHistoryLoss(c, after.with(changes))
	}
}

func warnOfHistoryLoss(c *Change, configs stored) {
	if limits := admin.HistoryLoss(configs); limits != nil {
		c.warn("with " + strings.Join(limits, " and ") + ", keys lose their oldest records")
	}
}

// markBrokerLosses marks what the changes to one or all brokers lose in the topics that inherit them.
func (p *planner) markBrokerLosses(c *Change, of admin.Resource, changes []admin.ConfigChange) {
	inherited, err := p.changedDefaults(of, changes)
	if len(inherited) == 0 {
		return
	}
	topics, unread := p.topics()
	unknown := err != nil || unread != nil || p.seesAll() != nil
	affected := notes{}
	for _, name := range sortedKeys(topics) {
		t := topics[name]
		unknown = unknown || t.unread != nil
		after := maps.Clone(t.effective)
		for key, text := range inherited {
			if t.own[key] == nil {
				after[key] = text
			}
		}
		for _, loss := range losses(t.effective, after) {
			affected.note(loss, name)
		}
		if of == admin.AllBrokers {
			t.effective = after
		}
	}
	c.Losses = affected.lines()
	if unknown {
		c.Losses = append(c.Losses, "possibly, in topics whose configs could not be read")
	}
}

// changedDefaults returns what topics inherit after the changes, for the lossKeys that these touch.
func (p *planner) changedDefaults(of admin.Resource, changes []admin.ConfigChange) (inherited stored, err error) {
	planned := map[string]*string{}
	for _, one := range changes {
		planned[one.Key] = one.Value
	}
	h := inheritance{own: planned, defaults: p.defaults}
	if of == admin.AllBrokers {
		p.defaults = planned
		h = inheritance{own: map[string]*string{}, defaults: planned}
		for key := range planned {
			h.own[key] = nil // the broker that answers may override a key, while the others do not
		}
		h.broker, err = p.brokerConfigs()
	} else {
		h.broker, err = p.configsByKey(of)
	}
	inherited = stored{}
	for _, key := range lossKeys {
		for _, synonym := range config.TopicKey(key).Synonyms {
			if _, touched := planned[synonym.Name]; touched {
				inherited[key] = h.value(key)
			}
		}
	}
	return inherited, err
}
