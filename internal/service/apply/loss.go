package apply

// Whether a change loses records depends on effective values: a topic that drops its retention.ms inherits one, and a
// change for all brokers reaches the topics that have none. Brokers can differ, and a replica can move to any of them. The
// planner therefore follows each topic's effective values on each broker through the plan, in the order of the changes.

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

// brokerLosses collects on which brokers a topic loses records, by the kind of loss.
type brokerLosses map[string][]string

func (l brokerLosses) add(broker string, before, after stored) {
	for _, loss := range losses(before, after) {
		l[loss] = append(l[loss], broker)
	}
}

// lines names the brokers of a loss unless it occurs on all of them.
func (l brokerLosses) lines(brokers int) (lines []string) {
	for _, loss := range sortedKeys(l) {
		if len(l[loss]) < brokers {
			loss += " (on " + someOf(l[loss]) + ")"
		}
		lines = append(lines, loss)
	}
	return lines
}

// markTopicLosses marks what the changes to a topic lose, and advances the topic past them.
func (p *planner) markTopicLosses(c *Change, t *liveTopic, changes []admin.ConfigChange) {
	relevant := slices.DeleteFunc(slices.Clone(changes), func(one admin.ConfigChange) bool { return !slices.Contains(lossKeys, one.Key) })
	own, effective := t.own.with(changes), override(t.effective, stored{}.with(relevant))
	if len(relevant) > 0 {
		brokers, unread := p.inheritances()
		found := brokerLosses{}
		for _, b := range brokers {
			effective = override(b.inherited, own)
			found.add(b.of.String(), override(b.inherited, t.own), effective)
		}
		if len(brokers) == 0 {
			found.add("", t.effective, effective)
		}
		c.Losses = found.lines(len(brokers))
		if unread != nil && slices.ContainsFunc(relevant, isReset) {
			c.Losses = append(c.Losses, fmt.Sprintf("possibly, because a default is unknown: %v", unread))
		}
	}
	t.effective, t.own = effective, own
	if slices.ContainsFunc(changes, func(one admin.ConfigChange) bool { return one.Key == config.KeyIndex }) {
		warnOfHistoryLoss(c, effective.with(changes))
	}
}

func isReset(c admin.ConfigChange) bool { return c.Value == nil }

// override returns the effective lossKeys of a topic with its own configs.
func override(inherited, own stored) stored {
	effective := maps.Clone(inherited)
	for _, key := range lossKeys {
		if text := own[key]; text != nil {
			effective[key] = new(brokerDialect.canonical(key, *text))
		}
	}
	return effective
}

func warnOfHistoryLoss(c *Change, configs stored) {
	if limits := admin.HistoryLoss(configs); limits != nil {
		c.warn("with " + strings.Join(limits, " and ") + ", keys lose their oldest records")
	}
}

// markBrokerLosses marks what the changes to one or all brokers lose in the topics that inherit them.
func (p *planner) markBrokerLosses(c *Change, of admin.Resource, changes []admin.ConfigChange) {
	if !slices.ContainsFunc(changes, changesLossKey) {
		return
	}
	brokers, unreadBrokers := p.inheritances()
	before := make([]stored, len(brokers))
	for i, b := range brokers {
		before[i] = b.inherited
		b.change(of, changes)
	}
	topics, unreadTopics := p.topics()
	unknown := unreadTopics != nil || p.seesAll() != nil
	affected := notes{}
	for _, name := range sortedKeys(topics) {
		t, found := topics[name], brokerLosses{}
		unknown = unknown || t.unread != nil
		for i, b := range brokers {
			found.add(b.of.String(), override(before[i], t.own), override(b.inherited, t.own))
		}
		for _, loss := range found.lines(len(brokers)) {
			affected.note(loss, name)
		}
	}
	c.Losses = affected.lines()
	if unknown {
		c.Losses = append(c.Losses, "possibly, in topics whose configs could not be read")
	}
	if unreadBrokers != nil {
		c.Losses = append(c.Losses, fmt.Sprintf("possibly, because a default is unknown: %v", unreadBrokers))
	}
}

// changesLossKey reports whether a change to a broker is to the default of one of the lossKeys.
func changesLossKey(c admin.ConfigChange) bool {
	for _, key := range lossKeys {
		for _, synonym := range config.TopicKey(key).Synonyms {
			if synonym.Name == c.Key {
				return true
			}
		}
	}
	return false
}
