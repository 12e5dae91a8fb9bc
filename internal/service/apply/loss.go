package apply

// Whether a change loses records depends on effective values: a topic that drops its retention.ms inherits one, and a
// change for all brokers reaches the topics that have none. Brokers can differ, and a replica can move to any of them. The
// planner therefore follows each topic's effective values on each broker through the plan, in the order of the changes.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
)

const cleanupPolicy = "cleanup.policy"

// Survey counts the records that a plan deletes, and says whether they can come back.
func (p *Plan) Survey(ctx context.Context, s loss.Surveyor) loss.Report {
	var deleted []string
	for _, c := range p.Changes {
		if c.Action == Delete && c.Kind == "topic" {
			deleted = append(deleted, c.Name)
		}
	}
	effects := maps.Clone(p.effects)
	for _, name := range deleted {
		delete(effects, name)
	}
	return append(s.Deletion(ctx, deleted, false), s.Weigh(ctx, effects)...)
}

// readInheritances returns one for each broker. After an error, some are missing.
func (s *state) readInheritances() ([]*loss.Inheritance, error) {
	cluster, err := s.described()
	if err != nil {
		return nil, err
	}
	return loss.ReadInheritances(s.ctx, s.Admin, cluster.Brokers)
}

// brokerLosses collects on which brokers a topic loses records, by the kind of loss.
type brokerLosses map[string][]string

// addLosses notes what a topic loses on a broker when its effective configs change.
func (p *planner) addLosses(l brokerLosses, topic, broker string, before, after stored) {
	for _, e := range loss.Effects(before, after) {
		if !e.OnlyBackfill { // Survey finds out whether the topic has one
			l[e.Text] = append(l[e.Text], broker)
		}
		p.plan.effects[topic] = append(p.plan.effects[topic], e)
	}
}

// lines names the brokers of a loss unless it occurs on all of them.
func (l brokerLosses) lines(brokers int) (lines []string) {
	for _, text := range sortedKeys(l) {
		if len(l[text]) < brokers {
			text += " (on " + someOf(l[text]) + ")"
		}
		lines = append(lines, text)
	}
	return lines
}

// markTopicLosses marks what the changes to a topic lose, and advances the topic past them.
func (p *planner) markTopicLosses(c *Change, t *liveTopic, changes []admin.ConfigChange) {
	relevant := slices.DeleteFunc(slices.Clone(changes), func(one admin.ConfigChange) bool { return !slices.Contains(loss.Keys, one.Key) })
	own, effective := t.own.with(changes), stored(loss.Override(t.effective, stored{}.with(relevant)))
	if len(relevant) > 0 {
		brokers, unread := p.inheritances()
		found := brokerLosses{}
		for _, b := range brokers {
			effective = loss.Override(b.Inherited, own)
			p.addLosses(found, t.Name, b.Of.String(), loss.Override(b.Inherited, t.own), effective)
		}
		if len(brokers) == 0 {
			p.addLosses(found, t.Name, "", t.effective, effective)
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

func warnOfHistoryLoss(c *Change, configs stored) {
	if limits := admin.HistoryLoss(configs); limits != nil {
		c.warn("with " + strings.Join(limits, " and ") + ", keys lose their oldest records")
	}
}

// markBrokerLosses marks what the changes to one or all brokers lose in the topics that inherit them.
func (p *planner) markBrokerLosses(c *Change, of admin.Resource, changes []admin.ConfigChange) {
	if !slices.ContainsFunc(changes, loss.ChangesDefault) {
		return
	}
	brokers, unreadBrokers := p.inheritances()
	before := make([]stored, len(brokers))
	for i, b := range brokers {
		before[i] = b.Inherited
		b.Change(of, changes)
	}
	topics, unreadTopics := p.topics()
	unknown := unreadTopics != nil || p.seesAll() != nil
	affected := notes{}
	for _, name := range sortedKeys(topics) {
		t, found := topics[name], brokerLosses{}
		unknown = unknown || t.unread != nil
		for i, b := range brokers {
			p.addLosses(found, name, b.Of.String(), loss.Override(before[i], t.own), loss.Override(b.Inherited, t.own))
		}
		for _, text := range found.lines(len(brokers)) {
			affected.note(text, name)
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
