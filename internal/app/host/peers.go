package host

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// Link connects this node to other nodes, using TLS where they require it.
//
// Nodes authenticate each other with certificates. If a certificate names a node (see auth.NodeIdentity), it must name
// the node that the other side expects. A certificate that names no node must contain the host name, as in Kafka.
type Link struct {
	Own string // the address at which this node reaches itself

	node       *node.Node // nil until the node is open
	peers      *peer.Sockets
	protocol   string        // the protocol of this node's inter-node listener
	identity   *pki.Identity // the certificate for inter-node connections; nil if there is no TLS listener
	settings   config.Layers
	logger     *slog.Logger
	lastNotice atomic.Int64 // when a failure was last logged, in Unix nanoseconds
}

// noticeInterval is the minimum time between two log messages about failed TLS handshakes with other nodes.
const noticeInterval = 10 * time.Second

// newPeerLink returns this node's Link, or an error if the settings call for inter-node connections that cannot
// work.
func newPeerLink(c Config, l config.Layers, p *ports, all Certificates) (*Link, error) {
	link := linkFor(c, l, p.Listeners, all)
	link.Own = peer.Address{Host: p.Endpoints[0].Host, Port: p.Endpoints[0].Port}.String()
	link.peers = peer.New(wire.NodeClientID)
	link.peers.Routes = p.inside().Routes
	link.peers.Secure = func(to peer.Address, conn net.Conn) (net.Conn, error) { return link.secure(link.node, to, conn) }
	return link, link.checkIfNeeded(c, p.Listeners)
}

// linkFor returns a Link without sockets.
func linkFor(c Config, l config.Layers, listens []setup.Listener, all Certificates) *Link {
	internal := listens[setup.ForNodes(l, listens)]
	link := &Link{protocol: internal.Protocol, identity: all[internal.Name], settings: l, logger: c.Logger}
	for _, one := range listens {
		if link.identity == nil { // other nodes may already use TLS
			link.identity = all[one.Name]
		}
	}
	return link
}

// checkIfNeeded calls check if the settings expect other nodes.
func (l *Link) checkIfNeeded(c Config, listens []setup.Listener) error {
	s, joins := l.settings, len(l.settings.List("join")) > 0
	// The block of a single Kafka broker has to name a listener for other brokers, although there are none.
	unrestricted := s.String("authorizer.class.name") == "" || s.Bool("allow.everyone.if.no.acl.found")
	if c.KafkaEnv && !setup.UsesSASL(l.protocol) && !joins && unrestricted {
		return nil
	}
	isNamed := strings.EqualFold(listens[setup.ForNodes(s, listens)].Name, s.String("inter.broker.listener.name"))
	if isNamed || s.String("security.inter.broker.protocol") != setup.Plaintext || joins {
		return l.check()
	}
	return nil
}

// check returns an error if other nodes cannot connect to this one, or if they would refuse its requests.
func (l *Link) check() error {
	if _, ok := l.certifiedNode(); ok && setup.UsesTLS(l.protocol) {
		if l.identity.Current.Load().ClientCAs == nil {
			return fmt.Errorf("listener %s: other nodes need certificates: set ssl.truststore.location to a file with the CAs that issue them", l.identity.Listener)
		}
		return nil
	}
	principal := auth.Anonymous
	authorized := l.settings.String("authorizer.class.name") != ""
	switch {
	case setup.UsesSASL(l.protocol):
		return errors.New("other nodes cannot connect to this node, because nodes do not log in: use SASL_SSL with a certificate that " +
			"has the URI gregor://CLUSTER/node/ID, or " + l.certificateAdvice())
	case l.protocol == setup.SSL:
		current := l.identity.Current.Load()
		if !authorized || current.ClientAuth == tls.RequestClientCert || current.ClientAuth == tls.NoClientCert {
			return fmt.Errorf("listener %s: other nodes cannot recognize this node's certificate: use a certificate with the URI gregor://CLUSTER/node/ID, "+
				"or %s", l.identity.Listener, l.certificateAdvice())
		}
		var err error
		if principal, err = l.certifiedUser(); err != nil {
			return err
		}
	}
	if !authorized {
		return nil
	}
	superUsers, err := auth.ParseSuperUsers(l.settings.String("super.users"))
	if err == nil && !slices.Contains(superUsers, principal) {
		err = fmt.Errorf("this node connects to other nodes as %v, which is not a super user: add %v to super.users on all nodes", principal, principal)
		if principal == auth.Anonymous {
			err = fmt.Errorf("%w, and make sure that only nodes can reach the PLAINTEXT listener", err)
		}
	}
	return err
}

// certifiedUser returns the user that this node's certificate makes it for the others.
func (l *Link) certifiedUser() (auth.Principal, error) {
	principal := auth.Anonymous
	subject, err := auth.DistinguishedName(l.identity.Current.Load().Certificates[0].Leaf.RawSubject)
	principal.Name, _ = l.identity.Rules.Apply(subject)
	return principal, err
}

