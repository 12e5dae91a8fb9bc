package rotation

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// Client sends commands to the node on this machine, with that node's certificate. It needs no password.
type Client struct {
	Dir  string // the node's secrets
	Node peer.Address
}

const retryDelay = 100 * time.Millisecond

// Send repeats a command until the cluster has accepted or refused it.
func (c Client) Send(ctx context.Context, command Command) (Status, error) {
	for {
		status, err := c.sendOnce(command)
		if err == nil || errors.Is(err, kafka.InvalidRequest) {
			return status, err
		}
		if errors.Is(err, kafka.UnsupportedVersion) {
			return status, errors.New("upgrade all nodes before you rotate the CA")
		}
		if !pause(ctx) {
			return status, fmt.Errorf("%w; check \"gregor status\", and repeat the command", err)
		}
	}
}

func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(retryDelay):
		return true
	}
}

// sendOnce connects anew, because the rotation changes the certificates on both ends.
func (c Client) sendOnce(command Command) (status Status, _ error) {
	sockets := peer.New(wire.NodeClientID)
	defer sockets.Close()
	sockets.Secure = func(_ peer.Address, conn net.Conn) (net.Conn, error) { return pki.ConnectToOwner(conn, c.Dir) }
	answered := make(chan error, 1)
	sockets.Call(c.Node, peer.Control, wire.NewServiceRequest(wire.RotateAuthority, command), wire.ServiceAnswer(func(s Status, err error) {
		status = s
		answered <- err
	}))
	err := <-answered
	return status, err
}

// Begin gives the node a new authority, and begins the rotation unless it has begun.
func (c Client) Begin(ctx context.Context, next *pki.Authority, leaked bool) (Status, error) {
	secrets, err := pki.OpenSecrets(c.Dir)
	if err != nil {
		return Status{}, err
	}
	if secrets.Trust().Find(next.Fingerprint()) == nil {
		if err := (offer{next, leaked}).write(c.Dir); err != nil {
			return Status{}, err
		}
	}
	status, err := c.Send(ctx, Command{Phase: metadata.RotationTrusting, New: next.Fingerprint(), Leaked: leaked})
	if errors.Is(err, kafka.InvalidRequest) {
		err = errors.Join(err, removeOffer(c.Dir, next.Fingerprint()))
	}
	return status, err
}

// Await waits until the running nodes that a function selects have reached the current phase.
func (c Client) Await(ctx context.Context, selected func(kafka.NodeID) bool) (Status, error) {
	for {
		status, err := c.Send(ctx, Command{})
		if err != nil {
			return status, err
		}
		behind := slices.IndexFunc(status.Nodes, func(n Report) bool {
			return selected(n.Node) && !n.Down && !n.Reached(status.Rotation)
		})
		if behind < 0 {
			return status, nil
		}
		if !pause(ctx) {
			return status, errBehind(status.Nodes[behind])
		}
	}
}
