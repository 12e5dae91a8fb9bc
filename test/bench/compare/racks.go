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

// inRacks reports whether each node is in a rack of its own. The other nodes then reach it through a relay. Clients do not.
func (c config) inRacks() bool { return c.onVolumes() && c.nodes() > 1 }

// rackSettings returns the settings with which a node is in its own rack, and reaches the others through their relays.
func rackSettings(n *node) []string {
	return []string{"broker.rack=rack-" + strconv.Itoa(n.id), "inter.broker.listener.name=RACKS"}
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
