package gregortest

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

// A Cluster is a running cluster of brokers.
type Cluster struct {
	// Brokers can be stopped and restarted one by one while the test runs.
	Brokers []*Broker
}

// StartCluster starts a cluster with the given number of brokers, which stop when the test ends. It returns when each
// broker names all others in its metadata.
//
// By default, topics have three replicas. In a cluster with fewer than three brokers, they have one replica on each
// broker. With [OnDisk], each broker uses a subdirectory of the given directory.
func StartCluster(t testing.TB, brokers int, options ...Option) *Cluster {
	t.Helper()
	c := &Cluster{}
	for i := range brokers {
		own := func(s *setup) {
			if s.memory == nil {
				s.dir = filepath.Join(s.dir, fmt.Sprintf("broker-%d", i))
			} else {
				s.memory = vfs.NewMemory()
			}
			// A cluster uses this interval anyway. With the default, no other broker could stop until the heartbeat that the
			// first one has scheduled while it was alone.
			if key := "broker.heartbeat.interval.ms"; s.keys[key] == "" {
				s.keys[key] = "100"
			}
			if i > 0 {
				s.keys["join"] = c.Brokers[0].invite()
			}
		}
		c.Brokers = append(c.Brokers, Start(t, append(slices.Clone(options), own)...))
	}
	for _, b := range c.Brokers {
		b.awaitBrokers(brokers)
	}
	return c
}

// awaitBrokers waits until the broker knows that the given number of brokers serve clients.
func (b *Broker) awaitBrokers(count int) {
	b.t.Helper()
	for deadline := time.Now().Add(time.Minute); b.servingBrokers() < count; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			b.t.Fatalf("gregortest: after a minute, the broker at %s knows only %d of %d brokers", b.Addr(), b.servingBrokers(), count)
		}
	}
}

func (b *Broker) servingBrokers() (count int) {
	for other := range b.host.Load().Node.Image().Brokers {
		if !other.Fenced {
			count++
		}
	}
	return count
}

// invite returns the address that another broker uses to join, including an invitation if the cluster is secure.
func (b *Broker) invite() string {
	b.t.Helper()
	if !b.setup.secure {
		return b.Addr()
	}
	invitation, err := host.Invite(b.setup.secrets, []string{b.Addr()})
	if err != nil {
		b.t.Fatalf("gregortest: %v", err)
	}
	return invitation
}

// Addrs returns the addresses of the running brokers, separated by commas, in the form that bootstrap.servers expects.
func (c *Cluster) Addrs() string { return strings.Join(c.Seeds(), ",") }

// Seeds returns the addresses of the running brokers. It may be called while another goroutine restarts them.
func (c *Cluster) Seeds() []string {
	var seeds []string
	for _, b := range c.Brokers {
		if d := b.host.Load(); d != nil {
			seeds = append(seeds, address(d))
		}
	}
	return seeds
}
