package host

import (
	"net"
	"testing"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
)

func TestAdvertisedAddress(t *testing.T) {
	for text, want := range map[string]string{"": "10.0.0.7", "example.org:1": "example.org", "OUT://example.org:1": "10.0.0.7", "IN://in.example.org:1": "in.example.org"} {
		all, err := setup.Advertised(config.Layers{Static: config.Static{"advertised.listeners": text}.Layer()})
		if err != nil {
			t.Fatal(err)
		}
		p := &ports{advertised: all}
		if host, _ := p.advertise(server.Peer{Listener: "IN", LocalHost: "10.0.0.7", LocalPort: 9092}); host != want {
			t.Errorf("%q: advertised %s, want %s", text, host, want)
		}
	}
}

func TestOwnAddress(t *testing.T) {
	p := &ports{addresses: []net.Addr{&net.TCPAddr{IP: net.IPv4zero, Port: 9092}, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9093}}}
	for address, want := range map[peer.Address]bool{ // any order
		{Host: "127.0.0.1", Port: 9092}: true, {Host: "127.0.0.2", Port: 9092}: true, {Host: "192.0.2.1", Port: 9092}: false,
		{Host: "127.0.0.1", Port: 9093}: true, {Host: "127.0.0.2", Port: 9093}: false, {Host: "127.0.0.1", Port: 9094}: false,
	} {
		if got := p.ownAddress(address); got != want {
			t.Errorf("%s: %v", address, got)
		}
	}
}
