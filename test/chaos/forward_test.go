package main

import (
	"io"
	"math/rand/v2"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeDevice keeps the packets that are written to it.
type fakeDevice struct {
	mu      sync.Mutex
	packets [][]byte
}

func (d *fakeDevice) Read([]byte) (int, error) { return 0, io.EOF }
func (d *fakeDevice) Write(packet []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.packets = append(d.packets, append([]byte(nil), packet...))
	return len(packet), nil
}

func TestForwarderAppliesLinkFaults(t *testing.T) {
	for _, test := range []struct {
		name        string
		link        link
		after       time.Duration
		least, most int // packets delivered, out of 1000 sent
	}{
		{"without faults", link{}, 0, 1000, 1000},
		{"cut", link{cut: true}, time.Hour, 0, 0},
		{"10% loss", link{loss: 0.1}, 0, 850, 950},
		{"10% duplicates", link{duplicate: 0.1}, 0, 1050, 1150},
		{"before the delay", link{delay: time.Second, jitter: time.Second}, 999 * time.Millisecond, 0, 0},
		{"during the jitter", link{delay: time.Second, jitter: time.Second}, 1500 * time.Millisecond, 400, 600},
		{"after the delay", link{delay: time.Second, jitter: time.Second}, 2 * time.Second, 1000, 1000},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				from, to := &fakeDevice{}, &fakeDevice{}
				addresses := []netip.Addr{netip.MustParseAddr("10.77.0.1"), netip.MustParseAddr("10.77.0.2")}
				f := newForwarder([]io.ReadWriter{from, to}, addresses, rand.New(rand.NewPCG(1, 1)))
				f.set(0, 1, test.link)
				packet := make([]byte, 100)
				packet[0] = 4<<4 | 5
				copy(packet[16:], addresses[1].AsSlice())
				for range 1000 {
					f.forward(0, packet)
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
				if f.forward(1, packet); len(from.packets) != 1 {
					t.Error("the fault also affects the reverse direction")
				}
				time.Sleep(time.Hour)
			})
		})
	}
}
