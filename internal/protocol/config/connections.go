package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The keys that limit connections. The first two can also be set for a listener.
const (
	MaxConnections      = "max.connections"
	MaxConnectionRate   = "max.connection.creation.rate"
	MaxConnectionsPerIP = "max.connections.per.ip"
	ConnectionOverrides = "max.connections.per.ip.overrides"
)

// limitsListener reports whether a key limits the connections of one listener.
func limitsListener(name string) bool {
	listener, key := SplitListenerKey(name)
	return listener != "" && (key == MaxConnections || key == MaxConnectionRate) && name == ListenerKey(listener, key)
}

// ListenerKey returns the name under which a key is set for one listener.
func ListenerKey(listener, key string) string {
	return listenerPrefix + strings.ToLower(listener) + "." + key
}

// LimitsConnectionsBelow reports whether the node, one of its listeners or an address may have fewer than n connections.
func (l Layers) LimitsConnectionsBelow(n int) bool {
	keys := []string{MaxConnections, MaxConnectionsPerIP}
	for _, listener := range append(l.List("listeners"), l.String("inter.broker.listener.name")) {
		if name, _, _ := strings.Cut(listener, "://"); name != "" {
			keys = append(keys, ListenerKey(name, MaxConnections))
		}
	}
	return slices.ContainsFunc(keys, func(name string) bool {
		key := StoredKey(name)
		if key == nil {
			return false
		}
		limit, err := strconv.Atoi(strings.TrimSpace(l.Get(key, false)))
		return err == nil && limit < n
	})
}

// ParseConnectionOverrides returns the limits in a value of ConnectionOverrides, by host name or IP address. With an error, it
// still returns the valid ones.
func ParseConnectionOverrides(value string) (limits map[string]int, err error) {
	limits = map[string]int{}
	for _, entry := range SplitList(value) {
		if entry == "" {
			continue
		}
		colon := strings.LastIndex(entry, ":")
		limit, notNumber := strconv.Atoi(strings.TrimSpace(entry[colon+1:]))
		if colon <= 0 || notNumber != nil || limit < 0 {
			err = fmt.Errorf("invalid entry %.100q in %s: use HOST:COUNT, such as 10.0.0.7:200", entry, ConnectionOverrides)
			continue
		}
		limits[strings.Trim(entry[:colon], " []")] = limit
	}
	return limits, err
}
