package main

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
	packetSize = 1500
	// maxDelayed limits how many packets can be delayed at once. Beyond that, the forwarder drops new packets, like a
	// switch whose queue is full.
	maxDelayed = 20_000
)

// forwarder forwards IPv4 packets between the endpoints' TUN devices. It delays, drops and duplicates them according to
// the faults on the link from the sender to the receiver.
type forwarder struct {
	devices  []io.ReadWriter
	endpoint map[netip.Addr]int // index in devices, by address

	mu    sync.Mutex
	links [][]link // the faults in each direction, by sender and receiver
	rand  *rand.Rand

	delayed                            atomic.Int64
	forwarded, lost, duplicated, atCut atomic.Int64
	reading                            sync.WaitGroup
}

func newForwarder(devices []io.ReadWriter, addresses []netip.Addr, random *rand.Rand) *forwarder {
	f := &forwarder{devices: devices, endpoint: map[netip.Addr]int{}, rand: random}
	for i, address := range addresses {
		f.endpoint[address] = i
		f.links = append(f.links, make([]link, len(devices)))
	}
	return f
}

func (f *forwarder) set(from, to int, l link) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.links[from][to] = l
}

func (f *forwarder) heal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, links := range f.links {
		clear(links)
	}
}

// clients returns the index of the endpoint that the clients use, which is the last endpoint.
func (f *forwarder) clients() int { return len(f.devices) - 1 }

func (f *forwarder) String() string {
	return fmt.Sprintf("packets        %d forwarded, %d lost, %d duplicated, %d dropped on cut links",
		f.forwarded.Load(), f.lost.Load(), f.duplicated.Load(), f.atCut.Load())
}

// start forwards packets until all devices are closed.
func (f *forwarder) start() {
	for from := range f.devices {
		f.reading.Add(1)
		go func() {
			defer f.reading.Done()
			packet := make([]byte, packetSize)
			for {
				size, err := f.devices[from].Read(packet)
				if err != nil {
					return
				}
				f.forward(from, packet[:size])
			}
		}()
	}
}

// forward forwards a packet. It does not retain the slice.
func (f *forwarder) forward(from int, packet []byte) {
	if len(packet) < 20 || packet[0]>>4 != 4 {
		return // not an IPv4 packet, for example IPv6 neighbor discovery
	}
	to, known := f.endpoint[netip.AddrFrom4([4]byte(packet[16:20]))]
	if !known {
		return
	}
	f.mu.Lock()
	l := f.links[from][to]
	lost := l.loss > 0 && f.rand.Float64() < l.loss
	copies := 1
	if l.duplicate > 0 && f.rand.Float64() < l.duplicate {
		copies = 2
	}
	var delays [2]time.Duration
	for i := range copies {
		delays[i] = l.delay
		if l.jitter > 0 {
			delays[i] += time.Duration(f.rand.Int64N(int64(l.jitter)))
		}
	}
	f.mu.Unlock()
	switch {
	case l.cut:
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
			_, _ = f.devices[to].Write(packet) // a full device drops the packet, as networks do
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
			_, _ = f.devices[to].Write(delayed)
		})
	}
}
