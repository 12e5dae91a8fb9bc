package consumer

import (
	"errors"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/base/pattern"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Members can subscribe to all topics whose names match a regular expression.
//
// A heartbeat does not wait for a new expression to be resolved to topics. The coordinator resolves all of a group's
// expressions later, in separate steps of its state machine (decisions), and writes the results to the log. If the
// matching topics have changed, it bumps the group epoch. It resolves the expressions again after topics are created or
// deleted, or after group.consumer.regex.refresh.interval.ms, but at most once per minRegexInterval.

// resolvedRegex contains the topics that match a regular expression.
type resolvedRegex struct {
	topics  []string // sorted
	version int64    // Topics.Version when the expression was resolved
	at      int64    // when the expression was resolved, in Unix milliseconds
}

func (r *resolvedRegex) size() int64 { return member.Bytes + member.NamesSize(r.topics) }

const minRegexInterval = 10_000 // ms, as in Kafka

// checkRegex returns an error for the client if a regular expression is invalid or too large.
func checkRegex(expression string) error {
	_, err := pattern.Compile(expression)
	switch {
	case errors.Is(err, pattern.ErrTooLarge):
		return kafka.Errorf(kafka.InvalidRegularExpression, "SubscribedTopicRegex is too large.")
	case err != nil:
		return kafka.Errorf(kafka.InvalidRegularExpression, "SubscribedTopicRegex `%s` is not a valid regular expression: %v.", expression, err)
	}
	return nil
}

// matches reports whether a subscription includes a topic.
func (g *consumerGroup) matches(s *subscription, topic string) bool {
	_, named := slices.BinarySearch(s.names, topic)
	if resolved := g.regexes[s.regex]; !named && resolved != nil {
		_, named = slices.BinarySearch(resolved.topics, topic)
	}
	return named
}

// setRegex replaces the topics for an expression. If resolved is nil, it only removes the previous ones.
func (g *consumerGroup) setRegex(expression string, resolved *resolvedRegex) {
	if old := g.regexes[expression]; old != nil {
		g.Use(-old.size())
		delete(g.regexes, expression)
	}
	if resolved != nil {
		g.Use(resolved.size())
		g.regexes[expression] = resolved
	}
}

// changeRegex handles a change to a member's regular expression. It returns true if the group needs a new target
// assignment now. If the expression is new to the group, the assignment has to wait until the matching topics are
// known.
func (c *consumerChange) changeRegex(old, new string) (bool, error) {
	if old == new {
		return false, nil
	}
	c.dropRegex(old)
	if new == "" {
		return true, nil
	}
	return c.group.regexes[new] != nil, checkRegex(new)
}

// dropRegex deletes the topics for an expression if no member uses it any more.
func (c *consumerChange) dropRegex(expression string) {
	uses := func(m *consumerMember) bool { return m.subscription.regex == expression }
	if c.group.regexes[expression] != nil && !slices.ContainsFunc(c.members(), uses) {
		c.write(member.Tombstone(keyRegex, c.group.id, expression))
	}
}

// expressions returns the regular expressions of all members.
func (g *consumerGroup) expressions() []string {
	var all []string
	for _, s := range g.subscriptions {
		if s.regex != "" {
			all = append(all, s.regex)
		}
	}
	return member.SortNames(all)
}

// refreshRegexes resolves a group's regular expressions if they are stale. As in Kafka, an expression matches only
// topics that the sender of the current heartbeat may describe, even if the expression belongs to another member.
func (m *Machine) refreshRegexes(d *decision, id string, mayDescribe func(topic string) bool) {
	g, ok := m.Group(id).(*consumerGroup)
	if !ok || g.resolving || !g.regexesOutdated() {
		return
	}
	g.resolving = true
	r := &regexResolution{group: g, version: m.Topics.Version(), remaining: g.expressions(), topics: map[string][]string{}, mayDescribe: mayDescribe}
	r.round(d)
}

// regexesOutdated reports whether it is time to resolve the group's regular expressions.
func (g *consumerGroup) regexesOutdated() bool {
	latest, outdated := int64(0), false
	for _, s := range g.subscriptions {
		resolved := g.regexes[s.regex]
		if resolved == nil {
			outdated = outdated || s.regex != ""
			continue
		}
		latest = max(latest, resolved.at)
		outdated = outdated || resolved.version < g.machine.Topics.Version() ||
			!g.machine.IsRecent(resolved.at, g.machine.config.RegexRefreshInterval.Milliseconds())
	}
	return outdated && !g.machine.IsRecent(latest, minRegexInterval)
}

// regexResolution determines the topics for all regular expressions of a group. It works in short rounds, each of which
// is a decision, so that other requests do not have to wait for long.
type regexResolution struct {
	group     *consumerGroup
	version   int64               // Topics.Version when the resolution began
	remaining []string            // the expressions that have not been resolved yet
	last      string              // the last topic that was compared with the first remaining expression
	topics    map[string][]string // by expression
	bytes     int64               // size of the topics field, as charged to the machine's memory
	// mayDescribe reports whether a topic may be in the result; nil for all topics.
	mayDescribe func(topic string) bool
	// paced is false in the first round, which starts without a pause.
	paced bool
}

// round matches some topics, and then stores the result or schedules the next round. It gives up if the group is gone
// or memory is short. In the second case, a later heartbeat starts a new resolution.
func (r *regexResolution) round(d *decision) {
	g, m := r.group, r.group.machine
	proceed := m.Group(g.id) == g && m.HasMemory(member.MaxForMembers, g.id)
	if began := m.Host.Now(); proceed && !r.match() {
		r.paced = true
		m.Host.After(m.pacer.Pause(began, m.Host.Now()), r.round)
		return
	}
	m.Use(-r.bytes)
	g.resolving = false
	if proceed {
		g.storeTopics(d, r)
	}
}

// match compares topics with the remaining expressions until it has used up the steps of one round. It
// reports whether it has finished.
func (r *regexResolution) match() (done bool) {
	m, used := r.group.machine, r.group.expressions()
	// A paced round always compares one topic, however many steps that takes. Otherwise it might never make progress.
	steps, limit, mustMatch := 0, pattern.FirstRoundSteps, r.paced
	if r.paced {
		limit = pattern.RoundSteps
	}
	for ; len(r.remaining) > 0; r.remaining, r.last = r.remaining[1:], "" {
		if steps > limit {
			return false
		}
		expression := r.remaining[0]
		if _, ok := slices.BinarySearch(used, expression); !ok {
			delete(r.topics, expression) // no member uses the expression any more
			continue
		}
		p, err := pattern.Compile(expression) // not kept between rounds, because it can take hundreds of kilobytes
		if err != nil {
			continue
		}
		steps += p.CompileSteps()
		matching, known := r.topics[expression], len(r.topics[expression])
		done = true
		m.Topics.After(r.last, func(name string) bool {
			if steps += p.Steps(name); steps > limit && !mustMatch {
				done = false
				return false
			}
			if p.Match(name) && (r.mayDescribe == nil || r.mayDescribe(name)) {
				matching = append(matching, name)
			}
			r.last, mustMatch = name, false
			return true
		})
		r.topics[expression] = matching
		added := member.NamesSize(matching[known:])
		r.bytes += added
		m.Use(added)
		if !done {
			return false
		}
	}
	return true
}

// storeTopics writes the topics for those expressions that members still use.
func (g *consumerGroup) storeTopics(d *decision, r *regexResolution) {
	c, changed := g.change(), false
	c.regexes = maps.Clone(g.regexes)
	for _, expression := range g.expressions() {
		if _, resolved := r.topics[expression]; !resolved {
			continue // invalid, or no member used it when the resolution began
		}
		now, old := &resolvedRegex{r.topics[expression], r.version, g.machine.NowMs()}, g.regexes[expression]
		c.write(g.regexRecord(expression, now.topics, now.version, now.at))
		c.regexes[expression] = now
		changed = changed || old == nil || !slices.Equal(old.topics, now.topics)
	}
	if changed {
		c.updateEpoch(true)
	}
	c.commit(d)
}
