package main

import (
	"strconv"
	"strings"
)

// These are added to a node's port for its other ports.
const controllerPort, replicationPort, relayPort, tlsPort = 100, 200, 300, 400

func (n *node) addrAt(offset int) string { return "127.0.0.1:" + strconv.Itoa(n.port+offset) }

// listener is one of a node's ports.
type listener struct {
	name, protocol string
	address        string
	advertised     string // "" for Kafka's controller
}

// listeners returns a node's listeners. The first has no TLS; the benchmark creates and deletes topics through it.
func (s system) listeners(c config, n *node) []listener {
	all := []listener{{"PLAINTEXT", "PLAINTEXT", n.Address, n.Address}}
	if s.tls {
		all = append(all, listener{"SSL", "SSL", n.addrAt(tlsPort), n.addrAt(tlsPort)})
	}
	betweenNodes := "PLAINTEXT"
	if s.tlsBetweenNodes(c) {
		betweenNodes = "SSL"
	}
	if c.inRacks() {
		all = append(all, listener{"RACKS", betweenNodes, n.addrAt(replicationPort), n.addrAt(relayPort)})
	}
	if s.jvm() {
		all = append(all, listener{"CONTROLLER", betweenNodes, n.controllerAddr(c), ""})
	}
	return all
}

// controllerAddr returns the address of a Kafka node's controller.
func (n *node) controllerAddr(c config) string {
	if c.nodes() == 1 {
		return n.addrAt(1)
	}
	return n.addrAt(controllerPort)
}

func (s system) tlsBetweenNodes(c config) bool { return s.tls && c.inRacks() }

// namesListeners reports whether a node needs listenerSettings, because it has more than the usual listeners.
func (s system) namesListeners(c config) bool { return s.tls || c.inRacks() }

// listenerSettings returns the settings for a node's listeners, and for their certificates.
func (s system) listenerSettings(c config, n *node) (settings []string) {
	var addresses, advertised, protocols []string
	for _, l := range s.listeners(c, n) {
		addresses = append(addresses, l.name+"://"+l.address)
		protocols = append(protocols, l.name+":"+l.protocol)
		if l.advertised != "" {
			advertised = append(advertised, l.name+"://"+l.advertised)
		}
		// Gregor's nodes always show each other their certificates, so Kafka's do too.
		authenticatesNodes := l.protocol == "SSL" && l.name != "SSL"
		if authenticatesNodes {
			settings = append(settings, "listener.name."+strings.ToLower(l.name)+".ssl.client.auth=required")
		}
	}
	settings = append(settings,
		"listeners="+strings.Join(addresses, ","),
		"advertised.listeners="+strings.Join(advertised, ","),
		"listener.security.protocol.map="+strings.Join(protocols, ","))
	if s.tls {
		settings = append(settings, "ssl.keystore.type=PEM", "ssl.keystore.location="+c.keystore(n.id))
	}
	if s.tlsBetweenNodes(c) {
		settings = append(settings, c.trustSettings()...)
	}
	return settings
}
