package network

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// packetSize is that of a cloud's network. Each packet costs two system calls here. At 1,500 bytes, a busy machine
	// forwards only a few megabytes a second, and a test times the forwarder instead of the nodes.
	packetSize = 9000
	// maxQueued is how many of a host's packets can wait for the forwarder. With the kernel's default of 500, a link without
	// faults loses packets in bursts.
	maxQueued = 10_000
	// maxDelayed limits how many packets can be delayed at once. Beyond that, the forwarder drops new packets, like a
	// switch whose queue is full.
	maxDelayed = 20_000
)

// Link describes the faults in one direction between two hosts.
type Link struct {
	Cut             bool
	Delay, Jitter   time.Duration
	Loss, Duplicate float64 // probabilities
}

// forwarder forwards IPv4 packets between the hosts' TUN devices. It delays, drops and duplicates them according to
// the faults on the link from the sender to the receiver. Packets to an address that no host has vanish.
type forwarder struct {
	mu       sync.Mutex
	ports    map[netip.Addr]port
	links    map[[2]*Host]Link // by sender and receiver
	isolated map[*Host]bool
	rand     *rand.Rand

	delayed                            atomic.Int64
	forwarded, lost, duplicated, atCut atomic.Int64
}

// port is where the packets to an address go.
type port struct {
	host   *Host
	device io.Writer
}

func newForwarder(random *rand.Rand) *forwarder {
	return &forwarder{ports: map[netip.Addr]port{}, links: map[[2]*Host]Link{}, isolated: map[*Host]bool{}, rand: random}
}

// Set sets the faults that apply to packets from one host to another.
func (f *forwarder) Set(from, to *Host, l Link) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.links[[2]*Host{from, to}] = l
}

// Cut drops all packets between a host and the others, in both directions.
func (f *forwarder) Cut(host *Host, others ...*Host) {
	for _, other := range others {
		f.Set(host, other, Link{Cut: true})
		f.Set(other, host, Link{Cut: true})
	}
}

// Isolate drops all packets from and to a host.
func (f *forwarder) Isolate(host *Host) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.isolated[host] = true
}

// Heal removes the faults of all links.
func (f *forwarder) Heal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.links)
	clear(f.isolated)
}

func (f *forwarder) String() string {
	return fmt.Sprintf("%d forwarded, %d lost, %d duplicated, %d dropped on cut links",
		f.forwarded.Load(), f.lost.Load(), f.duplicated.Load(), f.atCut.Load())
}

// plug gives an address to a host's device, unless another host has it.
func (f *forwarder) plug(address netip.Addr, p port) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, taken := f.ports[address]; taken {
		return fmt.Errorf("address %v is in use", address)
	}
	f.ports[address] = p
	return nil
}

func (f *forwarder) unplug(address netip.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.ports, address)
}

// read forwards a host's packets until its device is closed.
func (f *forwarder) read(from *Host, device io.Reader) {
	packet := make([]byte, packetSize)
	for {
		size, err := device.Read(packet)
		if err != nil {
			return
		}
		f.forward(from, packet[:size])
	}
}

// forward forwards a packet. It does not retain the slice.
func (f *forwarder) forward(from *Host, packet []byte) {
	if len(packet) < 20 || packet[0]>>4 != 4 {
		return // not an IPv4 packet, for example IPv6 neighbor discovery
	}
	f.mu.Lock()
	to, known := f.ports[netip.AddrFrom4([4]byte(packet[16:20]))]
	l := f.links[[2]*Host{from, to.host}]
	cut := l.Cut || f.isolated[from] || f.isolated[to.host]
	lost := l.Loss > 0 && f.rand.Float64() < l.Loss
	copies := 1
	if l.Duplicate > 0 && f.rand.Float64() < l.Duplicate {
		copies = 2
	}
	var delays [2]time.Duration
	for i := range copies {
		delays[i] = l.Delay
		if l.Jitter > 0 {
			delays[i] += time.Duration(f.rand.Int64N(int64(l.Jitter)))
		}
	}
	f.mu.Unlock()
	switch {
	case !known:
		return
	case cut:
		f.atCut.Add(1)
		return
	case lost:
		f.lost.Add(1)
		return
	case copies > 1:
		f.duplicated.Add(1)
	}
	for _, delay := range delays[:copies] {
		f.forwarded.Add(1)
		if delay == 0 {
			_, _ = to.device.Write(packet) // a full device drops the packet, as networks do
			continue
		}
		if f.delayed.Add(1) > maxDelayed {
			f.delayed.Add(-1)
			f.lost.Add(1)
			continue
		}
		delayed := append([]byte(nil), packet...)
		time.AfterFunc(delay, func() {
			f.delayed.Add(-1)
			_, _ = to.device.Write(delayed)
		})
	}
}
