package config

import (
	"testing"
	"time"
)

func TestParseOffsetReset(t *testing.T) {
	for text, want := range map[string]time.Duration{"PT1H": time.Hour, "P2DT3M": 48*time.Hour + 3*time.Minute,
		"pt0.5s": time.Second / 2,
		"":       -1, "P": -1, "PT": -1, "P1H": -1, "PT-1H": -1, "PT1M1H": -1, "1h": -1, "PTS": -1, "P99999999D": -1} {
		if got, ok := ParseOffsetReset("by_duration:" + text); ok != (want >= 0) || ok && got.Age != want {
			t.Errorf("%q: got %v, %v", text, got.Age, ok)
		}
	}
}

func TestGroupValuesStayWithinBrokersBounds(t *testing.T) {
	broker := Layers{Static: Static{"group.share.max.delivery.count.limit": "7",
		"group.share.record.lock.duration.ms": "2000"}.Layer()}
	g := Group{Own: Static{"share.delivery.count.limit": "9"}.Layer(), Broker: broker}
	if limit, lock := g.Int("share.delivery.count.limit"), g.Int("share.record.lock.duration.ms"); limit != 7 ||
		lock != 2000 {
		t.Errorf("got limit %d and lock duration %d", limit, lock)
	}
	for name, value := range map[string]string{"share.delivery.count.limit": "8", "share.auto.offset.reset": "none",
		"errors.deadletterqueue.topic.name": "__x", "share.isolation.level": "all"} {
		if CheckGroupChange(name, value, broker) == nil {
			t.Errorf("%s=%s was accepted", name, value)
		}
	}
}
