package auth

import (
	"crypto/x509"
	"net/url"
	"strconv"
	"strings"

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
	for _, u := range c.URIs {
		name, isNode := strings.CutPrefix(u.Path, nodePath)
		id, err := strconv.ParseInt(name, 10, 32)
		if u.Scheme == nodeScheme && isNode && err == nil && id >= 0 {
			return NodeIdentity{Cluster: u.Host, Node: kafka.NodeID(id)}, true
		}
	}
	return NodeIdentity{}, false
}
