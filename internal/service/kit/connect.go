package kit

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// Dial connects to a broker.
type Dial func(ctx context.Context, network, host string) (net.Conn, error)

// Connect returns a new client for a cluster.
type Connect func(...kgo.Opt) (*kgo.Client, error)

// Clients returns a function that creates clients for the cluster that has a broker at address. The clients discover
// new topics within 50 ms. If dial is nil, they use plain TCP connections.
//
// By default, franz-go takes a connection that closes before its first response for wrong TLS or SASL settings, and fails
// the request and the buffered records. These clients have no such settings, so the broker has stopped, and they retry.
func Clients(address string, dial Dial) Connect {
	own := []kgo.Opt{kgo.SeedBrokers(address), kgo.MetadataMinAge(50 * time.Millisecond), kgo.AlwaysRetryEOF()}
	return func(options ...kgo.Opt) (*kgo.Client, error) {
		if dial == nil {
			return NewClient(slices.Concat(own, options)...)
		}
		return kgo.NewClient(slices.Concat(own, transfer.Options(dial), options)...)
	}
}

// As returns a function that creates clients with the given client id.
func (connect Connect) As(id string) Connect {
	return func(options ...kgo.Opt) (*kgo.Client, error) {
		return connect(append([]kgo.Opt{kgo.ClientID(id)}, options...)...)
	}
}

// OwnClients is the prefix of the client ids that nodes use. The console does not count them as clients.
const OwnClients = "gregor-"

// Named returns the options by which a command tells the brokers its client id, and its version of Gregor (KIP-511).
func Named(id, version string) []kgo.Opt {
	return []kgo.Opt{kgo.ClientID(id), kgo.SoftwareNameAndVersion("gregor", version)}
}

// Access has what a library needs to make its own clients for a cluster.
type Access struct {
	Brokers []string
	Options []kgo.Opt
}

// AccessThrough returns the access that Clients gives.
func AccessThrough(address string, dial Dial) Access {
	access := Access{Brokers: []string{address}, Options: []kgo.Opt{kgo.AlwaysRetryEOF()}}
	if dial != nil {
		access.Options = append(access.Options, kgo.Dialer(dial))
	}
	return access
}
