package host

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// connectionUse returns how far the node is from each limit on connections that is set.
func (h *Host) connectionUse() (all []wire.Limit) {
	limits, use := h.connectionLimits(), h.Server.Occupancy()
	culprit := h.describeAddress(use, keyOfHighest(use.ByAddress))
	for _, listener := range slices.Sorted(maps.Keys(limits.Connections)) {
		l := limitOfListener(listener, "connections", "connections", config.MaxConnections)
		l.Used, l.Max = int64(use.ByListener[listener]), int64(limits.Connections[listener])
		l.Effect = "At the limit, the node rejects new clients." + culprit
		if listener == server.AllListeners && l.Max == int64(filesForClients()) {
			l.Remedy = "Stop any client that leaks connections, or restart the node with more open files, half of which bound max.connections."
		}
		all = append(all, l)
	}
	for _, listener := range slices.Sorted(maps.Keys(limits.Rates)) {
		l := limitOfListener(listener, "delayed_connections", "connections that wait for the creation rate", config.MaxConnectionRate)
		rate := float64(limits.Rates[listener])
		l.Used, l.Max = int64(rate*max(time.Until(use.Booked[listener]), 0).Seconds()), int64(rate*server.MaxRateDelay.Seconds())
		l.Effect = "At the limit, the node rejects new clients." + culprit
		all = append(all, l)
	}
	slow, maxSlow := h.Server.SlowAttempts()
	all = append(all, wire.Limit{Name: "slow_logins", What: "unfinished handshakes and logins", Used: int64(slow), Max: int64(maxSlow),
		Effect: "At the limit, the node closes the oldest of them." + culprit,
		Remedy: "Start fewer clients at once, or restart the node with more memory and open files."})
	return append(all, h.fullestAddress(&limits.Limits, use)...)
}

func limitOfListener(listener, name, what, key string) wire.Limit {
	if listener != server.AllListeners {
		name += "/" + listener
		what += " on listener " + listener
		key = config.ListenerKey(listener, key)
	}
	return wire.Limit{Name: name, What: what, Remedy: connectionRemedy(key)}
}

func connectionRemedy(key string) string {
	return "Stop any client that leaks connections, or raise " + key + ` with "gregor config set".`
}

// fullestAddress returns the limit of the address that has used the largest share of it, if any has one.
func (h *Host) fullestAddress(limits *server.Limits, use server.Occupancy) []wire.Limit {
	percents := map[string]int{}
	for address, open := range use.ByAddress { // any order
		if limit, _ := limits.OfAddress(address); limit > 0 {
			percents[address] = 100 * open / limit
		}
	}
	if len(percents) == 0 {
		return nil
	}
	address, key := keyOfHighest(percents), config.MaxConnectionsPerIP
	if _, overridden := limits.Overrides[address]; overridden {
		key = config.ConnectionOverrides
	}
	limit, _ := limits.OfAddress(address)
	return []wire.Limit{{Name: "connections_per_address", What: "connections from one address",
		Used: int64(use.ByAddress[address]), Max: int64(limit), Remedy: connectionRemedy(key),
		Effect: "At the limit, the node rejects new clients from that address." + h.describeAddress(use, address)}}
}

// describeAddress returns a sentence about an address's connections, after a space.
func (h *Host) describeAddress(use server.Occupancy, address string) string {
	if address == "" {
		return ""
	}
	byID := map[string]int{}
	for client, n := range h.Node.API.Clients() { // any order
		if client.Host == address {
			byID[wire.FoldClientID(client.ID)] += n
		}
	}
	text := fmt.Sprintf(" The address %s has %d of the node's connections", address, use.ByAddress[address])
	if id := keyOfHighest(byID); 2*byID[id] > use.ByAddress[address] {
		text += fmt.Sprintf(", most with the client id %q", id)
	}
	return text + "."
}

// keyOfHighest returns "" for an empty map.
func keyOfHighest(values map[string]int) (key string) {
	highest := -1
	for k, v := range values { // any order
		if v > highest || v == highest && k < key {
			key, highest = k, v
		}
	}
	return key
}
