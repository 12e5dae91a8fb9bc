package inventory

import (
	"maps"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestChosenHasTheEffectiveSettingsThatClientsNotice(t *testing.T) {
	l := config.Layers{
		Static:        config.Static{"log.retention.hours": "9", "log.roll.hours": "24", "listeners": ":1", "group.share.delivery.count.limit": "3"}.Layer(),
		DefaultBroker: config.Static{"log.retention.ms": "-1"}.Layer(),
	}
	want := map[string]string{"log.retention.ms": "-1", "log.roll.hours": "24", "group.share.delivery.count.limit": "3"}
	if got := Chosen(l); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestADefaultCountsOnceAndOnlyForTheTopicsThatFollowIt(t *testing.T) {
	there, own := map[string]string{"log.retention.hours": "-1"}, config.Static{"retention.ms": "5"}.Layer()
	if got := CompareNodes(there, nil, map[string]config.Layer{"own": own}); got != nil {
		t.Errorf("a topic with its own config gives %v", got)
	}
	got := CompareNodes(there, nil, map[string]config.Layer{"a": config.Static{"cleanup.policy": "compact"}.Layer(), "b": nil, "c": nil})
	want := wire.Difference{Kind: NodeSetting, Topic: "b", Name: "log.retention.ms", There: "-1", Here: "604800000", Effect: wire.Deletes,
		Remedy: "gregor config set --broker-defaults log.retention.ms=-1"}
	if len(got) != 1 || got[0] != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

// CompareNodes names a topic's default by its first synonym.
func TestFirstSynonymsAreBrokerKeysInTheSameUnit(t *testing.T) {
	for _, key := range config.TopicKeys() {
		if Noticed(key.Name) && key.Synonyms != nil && (config.BrokerKey(key.Synonyms[0].Name) == nil || key.Synonyms[0].Scale != 1) {
			t.Errorf("%s has the synonyms %v", key.Name, key.Synonyms)
		}
	}
}
