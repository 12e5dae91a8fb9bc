package daemon

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// This file contains the node's support for service managers and container platforms.

// notifySystemd sends a state notification to systemd, if systemd started this process. See sd_notify(3).
func notifySystemd(state string) error {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return nil
	}
	c, err := net.Dial("unixgram", socket)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Write([]byte(state))
	return err
}

// newAdminPassword returns the password for the admin of a new secure cluster. It reads the password from the given
// file, or generates a random one if file is "".
func newAdminPassword(file string) (string, error) {
	if file == "" {
		return rand.Text(), nil
	}
	password, err := textfile.Read(file, textfile.Password)
	if err != nil {
		return "", fmt.Errorf("read the admin's password: %w", err)
	}
	if password == "" || strings.ContainsFunc(password, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "", fmt.Errorf("invalid password in %s: use one line of printable ASCII characters", file)
	}
	return password, nil
}

// probeTime is how long a node that may create a cluster looks for an existing one.
const probeTime = 3 * time.Second

// createsCluster reports whether a node with Config.Create and an empty data directory has to create the cluster. Only
// the first node in the join setting may create it, so nodes with identical settings never create two clusters at once.
// But that node's directory may be empty because it has lost its disk. The node therefore joins instead if any other
// node answers, even if the cluster has no controller. Nodes that are still waiting to join do not answer.
func createsCluster(ctx context.Context, l config.Layers, self []metadata.Endpoint, others []peer.Address) bool {
	first, _ := node.ParseAddress(l.List("join")[0]) // the function seeds has validated the address
	isFirst := func(e metadata.Endpoint) bool { return e.Host == first.Host && e.Port == first.Port }
	if !slices.ContainsFunc(self, isFirst) {
		return false
	}
	probe, found := context.WithTimeout(ctx, probeTime)
	defer found()
	var probes sync.WaitGroup
	for _, address := range others {
		probes.Go(func() {
			for !answers(probe, address) {
				select {
				case <-probe.Done():
					return
				case <-time.After(probeTime / 10):
				}
			}
			found()
		})
	}
	probes.Wait()
	return ctx.Err() == nil && !errors.Is(probe.Err(), context.Canceled)
}

// answers reports whether a server reacts to an ApiVersions request in any way. Closing the connection counts too,
// because that is how a TLS listener reacts.
func answers(ctx context.Context, address peer.Address) bool {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address.String())
	if err != nil {
		return false
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)); err == nil {
		_, _ = c.Read(make([]byte, 1))
	}
	return ctx.Err() == nil
}
