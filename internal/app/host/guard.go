package host

import (
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/security/oauth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// Guard is what another port needs to authenticate its clients in the same way as one of the node's listeners.
type Guard struct {
	Identity      *pki.Identity
	SASL          bool          // whether clients log in; otherwise, they present a certificate
	Issuers       oauth.Issuers // nil unless the listener accepts OAuth tokens
	CheckPassword func(func())  // as in api.LoginOptions
	Open          func() bool   // see Host.Open
}

// Guard describes the first TLS listener that authenticates its clients. It returns nil if there is none.
func (h *Host) Guard() *Guard {
	for _, l := range h.Listeners {
		if setup.UsesTLS(l.Protocol) && h.TLS.authenticates(l) {
			return &Guard{h.TLS[l.Name], setup.UsesSASL(l.Protocol), h.logins.sasl[l.Name].issuers, h.logins.passwords.Run, h.Open}
		}
	}
	return nil
}
