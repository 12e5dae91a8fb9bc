package host

import (
	"fmt"
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

func TestLimitsOfAddresses(t *testing.T) {
	for _, c := range []struct{ perIP, overrides, want string }{
		{"0", "", "0 false, 0 false, 0 problems"},
		{"5", "", "5 true, 5 true, 0 problems"},
		{"0", "127.0.0.1:7", "7 true, 0 true, 0 problems"},
		{"2147483647", " [0:0:0:0:0:0:0:1]:3 ,", "0 false, 3 true, 0 problems"},
		{"0", "localhost:7,::1:7", "7 true, 7 true, 0 problems"},
		{"0", "127.0.0.1", "0 true, 0 true, 1 problems"},
	} {
		cache := limitCache{current: new(connectionLimits)}
		static := config.Static{config.MaxConnectionsPerIP: c.perIP, config.ConnectionOverrides: c.overrides}
		cache.addAddressLimits(config.Layers{Static: static.Layer()}, metadata.Empty())
		of := func(address string) string { return fmt.Sprint(cache.current.OfAddress(address)) }
		if got := fmt.Sprintf("%s, %s, %d problems", of("127.0.0.1"), of("::1"), len(cache.current.problems)); got != c.want {
			t.Errorf("%s and %q: %s", c.perIP, c.overrides, got)
		}
	}
}

func TestLimitsOfListeners(t *testing.T) {
	static := config.Static{"max.connections": "50", "max.connection.creation.rate": "0",
		"listener.name.out.max.connections": "0", "listener.name.in.max.connection.creation.rate": "9"}
	limits := listenerLimits(config.Layers{Static: static.Layer()}, []string{"IN", "OUT"})
	if got := fmt.Sprint(limits.Connections, limits.Rates); got != "map[:50 OUT:0] map[IN:9]" {
		t.Error(got)
	}
}
