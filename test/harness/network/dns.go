package network

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"golang.org/x/net/dns/dnsmessage"
)

// DNS is a name server whose answers can be stale, wrong or missing. It is safe for concurrent use.
type DNS struct {
	Host *Host // cut a host off from it to make the server silent for that host only

	socket net.PacketConn

	mu      sync.Mutex
	records map[string][]netip.Addr
	pinned  map[string][]netip.Addr // takes precedence over records
	silent  bool
	turn    int // rotates the addresses of a name
}

// StartDNS starts a name server on a new host.
func (n *Network) StartDNS() (*DNS, error) {
	host, err := n.Add()
	if err != nil {
		return nil, err
	}
	d := &DNS{Host: host, records: map[string][]netip.Addr{}, pinned: map[string][]netip.Addr{}}
	err = host.Run(func() (err error) {
		d.socket, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(host.Address(), 53)))
		return err
	})
	if err != nil {
		return nil, err
	}
	go d.serve()
	return d, nil
}

// Close stops the server.
func (d *DNS) Close() { _ = d.socket.Close() }

// Set sets the true addresses of a name. A name without addresses does not exist.
func (d *DNS) Set(name string, addresses ...netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.records[name] = addresses
}

// Pin makes the server answer with the given addresses until Heal, whatever the true ones are.
func (d *DNS) Pin(name string, addresses ...netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pinned[name] = addresses
}

// Freeze pins each name that has been set to its present answer, so that later changes leave it stale.
func (d *DNS) Freeze() {
	d.mu.Lock()
	defer d.mu.Unlock()
	frozen := maps.Clone(d.records)
	maps.Copy(frozen, d.pinned)
	d.pinned = frozen
}

// Silence makes the server ignore all queries until Heal.
func (d *DNS) Silence() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.silent = true
}

// Heal makes the server answer with the true addresses.
func (d *DNS) Heal() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.silent = false
	clear(d.pinned)
}

// Lookup returns what the server would answer to a query, and whether it would answer at all.
func (d *DNS) Lookup(name string) (addresses []netip.Addr, answers bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	addresses, pinned := d.pinned[name]
	if !pinned {
		addresses = d.records[name]
	}
	if d.silent || len(addresses) == 0 {
		return nil, !d.silent
	}
	d.turn++
	first := d.turn % len(addresses)
	return slices.Concat(addresses[first:], addresses[:first]), true
}

func (d *DNS) serve() {
	packet := make([]byte, packetSize)
	for {
		size, client, err := d.socket.ReadFrom(packet)
		if err != nil {
			return
		}
		if response := d.answer(packet[:size]); response != nil {
			_, _ = d.socket.WriteTo(response, client) // the client asks again
		}
	}
}

// answer returns the response to a query, or nil if there is none.
func (d *DNS) answer(packet []byte) []byte {
	var query dnsmessage.Message
	if query.Unpack(packet) != nil || len(query.Questions) != 1 {
		return nil
	}
	question := query.Questions[0]
	addresses, answers := d.Lookup(strings.ToLower(strings.TrimSuffix(question.Name.String(), ".")))
	if !answers {
		return nil
	}
	response := dnsmessage.Message{
		Header:    dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true, RecursionAvailable: true},
		Questions: query.Questions,
	}
	if len(addresses) == 0 {
		response.RCode = dnsmessage.RCodeNameError
	}
	if question.Type == dnsmessage.TypeA {
		for _, address := range addresses {
			response.Answers = append(response.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class},
				Body:   &dnsmessage.AResource{A: address.As4()},
			})
		}
	}
	packed, _ := response.Pack() // nil if it fails
	return packed
}
