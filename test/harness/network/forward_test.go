package network

import (
	"math/rand/v2"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorhq/gregor/test/harness/bubble"
)

// fakeDevice keeps the packets that are written to it.
type fakeDevice struct {
	mu      sync.Mutex
	packets [][]byte
}

func (d *fakeDevice) Write(packet []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.packets = append(d.packets, append([]byte(nil), packet...))
	return len(packet), nil
}

func TestForwarderAppliesLinkFaults(t *testing.T) {
	for _, test := range []struct {
		name        string
		link        Link
		after       time.Duration
		least, most int // packets delivered, out of 1000 sent
	}{
		{"without faults", Link{}, 0, 1000, 1000},
		{"cut", Link{Cut: true}, time.Hour, 0, 0},
		{"10% loss", Link{Loss: 0.1}, 0, 850, 950},
		{"10% duplicates", Link{Duplicate: 0.1}, 0, 1050, 1150},
		{"before the delay", Link{Delay: time.Second, Jitter: time.Second}, 999 * time.Millisecond, 0, 0},
		{"during the jitter", Link{Delay: time.Second, Jitter: time.Second}, 1500 * time.Millisecond, 400, 600},
		{"after the delay", Link{Delay: time.Second, Jitter: time.Second}, 2 * time.Second, 1000, 1000},
	} {
		t.Run(test.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				from, to := &fakeDevice{}, &fakeDevice{}
				addresses := []netip.Addr{netip.MustParseAddr("10.77.0.1"), netip.MustParseAddr("10.77.0.2")}
				f := newForwarder(rand.New(rand.NewPCG(1, 1)))
				sender, receiver := &Host{}, &Host{}
				f.ports[addresses[0]], f.ports[addresses[1]] = port{sender, from}, port{receiver, to}
				f.Set(sender, receiver, test.link)
				packet := make([]byte, 100)
				packet[0] = 4<<4 | 5
				copy(packet[16:], addresses[1].AsSlice())
				for range 1000 {
					f.forward(sender, packet)
				}
				time.Sleep(test.after)
				synctest.Wait()
				to.mu.Lock()
				got := len(to.packets)
				to.mu.Unlock()
				if got < test.least || got > test.most {
					t.Errorf("got %d packets, want %d to %d", got, test.least, test.most)
				}
				copy(packet[16:], addresses[0].AsSlice())
				if f.forward(receiver, packet); len(from.packets) != 1 {
					t.Error("the fault also affects the reverse direction")
				}
				time.Sleep(time.Hour)
			})
		})
	}
}
