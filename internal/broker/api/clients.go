package api

import (
	"maps"
	"strings"
	"sync"
)

// Client describes a client program that is connected to this node.
type Client struct {
	Software, Version string // as reported in ApiVersions (KIP-511)
	ID, Host          string
}

// clientCounts counts the connections of each client.
type clientCounts struct {
	mu     sync.Mutex
	counts map[Client]int
}

// Clients returns the number of open connections of each client.
func (a *API) Clients() map[Client]int {
	a.clients.mu.Lock()
	defer a.clients.mu.Unlock()
	return maps.Clone(a.clients.counts)
}

func (c *clientCounts) add(client Client, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[Client]int{}
	}
	if c.counts[client] += n; c.counts[client] == 0 {
		delete(c.counts, client)
	}
}

// clientText returns a truncated copy of a string that a client has sent.
func clientText(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), 64)], ""))
}

// list adds the connection to the counts that Clients returns. It is called for the first request, other than
// ApiVersions, that a client sends on the connection.
func (s *session) list(id []byte) {
	if s.listed = true; s.forwarded || s.peer.RemotePort == 0 { // the session has no connection of its own
		return
	}
	s.counts, s.client = true, Client{clientText(s.telemetry.software), clientText(s.telemetry.softwareVersion),
		clientText(string(id)), s.peer.RemoteHost}
	s.api.clients.add(s.client, 1)
}
