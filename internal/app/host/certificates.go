package host

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/gregorhq/gregor/internal/app/auditlog"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// Certificates holds the certificates of all TLS listeners, by listener name.
type Certificates map[string]*pki.Identity

// loadTLS loads the certificates of all TLS listeners and returns them by listener name.
func loadTLS(static config.Static, listens []setup.Listener) (Certificates, error) {
	if err := setup.CheckSecurityKeys(static, listens); err != nil {
		return nil, err
	}
	all, work := Certificates{}, pki.NewProcessorShare()
	for _, l := range listens {
		if !setup.UsesTLS(l.Protocol) || all[l.Name] != nil {
			continue
		}
		i, err := pki.Load(static, l.Name, work)
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", l.Name, err)
		}
		all[l.Name] = i
	}
	return all, nil
}

// identify tells all listeners which node they belong to. It returns an error if a certificate belongs to a different
// node.
func (c Certificates) identify(o pki.Owner, log *auditlog.Log) error {
	for name, i := range c { // any order
		if log != nil {
			o.Changed = func(subject, reason string) {
				log.Add(api.AuditEvent{Type: api.AuditSecurity, Subject: subject, Listener: name, Granted: true, Reason: reason})
			}
			o.Refused = func(address string, err error) {
				e := api.AuditEvent{Type: api.AuditAuthentication, Subject: "TLS", Address: address, Listener: name,
					Reason: api.AuditText(err.Error())}
				if removed, ok := errors.AsType[pki.RemovedError](err); ok {
					e.Type, e.Subject = api.AuditSecurity, "Node/"+removed.Holder.Name()
				}
				log.Add(e)
			}
		}
		if err := i.SetOwner(o); err != nil {
			return fmt.Errorf("listener %s: %w", name, err)
		}
	}
	return nil
}

// OpenListeners returns the listeners that other machines can reach and that require neither a login nor a client
// certificate.
func (c Certificates) OpenListeners(listens []setup.Listener) (open []string) {
	for _, l := range listens {
		if !setup.IsLoopback(l.Host) && !c.authenticates(l) {
			open = append(open, l.Name+"://"+net.JoinHostPort(l.Host, strconv.Itoa(l.Port)))
		}
	}
	return open
}

// authenticates reports whether a listener requires every client to log in or present a certificate.
func (c Certificates) authenticates(l setup.Listener) bool {
	return setup.UsesSASL(l.Protocol) || setup.UsesTLS(l.Protocol) && c[l.Name].Current.Load().ClientAuth == tls.RequireAndVerifyClientCert
}
