package config

import "testing"

func TestFetchesFromFollowers(t *testing.T) {
	const selector = "replica.selector.class"
	for _, c := range []struct {
		static       Static
		inNew, inOld bool
	}{
		{Static{}, true, false},
		{Static{selector: ""}, true, false},
		{Static{selector: rackAwareSelector}, true, true},
		{Static{selector: "org.apache.kafka.common.replica.LeaderSelector"}, false, false},
		{Static{FetchFromFollower: "true"}, true, true},
		{Static{FetchFromFollower: "false", selector: rackAwareSelector}, false, false},
	} {
		l := Layers{Static: c.static.Layer()}
		if inNew, inOld := l.FetchesFromFollowers(true), l.FetchesFromFollowers(false); inNew != c.inNew || inOld != c.inOld {
			t.Errorf("%v: %t in a new cluster, and %t in an older one", c.static, inNew, inOld)
		}
	}
}
