package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/base/readahead"
	"github.com/gregorhq/gregor/internal/security/auth"
)

type tlsListener struct {
	net.Listener
	identity *Identity
}

func (l *tlsListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.identity.Server(nc), nil
}

// Server starts TLS on a client's connection, for a protocol that begins without it.
func (i *Identity) Server(nc net.Conn) *Conn {
	secured := readahead.Server(&tlsSocket{Conn: nc, work: i.work}, i.Current.Load())
	return &Conn{quickConn{secured, &i.members}, i}
}

// tlsSocket is the socket underneath a client's TLS connection. Each handshake message from the client triggers key and
// signature computations. If hundreds of clients connected at once, other clients' requests would queue behind all of
// that work, so only a limited number of handshakes may run these computations at a time.
type tlsSocket struct {
	net.Conn
	work    ProcessorShare
	working bool // the handshake holds a slot in s.work
	done    bool // the handshake has ended
}

// NetConn returns the socket, as tls.Conn does, for those who set its options.
func (s *tlsSocket) NetConn() net.Conn { return s.Conn }

func (s *tlsSocket) endWork() {
	if s.working {
		s.working = false
		s.work.end()
	}
}

// Read reads from the client and, during the handshake, acquires a slot in s.work before it returns. No slot is held
// while waiting for the client, so slow clients cannot lock out other clients.
func (s *tlsSocket) Read(data []byte) (int, error) {
	s.endWork()
	n, err := s.Conn.Read(data)
	if n > 0 && !s.done {
		s.work.begin()
		s.working = true
	}
	return n, err
}

// Write releases the slot in s.work and sends data to the client.
func (s *tlsSocket) Write(data []byte) (int, error) {
	s.endWork()
	return s.Conn.Write(data)
}

// Conn implements server.Authenticator.
type Conn struct {
	quickConn
	identity *Identity
}

var errDistrusted = errors.New("the client rejected this node's certificate")

// Authenticate is like authenticate, but also reports failures to the audit log.
func (c *Conn) Authenticate() (kind, name string, err error) {
	kind, name, err = c.authenticate()
	// A client that hangs up has not tried to log in. For example, browsers open connections in advance and close the
	// ones that they do not need. Neither has a client that does not trust this node's certificate.
	if err != nil && c.identity.owner.Refused != nil && !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, errDistrusted) {
		host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
		c.identity.owner.Refused(host, err)
	}
	return kind, name, err
}

// authenticate completes the handshake, and returns the principal in the client's certificate: a node in this cluster,
// or a user.
func (c *Conn) authenticate() (kind, name string, err error) {
	err = c.Handshake()
	socket := c.NetConn().(*tlsSocket)
	socket.endWork()
	socket.done = true
	if err != nil {
		var plain tls.RecordHeaderError
		if errors.As(err, &plain) && plain.RecordHeader[0] == 0 { // a Kafka request, which begins with its size
			return "", "", errors.New("received a request without TLS on a TLS listener; " +
				"set security.protocol=SSL in the client, or SASL_SSL if it logs in")
		}
		// An OpenSSL client may send its alert unencrypted, which Go reports as a bad record MAC.
		var alert *net.OpError
		if errors.As(err, &alert) && (alert.Op == "remote error" || strings.Contains(err.Error(), "bad record MAC")) {
			return "", "", fmt.Errorf("TLS handshake: %w: %w", errDistrusted, err)
		}
		return "", "", fmt.Errorf("TLS handshake: %w", err)
	}
	state := c.ConnectionState()
	if len(state.PeerCertificates) == 0 {
		return "", "", nil
	}
	if kind, name, err = c.authenticateMember(state); kind != "" || err != nil {
		return kind, name, err
	}
	if len(state.VerifiedChains) == 0 { // ssl.client.auth=none
		return "", "", nil
	}
	subject, err := auth.DistinguishedName(state.PeerCertificates[0].RawSubject)
	if err != nil {
		return "", "", err
	}
	if name, _ = c.identity.Rules.Apply(subject); name == "" {
		return "", "", fmt.Errorf("ssl.principal.mapping.rules yields no user name for client certificate %q", subject)
	}
	if name == auth.Anonymous.Name { // often a super user, because nodes without TLS connect as this user
		return "", "", fmt.Errorf("the client certificate %q must not map to user %s", subject, name)
	}
	if err := c.identity.Reserved.Check(name); err != nil {
		return "", "", fmt.Errorf("the client certificate %q: %w", subject, err)
	}
	return "", name, nil
}

// authenticateMember returns the principal of a node, of the admin on a node's machine, or of an invited node. For any
// other certificate, kind is empty.
func (c *Conn) authenticateMember(state tls.ConnectionState) (kind, name string, err error) {
	kind, name, err = c.identity.nameMember(state)
	if kind == "" || err != nil {
		return "", "", err
	}
	if err := c.identity.addMember(c.Conn); err != nil {
		if kind == auth.NodeType && errors.As(err, new(RemovedError)) {
			_, _ = c.Write(removalNotice)
		}
		return "", "", err
	}
	return kind, name, nil
}

func (i *Identity) nameMember(state tls.ConnectionState) (kind, name string, err error) {
	certificate := state.PeerCertificates[0]
	h, named := auth.CertifiedHolder(certificate)
	ours := named && h.Cluster == i.owner.Node.Cluster
	switch {
	case ours && !h.Admin: // the handshake has verified it
		return auth.NodeType, h.Name(), nil
	case i.owner.Secrets == nil:
		return "", "", nil
	case ours:
		options := x509.VerifyOptions{Roots: i.Current.Load().ClientCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
		return auth.Anonymous.Type, auth.AdminUser, verifyChain(state, options)
	}
	issuer := i.owner.Secrets.Trust().Issuer
	invitation, invited := auth.Invited(certificate, issuer.Certificate, issuer.KeyBytes)
	if !invited {
		return "", "", nil
	}
	if time.Now().After(invitation.Expires) {
		return "", "", errors.New("the joining node's invitation has expired")
	}
	return auth.InvitationType, invitation.Name(), nil
}

// quickConn is a TLS connection that closes in the background, so that Close returns immediately. Sending the
// close_notify alert can take seconds.
type quickConn struct {
	*readahead.Conn
	members *members // may be nil
}

func (c quickConn) Close() error {
	if c.members != nil {
		c.members.forget(c.Conn)
	}
	go func() { _ = c.Conn.Close() }()
	return nil
}

// Listen returns a listener that accepts TLS connections on a socket. The connections have the type *Conn.
func (i *Identity) Listen(socket net.Listener) net.Listener { return &tlsListener{socket, i} }
