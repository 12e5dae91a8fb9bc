package daemon

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// peerLink connects this node to other nodes, using TLS where they require it.
//
// Nodes authenticate each other with certificates. If a certificate names a node (see auth.NodeIdentity), it must name
// the node that the other side expects. A certificate that names no node must contain the host name, as in Kafka.
type peerLink struct {
	protocol   string       // the protocol of this node's inter-node listener
	identity   *tlsIdentity // the certificate for inter-node connections; nil if there is no TLS listener
	settings   config.Layers
	logger     *slog.Logger
	lastNotice atomic.Int64 // when a failure was last logged, in Unix nanoseconds
}

// noticeInterval is the minimum time between two log messages about failed TLS handshakes with other nodes.
const noticeInterval = 10 * time.Second

// newPeerLink returns this node's peerLink, or an error if the settings call for inter-node connections that cannot
// work.
func (d *Daemon) newPeerLink(l config.Layers, listens []listener, kafkaEnv bool) (*peerLink, error) {
	internal := listens[forNodes(l, listens)]
	link := &peerLink{protocol: internal.protocol, identity: d.tls[internal.name], settings: l, logger: d.logger}
	for _, one := range listens {
		if link.identity == nil { // other nodes may already use TLS
			link.identity = d.tls[one.name]
		}
	}
	// The block of a single Kafka broker has to name a listener for other brokers, although there are none.
	unrestricted := l.String("authorizer.class.name") == "" || l.Bool("allow.everyone.if.no.acl.found")
	if kafkaEnv && !usesSASL(internal.protocol) && len(l.List("join")) == 0 && unrestricted {
		return link, nil
	}
	if strings.EqualFold(internal.name, l.String("inter.broker.listener.name")) || l.String("security.inter.broker.protocol") != protocolPlaintext || len(l.List("join")) > 0 {
		return link, link.check()
	}
	return link, nil
}

// newSockets returns a peer.Network whose connections are secured by d.link. The callback returns this node, or nil
// while the node is joining a cluster.
func (d *Daemon) newSockets(own func() *node.Node) *peer.Sockets {
	s := peer.New(wire.NodeClientID)
	s.Secure = func(to peer.Address, conn net.Conn) (net.Conn, error) { return d.link.secure(own(), to, conn) }
	return s
}

