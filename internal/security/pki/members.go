package pki

// A handshake proves only that a certificate was good when the connection began, and connections between nodes last for
// months. So a secure node keeps a list of the connections that rest on the cluster's own certificates or on invitations,
// in both directions, and checks them again after a removal or a change of its authorities.

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/gregorhq/gregor/internal/base/readahead"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// members holds the certificate of the other end of each such connection.
type members struct {
	mu    sync.Mutex
	conns map[*readahead.Conn]*x509.Certificate
}

func (m *members) forget(c *readahead.Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.conns, c)
}

// ErrLeaked refuses an invitation, which the holder of a leaked key could have made.
var ErrLeaked = errors.New("no node can join while a leaked CA is being replaced: finish the rotation first")

// RemovedError refuses a certificate that a node got before it was removed from the cluster.
type RemovedError struct{ Holder auth.Holder }

func (e RemovedError) Error() string {
	return fmt.Sprintf("node %d has been removed from the cluster, and needs a new invitation", e.Holder.Node)
}

// addMember returns an error if the certificate of the other end has been withdrawn. Otherwise, it leaves the connection
// to CloseWithdrawn. It checks under the lock, so that no connection slips between a change and that call.
func (i *Identity) addMember(c *readahead.Conn) error {
	if i.owner.Secrets == nil {
		return nil
	}
	certificate := c.ConnectionState().PeerCertificates[0]
	i.members.mu.Lock()
	defer i.members.mu.Unlock()
	if err := i.checkMember(certificate); err != nil {
		return err
	}
	if i.members.conns == nil {
		i.members.conns = map[*readahead.Conn]*x509.Certificate{}
	}
	i.members.conns[c] = certificate
	return nil
}

func (i *Identity) checkMember(c *x509.Certificate) error {
	trust := i.owner.Secrets.Trust()
	if _, invited := auth.Invited(c, trust.Issuer.Certificate, trust.Issuer.KeyBytes); invited {
		if trust.Leaked {
			return ErrLeaked
		}
		return nil
	}
	if !trust.Issued(c) {
		return errors.New("the certificate is not from the cluster's CA")
	}
	if h, ok := auth.CertifiedHolder(c); ok && h.Removals < i.owner.Removals(h.Node) {
		return RemovedError{h}
	}
	return nil
}

// CloseWithdrawn closes the connections with removed nodes, and those that rest on a replaced authority.
func (i *Identity) CloseWithdrawn() {
	i.members.mu.Lock()
	defer i.members.mu.Unlock()
	withdrawn := map[string]bool{}                   // by certificate, because a node has many connections
	for conn, certificate := range i.members.conns { // any order
		key := string(certificate.Raw)
		if _, checked := withdrawn[key]; !checked {
			withdrawn[key] = i.checkMember(certificate) != nil
		}
		if withdrawn[key] {
			_ = conn.NetConn().Close()
			delete(i.members.conns, conn)
		}
	}
}

// removalNotice tells a removed node why its connection is closed, which a TLS alert cannot. It has the form of a
// response with the correlation id -1.
var removalNotice = []byte("\x00\x00\x00\x0b\xff\xff\xff\xffremoved")

// Refusal is the reason why another node shuts this one out.
type Refusal uint8

const (
	NotRefused Refusal = iota // or not known to be
	Removed
	// LeftOut means that the other node has finished a replacement of the authority that this one has missed. Unlike
	// Removed, it can rest on a certificate that this node cannot verify.
	LeftOut
)

// AskRefusal uses a new connection to find out whether a node of the cluster shuts this one out. A node that does not
// says nothing, so the connection needs a deadline.
func (i *Identity) AskRefusal(socket net.Conn, to peer.Address, cluster string) Refusal {
	config, trusted := i.dialing(to, cluster, nil), 0
	own := config.GetClientCertificate
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		trusted = len(request.AcceptableCAs)
		return own(request)
	}
	conn := tls.Client(socket, config)
	if err := conn.Handshake(); errors.Is(err, errNewerAuthority) {
		return LeftOut
	} else if err != nil {
		return NotRefused
	}
	other := conn.ConnectionState().PeerCertificates[0]
	if i.checkMember(other) != nil { // the word of a removed node does not count
		return NotRefused
	}
	// A node that was stopped during the replacement knows the new authority, but has a certificate of the old one.
	if next := i.owner.Secrets.Trust().Next; next != nil && next.Issued(other) && trusted == 1 {
		return LeftOut
	}
	received := make([]byte, len(removalNotice))
	if _, err := io.ReadFull(conn, received); err == nil && bytes.Equal(received, removalNotice) {
		return Removed
	}
	return NotRefused
}
