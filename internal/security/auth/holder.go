package auth

import (
	"crypto/x509"
	"net/url"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// AdminUser is the first user of a secure cluster.
const AdminUser = "admin"

// Holder is what a certificate of a secure cluster's own authority names: a node, or the admin on that node's machine.
type Holder struct {
	NodeIdentity
	Admin bool
	// Removals is how often the node's id had been removed when the node was invited. The certificate is withdrawn once the
	// cluster counts more. A list of removed ids could not tell two nodes with one id apart, and a node with old metadata
	// would go on refusing a node that has been invited again.
	Removals int
}

const (
	adminPath         = "/admin/"
	removalsParameter = "removals"
)

// URI returns the URI for the holder's certificate.
func (h Holder) URI() *url.URL {
	u := h.NodeIdentity.URI()
	if h.Admin {
		u.Path = adminPath + h.Name()
	}
	if h.Removals > 0 {
		u.RawQuery = removalsParameter + "=" + strconv.Itoa(h.Removals)
	}
	return u
}

func (h Holder) String() string {
	if h.Admin {
		return "admin on node " + h.Name()
	}
	return "node " + h.Name()
}

// CertifiedHolder returns the holder that a certificate names, if any. The caller must check the certificate's signature.
func CertifiedHolder(c *x509.Certificate) (Holder, bool) {
	for _, u := range c.URIs {
		for _, path := range []string{nodePath, adminPath} {
			name, found := strings.CutPrefix(u.Path, path)
			id, err := strconv.ParseInt(name, 10, 32)
			if u.Scheme != nodeScheme || !found || err != nil || id < 0 {
				continue
			}
			removals, _ := strconv.Atoi(u.Query().Get(removalsParameter)) // 0 if there is none
			return Holder{NodeIdentity{u.Host, kafka.NodeID(id)}, path == adminPath, removals}, true
		}
	}
	return Holder{}, false
}
