package pki

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Identity holds a TLS listener's certificate and client authentication settings. The node also uses it when it
// connects to other nodes.
type Identity struct {
	Listener string
	Rules    auth.NameRules     // turn the subjects of client certificates into user names
	Reserved auth.ReservedNames // user names that no certificate can have
	Current  atomic.Pointer[tls.Config]

	settings tlsSettings
	owner    Owner
	members  members
	work     ProcessorShare // limits handshakes; see tlsSocket

	checking    sync.Mutex        // guards the fields below; held by Check
	files       [sha256.Size]byte // what settings.files returned at the last load
	lastWarning time.Time         // when the node last warned about the certificate's expiry
}

// Owner is what an Identity knows about its node.
type Owner struct {
	Node    auth.NodeIdentity
	Secrets *Secrets // nil if the node is not secure
	// Removals returns metadata.Image.Removals. It is needed with Secrets.
	Removals func(kafka.NodeID) int
	// Changed reports new certificates, and Refused a client that failed to authenticate. Both may be nil. Any goroutine
	// may call them.
	Changed func(subject, reason string)
	Refused func(host string, err error)
}

// Load loads a listener's certificates. Its handshakes run within the given share of the processors.
func Load(static config.Static, name string, work ProcessorShare) (_ *Identity, err error) {
	i := &Identity{Listener: name, settings: tlsSettings{config.Layers{Static: static.ForListener(name).Layer()}}, work: work}
	if i.Rules, err = auth.ParseNameRules(i.settings.String("ssl.principal.mapping.rules")); err != nil {
		return nil, fmt.Errorf("ssl.principal.mapping.rules: %w", err)
	}
	i.files = i.settings.files()
	current, err := i.settings.load()
	i.Current.Store(current)
	return i, err
}

// SetOwner returns an error if the certificate belongs to a different node. Call it before the listener accepts
// connections.
func (i *Identity) SetOwner(o Owner) error {
	i.owner = o
	return i.checkNode(i.Current.Load())
}

// Expiry returns when the listener's certificate chain expires.
func (i *Identity) Expiry() time.Time { return expiry(i.Current.Load()) }

// Uses reports whether the listener has loaded a certificate of the issuer, and trusts all the authorities.
func (i *Identity) Uses(t Trust) bool {
	current := i.Current.Load()
	withAll := current.ClientCAs.Clone()
	withAll.AppendCertsFromPEM(t.Bundle())
	return withAll.Equal(current.ClientCAs) && t.Issuer.Issued(current.Certificates[0].Leaf)
}

// checkNode returns an error if the listener's certificate belongs to another node.
func (i *Identity) checkNode(c *tls.Config) error {
	if n, ok := auth.CertifiedNode(c.Certificates[0].Leaf); ok && n != i.owner.Node {
		return fmt.Errorf("the certificate belongs to node %d of cluster %s, but this is node %d of cluster %s", n.Node, n.Cluster, i.owner.Node.Node, i.owner.Node.Cluster)
	}
	return nil
}

const (
	// CheckInterval is how often certificate files are checked for changes.
	CheckInterval = 10 * time.Second
	// The node warns about an expiring certificate when it has less than expiryNotice left, or less than a quarter of
	// its lifetime if that is shorter. It repeats the warning every expiryRepeat.
	expiryNotice = 14 * 24 * time.Hour
	expiryRepeat = 24 * time.Hour
)

// Check loads the certificates if their files have changed, and warns if the listener's certificate is about to expire.
// If the new files are invalid, the listener keeps the old certificates. Open connections are not affected.
func (i *Identity) Check(now time.Time, logger *slog.Logger) {
	i.checking.Lock()
	defer i.checking.Unlock()
	if files := i.settings.files(); files != i.files {
		i.files = files
		current, err := i.settings.load()
		if err == nil && expiry(current).Before(now) && expiry(i.Current.Load()).After(now) {
			err = fmt.Errorf("the new certificate expired at %v", expiry(current))
		}
		if err == nil {
			err = i.checkNode(current)
		}
		if err != nil {
			logger.Error("cannot load new certificates; keeping the old ones", "listener", i.Listener, "error", err)
		} else {
			i.auditChange(i.Current.Swap(current), current)
			i.lastWarning = time.Time{}
			logger.Info("loaded new certificates", "listener", i.Listener, "expires", expiry(current))
		}
	}
	current := i.Current.Load()
	expires := expiry(current)
	notice := min(expiryNotice, expires.Sub(current.Certificates[0].Leaf.NotBefore)/4)
	if expires.Sub(now) < notice && now.Sub(i.lastWarning) >= expiryRepeat {
		i.lastWarning = now
		logger.Warn("certificate expires soon or has expired: replace its file", "listener", i.Listener, "expires", expires)
	}
}

// auditChange reports new certificates to the audit log.
func (i *Identity) auditChange(old, current *tls.Config) {
	if i.owner.Changed == nil {
		return
	}
	if leaf := current.Certificates[0].Leaf; !leaf.Equal(old.Certificates[0].Leaf) {
		i.owner.Changed("Certificate/"+i.Listener, "the node uses a new certificate, which expires at "+leaf.NotAfter.UTC().Format(time.RFC3339))
	}
	if !current.ClientCAs.Equal(old.ClientCAs) {
		i.owner.Changed("Authorities/"+i.Listener, "the certificate authorities that the node trusts have changed")
	}
}

// expiry returns the earliest time at which any certificate in the listener's chain expires.
func expiry(c *tls.Config) time.Time {
	expires := c.Certificates[0].Leaf.NotAfter
	for _, der := range c.Certificates[0].Certificate {
		if one, err := x509.ParseCertificate(der); err == nil && one.NotAfter.Before(expires) {
			expires = one.NotAfter
		}
	}
	return expires
}
