package node

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

const (
	// ignoredInterval is how often a node looks for new ignored settings, in order to log them.
	ignoredInterval = 5 * time.Second
	// maxIgnoredNames limits the topics, groups or hosts that are listed for one setting.
	maxIgnoredNames = 10
)

// ignoredSettings finds the settings that have no effect although a user would expect one. The node logs them, and
// reports them with its health.
type ignoredSettings struct {
	node *Node

	mu     sync.Mutex // guards the fields below
	valid  bool
	offset int64 // of the image that found is based on
	found  []wire.IgnoredSetting
}

// list returns the ignored settings, and logs those that are new. The caller must not change the result.
func (s *ignoredSettings) list() []wire.IgnoredSetting {
	s.mu.Lock()
	defer s.mu.Unlock()
	image := s.node.Image()
	if !s.node.serving.Load() || s.valid && s.offset == image.Offset() { // a starting node replays old configs
		return s.found
	}
	var found ignoredList
	found.addBrokerConfigs(s.node, image)
	found.addConfigs(image, metadata.TopicResource, wire.OfTopics, config.TopicKey)
	found.addConfigs(image, metadata.GroupResource, wire.OfGroups, config.GroupKey)
	image.ConfiguredResources(metadata.TopicResource, func(name string, configs *metadata.Configs) bool {
		if s.node.o.Bucket == nil && (config.Layers{Topic: configs.Get}).TopicBool(config.Tiered) {
			found.add(wire.OfTopics, config.Tiered, name, "without --bucket, records stay on the local disks until retention deletes them")
		}
		return true
	})
	image.ACLs(func(a *auth.ACL) bool {
		if a.NeverMatches() {
			found.add(wire.OfACLs, "host", a.Host, "an ACL whose host is not an IP address, a network or * never matches")
		}
		if a.Principal == auth.WildcardGroup.String() {
			found.add(wire.OfWildcardGroup, "principal", a.Principal, "an ACL for Group:* never matches")
		}
		return true
	})
	found.addGroupRules(image)
	for _, one := range found {
		if i := ignoredList(s.found).index(one.Scope, one.Key); i < 0 || s.found[i].Count < one.Count {
			s.node.logger.Warn("setting has no effect", "key", one.Key, "set_for", one.Scope, "names", one.Names,
				"consequence", one.Consequence)
		}
	}
	s.valid, s.offset, s.found = true, image.Offset(), found
	return found
}

type ignoredList []wire.IgnoredSetting

func (l ignoredList) index(scope wire.SettingScope, key string) int {
	return slices.IndexFunc(l, func(s wire.IgnoredSetting) bool { return s.Scope == scope && s.Key == key })
}

// add adds a setting, unless ignoring it has no consequence. name is empty for a broker's setting.
func (l *ignoredList) add(scope wire.SettingScope, key, name, consequence string) {
	if consequence == "" {
		return
	}
	i := l.index(scope, key)
	if i < 0 {
		i, *l = len(*l), append(*l, wire.IgnoredSetting{Scope: scope, Key: key, Consequence: consequence})
	}
	s := &(*l)[i]
	if s.Count++; name != "" && len(s.Names) < maxIgnoredNames && !slices.Contains(s.Names, name) {
		s.Names = append(s.Names, name)
	}
}

// addGroupRules adds the nodes on which the ACLs and roles of groups have no effect.
func (l *ignoredList) addGroupRules(image *metadata.Image) {
	if image.GroupRuleCount() == 0 {
		return
	}
	image.Brokers(func(b *metadata.Broker) bool {
		if !b.ReadsGroups() {
			l.add(wire.OfGroupRules, "Group:NAME", strconv.Itoa(int(b.ID)),
				"ACLs and roles for groups neither allow nor deny anything on these nodes, which read no groups from tokens")
		}
		return true
	})
}

func (l *ignoredList) addBrokerConfigs(n *Node, image *metadata.Image) {
	static := n.o.Config
	for _, key := range slices.Sorted(maps.Keys(static)) {
		l.add(wire.AtStart, key, "", static.IgnoredAtStart(key))
	}
	applied := n.layers.of(image, "")
	for key, value := range image.Configs(metadata.BrokerResource, strconv.Itoa(int(n.id))).All {
		l.add(wire.OfBroker, key, "", cmp.Or(static.IgnoredChange(key, value), applied.DormantChange(key, value)))
	}
	applied.Broker = nil
	for key, value := range image.Configs(metadata.BrokerResource, "").All {
		l.add(wire.OfAllBrokers, key, "", cmp.Or(static.IgnoredChange(key, value), applied.DormantChange(key, value)))
	}
	// A value for all brokers may name the directories of other nodes.
	cordon := n.layers.of(image, "").Values(config.BrokerKey(config.CordonedLogDirs), false)[0]
	scope, own := map[config.Source]wire.SettingScope{config.FromStatic: wire.AtStart, config.FromBroker: wire.OfBroker}[cordon.Source]
	if own && slices.ContainsFunc(config.SplitList(cordon.Value), func(dir string) bool { return !n.logDirs.Names.Has(dir) }) {
		l.add(scope, config.CordonedLogDirs, "", "it names a directory that is not in log.dirs")
	}
}

func (l *ignoredList) addConfigs(
	image *metadata.Image, kind metadata.ResourceType, scope wire.SettingScope, lookUp func(string) *config.Key,
) {
	image.ConfiguredResources(kind, func(name string, configs *metadata.Configs) bool {
		for key, value := range configs.All {
			l.add(scope, key, name, config.IgnoredValue(lookUp(key), value))
		}
		return true
	})
}
