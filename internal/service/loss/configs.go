package loss

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// ConfigChange returns what changes to the configs of a topic or of brokers delete at once. A limit that the records have
// not reached yet loses nothing.
func (s Surveyor) ConfigChange(ctx context.Context, of admin.Resource, changes []admin.ConfigChange) Report {
	relevant := slices.DeleteFunc(slices.Clone(changes), func(c admin.ConfigChange) bool {
		return !(of.IsTopic() && slices.Contains(Keys, c.Key) || of.IsBroker() && ChangesDefault(c))
	})
	if len(relevant) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	current, err := s.Admin.Configs(ctx, of)
	var effects map[string][]Effect
	switch {
	case errors.Is(err, admin.ErrNotFound):
		return nil
	case err != nil:
	case of.IsTopic():
		effects, err = s.effectsOnTopic(ctx, of, current, relevant)
	default:
		effects, err = s.effectsOfDefaults(ctx, of, relevant)
	}
	report := s.Weigh(ctx, effects)
	for i := range report {
		l := &report[i]
		if l.KeptMs > 0 && slices.ContainsFunc(changes, func(c admin.ConfigChange) bool { return c.Key == config.TrashRetention }) {
			l.KeptMs, l.Irreversible = 0, "the trash is not known to keep the records, because "+config.TrashRetention+" changes too"
		}
		if l.KeptMs > 0 || l.unanswered {
			l.revert = revertConfigs(of, current, relevant)
		}
	}
	if err != nil {
		l := Loss{Of: of.String(), What: "an unknown number of records", Irreversible: "the trash is not known to keep the records"}
		l.skip("whether the change deletes any", admin.ConfigsReason(err))
		report = append(report, l)
	}
	return report
}

// ownValues returns the configs that are set on a resource itself.
func ownValues(of admin.Resource, configs []admin.Config) Values {
	own := Values{}
	for _, c := range configs {
		if of.Sets(c) {
			own[c.Key] = c.Value
		}
	}
	return own
}

func (s Surveyor) inheritances(ctx context.Context) ([]*Inheritance, error) {
	cluster, err := s.Admin.Nodes.Describe(ctx)
	if err != nil {
		return nil, err
	}
	return ReadInheritances(ctx, s.Admin, cluster.Brokers)
}

func (s Surveyor) effectsOnTopic(ctx context.Context, of admin.Resource, current []admin.Config, changes []admin.ConfigChange) (
	map[string][]Effect, error,
) {
	before, own := Values{}, ownValues(of, current)
	for _, c := range current {
		before[c.Key] = c.Value
		if c.Key == retentionMs && c.KafkaSource == builtInSource {
			before[fromArrival] = c.Value
		}
	}
	inherits := false
	for _, c := range changes {
		inherits = inherits || c.Value == nil && own[c.Key] != nil
		own[c.Key] = c.Value
	}
	if !inherits {
		return map[string][]Effect{of.Name(): Effects(before, Override(before, own))}, nil
	}
	brokers, err := s.inheritances(ctx)
	var effects []Effect
	for _, b := range brokers {
		effects = append(effects, Effects(Override(b.Inherited, ownValues(of, current)), Override(b.Inherited, own))...)
	}
	return map[string][]Effect{of.Name(): effects}, err
}

// effectsOfDefaults returns the effects on each topic, on any broker. After an error, some are missing.
func (s Surveyor) effectsOfDefaults(ctx context.Context, of admin.Resource, changes []admin.ConfigChange) (map[string][]Effect, error) {
	brokers, failure := s.inheritances(ctx)
	before := make([]Values, len(brokers))
	for i, b := range brokers {
		before[i] = b.Inherited
		b.Change(of, changes)
	}
	topics, err := s.Admin.Topics(ctx)
	var resources []admin.Resource
	for _, t := range topics {
		resources = append(resources, admin.TopicResource(t.Name))
	}
	effects := map[string][]Effect{}
	unlisted := s.Admin.EachConfigs(ctx, resources, func(topic admin.Resource, configs []admin.Config, err error) {
		if err != nil {
			failure = cmp.Or(failure, err)
			return
		}
		own := ownValues(topic, configs)
		for i, b := range brokers {
			effects[topic.Name()] = append(effects[topic.Name()], Effects(Override(before[i], own), Override(b.Inherited, own))...)
		}
	})
	if failure = cmp.Or(failure, err, unlisted); failure == nil && !s.Admin.Administers(ctx) {
		failure = s.Admin.CheckSeesAllTopics(ctx)
	}
	return effects, failure
}

// topicEffect is an effect on one topic.
type topicEffect struct {
	topic string
	Effect
}

