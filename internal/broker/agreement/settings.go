package agreement

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// rule describes a broker config in which the nodes should agree.
type rule struct {
	key string
	// keepsAll is the value that deletes nothing, and keepsMore compares two values. Both are unset for a config that
	// decides how safely records are written. No value of those suits every node, so a difference is only reported.
	keepsAll  string
	keepsMore func(a, b string) bool
}

var (
	largestInt  = strconv.Itoa(math.MaxInt32)
	largestSpan = strconv.FormatInt(1<<60, 10) // in milliseconds; adding a time does not overflow it
)

var rules = []rule{
	{"log.retention.ms", "-1", isLonger},
	{"log.retention.bytes", "-1", isLonger},
	{"log.cleanup.policy", "", lacksPolicy},
	{"log.cleaner.enable", "false", isOff},
	{"log.cleaner.threads", "0", isOff},
	{"log.cleaner.delete.retention.ms", largestSpan, isLonger},
	{"log.cleaner.min.compaction.lag.ms", largestSpan, isLonger},
	{"producer.id.expiration.ms", largestInt, isLonger},
	{"offsets.retention.minutes", largestInt, isLonger},
	{"transactional.id.expiration.ms", largestInt, isLonger},
	{key: "log.message.timestamp.type"},
	{key: "log.ack.durability"},
	{key: "min.insync.replicas"},
	{key: "unclean.leader.election.enable"},
}

// isLonger compares two limits, of which -1 is none.
func isLonger(a, b string) bool {
	x, _ := strconv.ParseInt(a, 10, 64) // configs are checked when they are set
	y, _ := strconv.ParseInt(b, 10, 64)
	return uint64(x) > uint64(y)
}

func isOff(a, b string) bool { return a != b && (a == "false" || a == "0") }

func lacksPolicy(a, b string) bool {
	return slices.ContainsFunc(config.SplitList(b), func(policy string) bool { return !slices.Contains(config.SplitList(a), policy) })
}

// effective returns the value of the rule's config, in a form that is equal for values that mean the same.
func (r rule) effective(l config.Layers) (value string, source config.Source) {
	key := config.BrokerKey(r.key)
	v := l.Values(key, false)[0]
	value = key.Canonical(v.Value)
	n, err := strconv.ParseInt(value, 10, 64)
	switch {
	case key.Type == config.List:
		value = strings.Join(slices.Compact(slices.Sorted(slices.Values(config.SplitList(value)))), ",")
	case err == nil && n < 0:
		value = "-1"
	case r.key == "log.cleaner.threads" && n > 0:
		value = "1"
	}
	return value, v.Source
}

// settings has the value with which a node has started, for each rule.
type settings map[string]string

func settingsOf(static config.Static) settings {
	all := settings{}
	for _, r := range rules {
		all[r.key], _ = r.effective(config.Layers{Static: static.Layer()})
	}
	return all
}

// unknownSettings stands in for those of a node that has not answered yet.
func (s *Service) unknownSettings() settings {
	all := maps.Clone(s.own)
	for _, r := range rules {
		if r.keepsMore != nil {
			all[r.key] = r.keepsAll
		}
	}
	return all
}

// vote is the effective value of a config on one node.
type vote struct {
	node    kafka.NodeID
	value   string
	unknown bool // the node has not answered, and the value is an assumption
}

// votes returns this node's value of a config, and those of the other nodes that it has to respect.
//
// A value that an operator has set for one broker is a difference on purpose: that broker follows it, and the others follow
// their own. But if at least half of the brokers have such a value, that is how the cluster is configured, and the others
// have probably been forgotten. They then respect the values that keep more.
func (s *Service) votes(r rule, image *metadata.Image, known *knowledge) (own string, others []vote) {
	effective := func(id kafka.NodeID, static settings) (string, config.Source) {
		return r.effective(config.Layers{
			Broker:        image.Configs(metadata.BrokerResource, strconv.Itoa(int(id))).Get,
			DefaultBroker: image.Configs(metadata.BrokerResource, "").Get,
			Static:        config.Static(static).Layer(),
		})
	}
	own, source := effective(s.Node, s.own)
	if source == config.FromBroker {
		return own, nil
	}
	var deliberate []vote
	for b := range image.Brokers {
		opinion := known.opinions[b.ID]
		if b.ID == s.Node || opinion.ignored {
			continue
		}
		static := opinion.settings
		if opinion.unknown() {
			static = s.unknownSettings()
		}
		value, source := effective(b.ID, static)
		if source == config.FromBroker {
			deliberate = append(deliberate, vote{node: b.ID, value: value})
		} else {
			others = append(others, vote{b.ID, value, opinion.unknown() && source == config.FromStatic})
		}
	}
	if usual := len(deliberate) > len(others); usual && r.keepsMore != nil {
		others = append(others, slices.DeleteFunc(deliberate, func(v vote) bool { return !r.keepsMore(v.value, own) })...)
	}
	return own, others
}

// Others returns the broker configs about deletions of the nodes that differ from this one, once for each kind. The caller
// adds a topic's own configs, and deletes only what all of them would delete.
func (s *Service) Others(image *metadata.Image) (all []config.Layers) {
	known := s.known.Load()
	own, differences := settings{}, map[kafka.NodeID]settings{}
	for _, r := range rules {
		if r.keepsMore == nil {
			continue
		}
		value, others := s.votes(r, image, known)
		own[r.key] = value
		for _, v := range others {
			if v.value == value {
				continue
			}
			if differences[v.node] == nil {
				differences[v.node] = settings{}
			}
			differences[v.node][r.key] = v.value
		}
	}
	var kinds []settings
	for _, id := range slices.Sorted(maps.Keys(differences)) {
		kind := differences[id]
		if !slices.ContainsFunc(kinds, func(other settings) bool { return maps.Equal(kind, other) }) {
			kinds = append(kinds, kind)
			all = append(all, layersOf(own, kind))
		}
	}
	return all
}

// layersOf returns the configs of a node that differs from this one. Nodes report only values, so a week is taken for the default
// retention, which keeps more than a week that was set.
func layersOf(own, differences settings) config.Layers {
	const key = "log.retention.ms"
	all := maps.Clone(own)
	maps.Copy(all, differences)
	if all[key] == settingsOf(nil)[key] {
		delete(all, key)
	}
	return config.Layers{Static: config.Static(all).Layer()}
}

// Longest returns the largest value of a broker config among this node and those that it has to respect. The key must be
// that of a period.
func (s *Service) Longest(key string) int64 { return s.longest(key, true) }

// LongestKnown is like Longest, but leaves out the nodes that have not answered. It is for a period that is stored, where
// an assumption would last.
func (s *Service) LongestKnown(key string) int64 { return s.longest(key, false) }

func (s *Service) longest(key string, assume bool) int64 {
	r := rules[slices.IndexFunc(rules, func(r rule) bool { return r.key == key })]
	longest, others := s.votes(r, s.Image(), s.known.Load())
	for _, v := range others {
		if (assume || !v.unknown) && r.keepsMore(v.value, longest) {
			longest = v.value
		}
	}
	n, _ := strconv.ParseInt(longest, 10, 64)
	return n
}
