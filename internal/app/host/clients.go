package host

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// ClientsAsNode returns a function that creates Kafka clients for this cluster. The clients authenticate as this node.
func (l *Link) ClientsAsNode() kit.Connect {
	return kit.Clients(l.Own, l.DialAsNode)
}

// DialAsNode connects one of this node's internal Kafka clients to a broker. The connection identifies the client as a
// node.
func (l *Link) DialAsNode(ctx context.Context, _, host string) (net.Conn, error) {
	to, err := node.ParseAddress(host)
	if err != nil {
		return nil, err
	}
	return l.peers.Dial(ctx, to)
}

// DialAs connects to a broker with the permissions of a client that this node has authenticated.
func (l *Link) DialAs(client auth.Identity, address string) kit.Dial {
	return func(ctx context.Context, network, host string) (net.Conn, error) {
		conn, err := l.DialAsNode(ctx, network, host)
		if err != nil {
			return nil, err
		}
		_ = conn.SetDeadline(time.Now().Add(peer.DialTimeout))
		_, err = conn.Write(wire.AppendRequest(nil, 0, wire.NodeClientID, &wire.ActAsRequest{Principal: client.Encode(), RemoteHost: address}))
		if err == nil {
			// Discarding the frame reader loses no buffered data: the node sends nothing more until the next request.
			_, err = wire.NewFrameReader(conn).Next()
		}
		if err != nil {
			_ = conn.Close()
			return nil, fmt.Errorf("node %s rejected an HTTP client; it may be running an older version: %w", host, err)
		}
		return conn, conn.SetDeadline(time.Time{})
	}
}

// ForwardHTTP forwards an HTTP client's request to another node, on the connection for the given class.
func (l *Link) ForwardHTTP(ctx context.Context, to peer.Address, class peer.Class, r *wire.RegistryRequest) (*wire.RegistryResponse, error) {
	type result struct {
		response kmsg.Response
		err      error
	}
	answered := make(chan result, 1)
	l.peers.Call(to, class, r, func(response kmsg.Response, err error) { answered <- result{response, err} })
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case a := <-answered:
		response, _ := a.response.(*wire.RegistryResponse)
		return response, a.err
	}
}
