package main

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/network"
)

const (
	// roundTrip is the latency between the distant producer and the node.
	roundTrip = 2 * time.Millisecond

	leaderID, followerID     = 0, 1
	leaderPort, followerPort = 9092, 9093
)

// site is the private network of a cell, and the node's follower.
type site struct {
	network  *network.Network
	local    *network.Host // has both nodes, and all clients but the distant producer
	distant  *network.Host
	follower *harness.Broker // has no memory limit
}

// moveToSite makes the node start in a new site.
func (n *node) moveToSite(secure bool) (err error) {
	s := &site{network: network.New(0), follower: harness.NewBroker(*program, filepath.Join(n.home, "follower"))}
	n.site = s
	if s.local, err = s.network.Add(); err != nil {
		return err
	}
	if s.distant, err = s.network.Add(); err != nil {
		return err
	}
	// TCP feels only the sum of both directions. Delayed packets can overtake each other, so the direction of the
	// acknowledgements has all the delay.
	s.network.Set(s.local, s.distant, network.Link{Delay: roundTrip})

	s.place(n.Broker, leaderID, leaderPort)
	s.place(s.follower, followerID, followerPort)
	s.follower.LogFile = filepath.Join(n.home, "follower.log")
	s.follower.Flags = append(s.follower.Flags, "--join", n.Address)
	if secure {
		s.follower.Flags = append(s.follower.Flags, "--authority", filepath.Dir(n.settings()))
	} else {
		n.Flags = append(n.Flags, "--insecure")
	}
	return nil
}

func (s *site) place(b *harness.Broker, id int, port uint16) {
	b.Address = netip.AddrPortFrom(s.local.Address(), port).String()
	b.Wrapper = append(b.Wrapper, s.local.Enter()...)
	b.Dial = s.local.Dial
	b.Flags = append(b.Flags, "--node-id", fmt.Sprint(id))
	// All load has to stay on the limited node.
	b.Set("auto.replica.rebalance.enable=false", "auto.leader.rebalance.enable=false")
}

func (s *site) close() {
	s.follower.Process.Kill()
	s.network.Close()
}
