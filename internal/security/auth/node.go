package auth

import (
	"crypto/x509"
	"net/url"
	"strconv"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// NodeIdentity identifies a node. It is stored in the node's certificate as the URI gregor://CLUSTER/node/ID.
type NodeIdentity struct {
	Cluster string
	Node    kafka.NodeID
}

const (
	nodeScheme = "gregor"
	nodePath   = "/node/"
)

// URI returns the URI for the node's certificate.
func (n NodeIdentity) URI() *url.URL {
	return &url.URL{Scheme: nodeScheme, Host: n.Cluster, Path: nodePath + n.Name()}
}

// Name returns the name of the node's principal.
func (n NodeIdentity) Name() string { return strconv.Itoa(int(n.Node)) }

// CertifiedNode returns the identity in a node's certificate. ok is false if the certificate does not name a node. The
// caller must check the certificate's signature.
func CertifiedNode(c *x509.Certificate) (n NodeIdentity, ok bool) {
	h, ok := CertifiedHolder(c)
	if !ok || h.Admin {
		return NodeIdentity{}, false
	}
	return h.NodeIdentity, true
}