// check returns an error if other nodes cannot connect to this one, or if they would refuse its requests.
func (l *peerLink) check() error {
	if _, ok := l.certifiedNode(); ok && usesTLS(l.protocol) {
		if l.identity.current.Load().ClientCAs == nil {
			return fmt.Errorf("listener %s: other nodes need certificates: set ssl.truststore.location to a file with the authorities that issue them", l.identity.listener)
		}
		return nil
	}
	principal := auth.Anonymous
	authorized := l.settings.String("authorizer.class.name") != ""
	switch {
	case usesSASL(l.protocol):
		return errors.New("other nodes cannot connect to this node, because nodes do not log in: use SASL_SSL with a certificate that has the URI gregor://CLUSTER/node/ID, " +
			"or name an SSL or PLAINTEXT listener in inter.broker.listener.name")
	case l.protocol == protocolSSL:
		current := l.identity.current.Load()
		if !authorized || current.ClientAuth == tls.RequestClientCert || current.ClientAuth == tls.NoClientCert {
			return fmt.Errorf("listener %s: other nodes cannot recognize this node's certificate: use a certificate with the URI gregor://CLUSTER/node/ID, "+
				"or set ssl.client.auth=required and an authorizer with super.users", l.identity.listener)
		}
		subject, err := auth.DistinguishedName(current.Certificates[0].Leaf.RawSubject)
		if err != nil {
			return err
		}
		principal.Name, _ = l.identity.rules.Apply(subject)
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

// certifiedNode returns the identity in the inter-node certificate, if the certificate names a node.
func (l *peerLink) certifiedNode() (auth.NodeIdentity, bool) {
	if l.identity == nil {
		return auth.NodeIdentity{}, false
	}
	return auth.CertifiedNode(l.identity.current.Load().Certificates[0].Leaf)
}

// secure completes the TLS handshake with another node, if that node uses TLS.
func (l *peerLink) secure(own *node.Node, to peer.Address, conn net.Conn) (net.Conn, error) {
	var wanted []kafka.NodeID
	protocol := protocolIDs[l.protocol]
	if own != nil {
		newest := int64(-1)
		for _, b := range own.BrokersAt(to) {
			wanted = append(wanted, b.ID)
			for _, e := range b.Endpoints {
				// The address may have belonged to another node before, so the newest registration wins. While a
				// cluster is being secured, an address has two protocols, and this node uses TLS if it can.
				plain := e.Protocol == protocolIDs[protocolPlaintext]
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
	if protocol != protocolIDs[protocolSSL] && protocol != protocolIDs[protocolSASLSSL] {
		return conn, nil
	}
	if l.identity == nil {
		return nil, errors.New("the other node uses TLS, but this one has no TLS listener")
	}
	cluster := ""
	if own != nil {
		cluster = own.ClusterID()
	}
	secured := tls.Client(conn, l.dialing(to, cluster, wanted))
	err := secured.Handshake()
	if err == nil {
		return quickConn{secured}, nil
	}
	// Don't log if the other node may simply have stopped, or if this node is still joining, in which case the caller
	// logs all errors.
	var network *net.OpError
	stopped := errors.Is(err, io.EOF) || errors.As(err, &network) && network.Op != "remote error"
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		err = fmt.Errorf("%w, or its certificate is not trusted: %w", peer.ErrOtherCluster, err)
	}
	err = fmt.Errorf("TLS handshake: %w", err)
	if stopped || own == nil {
		return nil, err
	}
	if now, last := time.Now().UnixNano(), l.lastNotice.Load(); now-last > int64(noticeInterval) && l.lastNotice.CompareAndSwap(last, now) {
		l.logger.Warn("cannot connect to another node", "address", to.String(), "error", err)
	}
	return nil, err
}

// dialing returns the TLS configuration for a connection to another node. cluster is the expected cluster id, or "" to
// accept any cluster. wanted lists the nodes expected at the address, or is nil to accept any node.
func (l *peerLink) dialing(to peer.Address, cluster string, wanted []kafka.NodeID) *tls.Config {
	current := l.identity.current.Load()
	return &tls.Config{
		MinVersion: current.MinVersion, MaxVersion: current.MaxVersion, CipherSuites: current.CipherSuites, DynamicRecordSizingDisabled: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &current.Certificates[0], nil },
		InsecureSkipVerify:   true, // VerifyConnection does the check; crypto/tls can only verify host names
		VerifyConnection: func(state tls.ConnectionState) error {
			options := x509.VerifyOptions{Roots: current.ClientCAs}
			n, isNode := auth.CertifiedNode(state.PeerCertificates[0])
			switch {
			case !isNode && l.identity.settings.String("ssl.endpoint.identification.algorithm") != "":
				options.DNSName = to.Host
			case !isNode:
			case cluster != "" && n.Cluster != cluster:
				return otherCluster{n.Cluster, cluster}
			case wanted != nil && !slices.Contains(wanted, n.Node):
				return fmt.Errorf("reached node %d instead of node %d", n.Node, wanted[0])
			}
			return verifyChain(state, options)
		},
	}
}

// otherCluster is the error for a node whose certificate names the wrong cluster.
type otherCluster struct{ found, wanted string }

func (e otherCluster) Error() string {
	return fmt.Sprintf("the node belongs to cluster %s, not to %s", e.found, e.wanted)
}

func (otherCluster) Unwrap() error { return peer.ErrOtherCluster }

// verifyChain verifies the peer's certificate chain.
func verifyChain(state tls.ConnectionState, options x509.VerifyOptions) error {
	options.Intermediates = x509.NewCertPool()
	for _, one := range state.PeerCertificates[1:] {
		options.Intermediates.AddCert(one)
	}
	_, err := state.PeerCertificates[0].Verify(options)
	return err
}

// checkNode returns an error if the listener's certificate belongs to another node.
func (i *tlsIdentity) checkNode(c *tls.Config) error {
	if n, ok := auth.CertifiedNode(c.Certificates[0].Leaf); ok && n != i.own {
		return fmt.Errorf("the certificate belongs to node %d of cluster %s, but this is node %d of cluster %s", n.Node, n.Cluster, i.own.Node, i.own.Cluster)
	}
	return nil
}

// identify tells all listeners which node they belong to. It returns an error if a certificate belongs to a different
// node.
func (d *Daemon) identify(own auth.NodeIdentity) error {
	for name, i := range d.tls { // any order
		i.own, i.secrets, i.audit = own, d.secrets, d.audit
		if err := i.checkNode(i.current.Load()); err != nil {
			return fmt.Errorf("listener %s: %w", name, err)
		}
	}
	return nil
}
