package main

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/test/harness/relay"
)

// betweenRacks is the round trip between two nodes in different racks.
const betweenRacks = time.Millisecond

// These are added to a node's port for its other ports.
const controllerPort, replicationPort, relayPort = 100, 200, 300

// inRacks reports whether each node is in a rack of its own. The other nodes then reach it through a relay. Clients do not.
func (c config) inRacks() bool { return c.onVolumes() && c.nodes() > 1 }

func (n *node) addrAt(offset int) string { return "127.0.0.1:" + strconv.Itoa(n.port+offset) }

// rackSettings returns the settings with which a node advertises its relay to the other nodes.
func (s system) rackSettings(n *node) []string {
	listeners := fmt.Sprintf("PLAINTEXT://%s,RACKS://%s", n.Address, n.addrAt(replicationPort))
	protocols := "PLAINTEXT:PLAINTEXT,RACKS:PLAINTEXT"
	if s.jvm() {
		listeners += ",CONTROLLER://" + n.addrAt(controllerPort)
		protocols += ",CONTROLLER:PLAINTEXT"
	}
	return []string{
		"broker.rack=rack-" + strconv.Itoa(n.id), "inter.broker.listener.name=RACKS",
		"listeners=" + listeners, "listener.security.protocol.map=" + protocols,
		fmt.Sprintf("advertised.listeners=PLAINTEXT://%s,RACKS://%s", n.Address, n.addrAt(relayPort)),
	}
}

// startRelays starts a relay in front of each node.
func (c *cluster) startRelays() error {
	for _, n := range c.nodes {
		listener, err := net.Listen("tcp", n.addrAt(relayPort))
		if err != nil {
			return fmt.Errorf("start the relay of node %d: %w", n.id, err)
		}
		c.relays = append(c.relays, listener)
		go relay.Serve(listener, n.addrAt(replicationPort), betweenRacks)
	}
	return nil
}
