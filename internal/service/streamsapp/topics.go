package streamsapp

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

// Topics are the topics that an application declares.
type Topics struct {
	Complete         bool // it has no other internal topics
	Inputs, Internal map[string]bool
	OwnChangelogs    map[string]bool // the inputs that serve as the changelogs of their tables
}

func newTopics() Topics {
	return Topics{Inputs: map[string]bool{}, Internal: map[string]bool{}, OwnChangelogs: map[string]bool{}}
}

// TopicsOfGroup returns the topics that the members of a streams group have reported (KIP-1071). topology may be nil.
func TopicsOfGroup(topology *kmsg.StreamsGroupDescribeResponseGroupTopology) Topics {
	topics := newTopics()
	if topology == nil {
		return topics
	}
	for _, sub := range topology.Subtopologies {
		topics.Complete = true
		for _, topic := range sub.SourceTopics {
			topics.Inputs[topic] = true
		}
		for _, t := range slices.Concat(sub.RepartitionSourceTopics, sub.StateChangelogTopics) {
			if topics.Inputs[t.Topic] {
				topics.OwnChangelogs[t.Topic] = true
			} else {
				topics.Internal[t.Topic] = true
			}
		}
	}
	return topics
}

// TopicsOfManifest returns the topics that a manifest lists, without those of global tables. inputs are known from elsewhere.
func TopicsOfManifest(m manifest.Manifest, inputs map[string]bool) Topics {
	topics := newTopics()
	topics.Complete = true
	for _, repartition := range m.Repartitions {
		topics.Internal[repartition.Topic] = true
	}
	for topic := range m.Inputs {
		if !topics.Internal[topic] {
			topics.Inputs[topic] = true
		}
	}
	for _, store := range slices.AppendSeq(slices.Collect(maps.Values(m.Stores)), maps.Values(m.Retired)) {
		if store.Topic != "" && !topics.Inputs[store.Topic] && !inputs[store.Topic] {
			topics.Internal[store.Topic] = true
		}
	}
	return topics
}

// attribute adds the topics that no application lists to those that they seem to belong to. It goes by the same signs as
// a reset (see streamsreset/ownership.go). But it deletes nothing, so it takes the likeliest owner where a reset asks the user.
func attribute(s *diagnose.Snapshot, apps map[string]*Application) {
	listed := map[string]bool{}
	for _, a := range apps {
		maps.Copy(listed, a.topics.Internal)
	}
	for i := range s.Topics {
		t := &s.Topics[i]
		if listed[t.Name] || !hasInternalEnding(t.Name) {
			continue
		}
		if owner := ownerOf(s, apps, t); owner != nil {
			owner.topics.Internal[t.Name] = true
		}
	}
}

// hasInternalEnding spares most topics the patterns.
func hasInternalEnding(topic string) bool {
	return strings.HasSuffix(topic, "-changelog") || strings.HasSuffix(topic, "-repartition") || strings.HasSuffix(topic, "-topic")
}

func ownerOf(s *diagnose.Snapshot, apps map[string]*Application, t *diagnose.Topic) *Application {
	for _, suffix := range []string{manifest.TopicSuffix, manifest.PositionsSuffix, manifest.ResetSuffix, manifest.UndoSuffix} {
		if id, found := strings.CutSuffix(t.Name, suffix); found {
			return apps[id]
		}
	}
	if hasOtherConfigs(t) {
		return nil
	}
	var likeliest *Application
	for _, id := range PossibleOwners(t.Name) {
		a := apps[id]
		if a == nil || a.topics.Complete {
			continue
		}
		kind, stem := ParseName(id, t.Name)
		switch {
		case kind == Changelog && a.reads[t.Name]: // an input, since the libraries commit no offsets in changelogs
		case IsTied(id, t.Name, a.reads):
			return a
		case kind != Changelog || t.Config == nil && !IsGenerated(stem):
		case s.Topic(id+"-"+stem+"-repartition") != nil: // it feeds the store, but another group reads it
		case likeliest == nil && !hasLongerOwner(apps, id, t.Name):
			likeliest = a
		}
	}
	return likeliest
}

// hasLongerOwner reports whether a topic can be a leftover of an application with a longer id.
func hasLongerOwner(apps map[string]*Application, id, topic string) bool {
	return slices.ContainsFunc(PossibleOwners(topic), func(other string) bool { return len(other) > len(id) && apps[other] != nil })
}

// hasOtherConfigs reports whether a topic is known to lack the configs that both libraries set on each internal topic.
func hasOtherConfigs(t *diagnose.Topic) bool {
	isOwn := func(key string) bool { return slices.Contains(t.OwnConfigs, key) }
	return t.Config != nil && !(isOwn("cleanup.policy") && isOwn("message.timestamp.type"))
}