// certificateAdvice returns all that nodes need to know each other by ordinary certificates.
func (l *Link) certificateAdvice() string {
	const general = "name an SSL listener with ssl.client.auth=required in inter.broker.listener.name, and add the nodes to super.users"
	if l.identity == nil {
		return general
	}
	name, protocols := l.identity.Listener, config.ListenerProtocols(l.settings.String("listener.security.protocol.map"))
	user, err := l.certifiedUser()
	if err != nil || name == setup.SASLSSL { // that is also the listener of the clients
		return general
	}
	lines := []string{"keep the listener " + name + " for nodes, with these settings and each node's user:",
		config.ListenerKey(name, "ssl.client.auth") + "=required",
		"super.users=" + strings.TrimPrefix(l.settings.String("super.users")+";"+user.String(), ";")}
	if protocols[name] != setup.SSL {
		var pairs []string
		protocols[name] = setup.SSL
		for _, listener := range slices.Sorted(maps.Keys(protocols)) {
			pairs = append(pairs, listener+":"+protocols[listener])
		}
		lines = append(lines, "listener.security.protocol.map="+strings.Join(pairs, ","), "inter.broker.listener.name="+name,
			"and without security.inter.broker.protocol, or the SASL settings of that listener")
	}
	if l.settings.String("authorizer.class.name") == "" {
		lines = append(lines, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "and with ACLs for the clients")
	}
	return strings.Join(lines, "\n  ")
}

// certifiedNode returns the identity in the inter-node certificate, if the certificate names a node.
func (l *Link) certifiedNode() (auth.NodeIdentity, bool) {
	if l.identity == nil {
		return auth.NodeIdentity{}, false
	}
	return auth.CertifiedNode(l.identity.Current.Load().Certificates[0].Leaf)
}

// secure completes the TLS handshake with another node, if that node uses TLS.
func (l *Link) secure(own *node.Node, to peer.Address, conn net.Conn) (net.Conn, error) {
	var wanted []kafka.NodeID
	protocol := setup.ProtocolIDs[l.protocol]
	if own != nil {
		newest := int64(-1)
		for _, b := range own.BrokersAt(to) {
			wanted = append(wanted, b.ID)
			for _, e := range b.Endpoints {
				// The address may have belonged to another node before, so the newest registration wins. While a
				// cluster is being secured, an address has two protocols, and this node uses TLS if it can.
				plain := e.Protocol == setup.ProtocolIDs[setup.Plaintext]
				if e.Host == to.Host && e.Port == to.Port && (b.Epoch > newest || b.Epoch == newest && plain == (l.identity == nil)) {
					newest, protocol = b.Epoch, e.Protocol
				}
			}
		}
		// Without a quorum leader, nodes cannot register new addresses, so another node may have this address by now.
		if own.Quorum().LeaderNode == kafka.NoNode {
			wanted = nil
		}
	}
	if protocol != setup.ProtocolIDs[setup.SSL] && protocol != setup.ProtocolIDs[setup.SASLSSL] {
		return conn, nil
	}
	if l.identity == nil {
		return nil, errors.New("the other node uses TLS, but this one has no TLS listener")
	}
	cluster := ""
	if own != nil {
		cluster = own.ClusterID()
	}
	secured, err := l.identity.Connect(conn, to, cluster, wanted)
	if err == nil {
		return secured, nil
	}
	// Don't log if the other node may simply have stopped, or if this node is still joining, in which case the caller
	// logs all errors.
	var network *net.OpError
	stopped := errors.Is(err, io.EOF) || errors.As(err, &network) && network.Op != "remote error"
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		err = fmt.Errorf("%w, or its certificate is not trusted: %w", peer.ErrOtherCluster, err)
	}
	if err = fmt.Errorf("TLS handshake: %w", err); stopped {
		return nil, err
	}
	if err = fmt.Errorf("%w: %w", peer.ErrRefused, err); own == nil {
		return nil, err
	}
	if now, last := time.Now().UnixNano(), l.lastNotice.Load(); now-last > int64(noticeInterval) && l.lastNotice.CompareAndSwap(last, now) {
		l.logger.Warn("cannot connect to another node", "address", to.String(), "error", err)
	}
	return nil, err
}

// joiningSockets returns the network of a node that has no cluster yet. name is as Config.ClusterName.
func (l *Link) joiningSockets(name string) *peer.Sockets {
	s := peer.New(wire.NodeClientID)
	s.Secure = func(seed peer.Address, conn net.Conn) (net.Conn, error) { return l.secureSeed(seed, conn, name) }
	return s
}

// secureSeed secures a connection, and returns an error unless checkSeed accepts the node.
func (l *Link) secureSeed(seed peer.Address, conn net.Conn, name string) (net.Conn, error) {
	secured, err := l.secure(nil, seed, conn)
	if err == nil {
		err = checkSeed(secured, seed, name)
	}
	return secured, err
}

func (l *Link) founder(c Config) founder {
	f := founder{name: c.ClusterName, size: c.ClusterSize, logger: c.Logger}
	if setup.UsesTLS(l.protocol) {
		f.overTLS = func(seed peer.Address, conn net.Conn) error {
			_, err := l.secureSeed(seed, conn, c.ClusterName)
			return err
		}
	}
	return f
}

func (l *Link) close() {
	if l != nil {
		l.peers.Close()
	}
}
