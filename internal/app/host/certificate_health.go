package host

import (
	"cmp"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// certificateHealth returns when the certificates that the listeners use now expire.
func (h *Host) certificateHealth() (health wire.CertificateHealth) {
	lower := func(ms *int64, end time.Time) { *ms = min(cmp.Or(*ms, end.UnixMilli()), end.UnixMilli()) }
	if h.Keys.Secrets == nil {
		for _, identity := range h.TLS {
			lower(&health.ExpiresMs, identity.Expiry())
		}
		return health
	}
	for _, identity := range h.TLS {
		lower(&health.ExpiresMs, identity.Current.Load().Certificates[0].Leaf.NotAfter)
	}
	trust := h.Keys.Secrets.Trust()
	health.AuthorityExpiresMs = trust.Issuer.Certificate.NotAfter.UnixMilli()
	health.Rotating, health.Leaked = trust.Rotating(), trust.Leaked
	if h.Node != nil && h.Node.Image().Rotation().HasLeaked(trust.Issuer.Fingerprint()) {
		health.Leaked = true
	}
	return health
}