// Weigh finds the records that effects remove, which are given by topic. Where brokers differ, the lowest limit counts.
func (s Surveyor) Weigh(ctx context.Context, effects map[string][]Effect) (report Report) {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	var all []topicEffect
	for _, topic := range slices.Sorted(maps.Keys(effects)) {
		list := effects[topic]
		slices.SortFunc(list, func(a, b Effect) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Limit, b.Limit)) })
		for _, e := range slices.CompactFunc(list, func(a, b Effect) bool { return a.Key == b.Key }) {
			if e.Key != uncleanElection { // which deletes nothing by itself
				all = append(all, topicEffect{topic, e})
			}
		}
	}
	var expired []*cut
	var oversized []string
	tiered := s.Admin.TieredTopics(ctx)
	for i, c := range admin.Each(all, func(e topicEffect) *cut { return s.exposed(ctx, e, tiered) }) {
		switch e := all[i]; {
		case c.isEmpty(), c.records == diagnose.Amount{}: // offsets without records, such as erased ones, are no loss
		case e.Key == retentionMs:
			c.records.UpTo = c.records.N > 0 // retention removes whole segments
			expired = append(expired, c)
		case e.Key == retentionBytes:
			oversized = append(oversized, e.topic)
			l := c.loss(fmt.Sprintf("the oldest segments of its %s, as far as a partition then still has %s", c.records.Records(), bytesize.Format(e.Limit)))
			report = append(report, l)
		default:
			l := c.loss("some of " + c.records.Records())
			if c.uncompared != "" {
				l.skip("whether any key has several records", c.uncompared)
			}
			l.Details, l.Irreversible = []string{e.Text}, "the trash keeps only what deletions, trims and retention remove"
			report = append(report, l)
		}
	}
	if len(oversized) > 0 {
		trash := s.forecast(ctx, oversized)
		for i := range report {
			if report[i].Irreversible == "" {
				trash.decide(&report[i], wire.RetentionShortened, 1)
			}
		}
		trash.addPushedOut(report)
	}
	return append(s.examine(ctx, expired, wire.RetentionShortened, ""), report...)
}

// exposed returns the records of which an effect removes some or all.
func (s Surveyor) exposed(ctx context.Context, e topicEffect, tiered admin.TieredLookup) *cut {
	t, err := s.named(ctx, e.topic)
	switch {
	case errors.Is(err, admin.ErrNotFound):
		return cutOf(t, nil)
	case err != nil:
		return &cut{topic: t, unread: err, records: diagnose.Amount{Unknown: true}}
	case e.Key == retentionMs:
		return s.cutAt(ctx, t, admin.Position{Kind: admin.AtTime, N: max(time.Now().UnixMilli()-e.Limit, 0)})
	case e.Key == retentionBytes && s.fits(ctx, t, e.Limit, tiered):
		return cutOf(t, nil)
	case e.compacts():
		return s.narrowToCompaction(ctx, s.cutAt(ctx, t, admin.Position{Kind: admin.Latest}))
	}
	return s.cutAt(ctx, t, admin.Position{Kind: admin.Latest})
}

// fits reports whether each partition of a topic is known to be within a size.
func (s Surveyor) fits(ctx context.Context, t admin.Topic, limit int64, lookUp admin.TieredLookup) bool {
	sizes, err := s.Admin.Sizes(ctx, t)
	if err != nil {
		return false
	}
	tiered, err := lookUp(t.Name)
	if err != nil {
		return false
	}
	inBucket := cmp.Or(tiered, &diagnose.Tiered{}).Bytes // of all partitions
	exceeds := func(p admin.Partition) bool { return sizes[p.Partition]/int64(max(len(p.ISR), 1))+inBucket > limit }
	return !slices.ContainsFunc(t.Partitions, exceeds)
}

// revertConfigs returns the commands that give the changed keys their current values again.
func revertConfigs(of admin.Resource, current []admin.Config, changes []admin.ConfigChange) (commands []Command) {
	target := []string{"--topic", of.Name()}
	if of == admin.AllBrokers {
		target = []string{"--broker-defaults"}
	} else if of.IsBroker() {
		target = []string{"--broker", of.Name()}
	}
	own := ownValues(of, current)
	var set, unset []string
	for _, c := range changes {
		if value := own[c.Key]; value != nil {
			set = append(set, c.Key+"="+*value)
		} else {
			unset = append(unset, c.Key)
		}
	}
	if set != nil {
		commands = append(commands, slices.Concat([]string{"config", "set"}, target, set))
	}
	if unset != nil {
		commands = append(commands, slices.Concat([]string{"config", "unset"}, target, unset))
	}
	return commands
}
