package continuous

import "testing"

func TestSmallQueriesFitAndLeaveACache(t *testing.T) {
	for _, c := range []struct {
		node    int64
		stores  string
		queries int64
	}{{512 * mib, "32", 10}, {4096 * mib, "8", 300}, {24576 * mib, "8", 1800}} {
		memory := Memory(c.node / 4)
		if needed := c.queries * Reservation(map[string]string{storesOption: c.stores}); needed > memory.Reservable() {
			t.Errorf("%+v: the queries need %d of %d bytes", c, needed, memory.Reservable())
		}
		cache := memory.Stores(memory.Reservable())
		if cache < 16*mib || cache+memory.Buffers()+memory.Reservable() > int64(memory) {
			t.Errorf("%+v: a full worker has a cache of %d bytes", c, cache)
		}
	}
}
