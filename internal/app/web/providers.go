package web

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// providerLogins are the providers through which browsers can log in: those issuers that have a client for the console.
type providerLogins []*providerLogin

// newProviderLogins reads the console's settings for each issuer. The argument a may be nil.
func newProviderLogins(a *httpAccess, static config.Static, logger *slog.Logger) (all providerLogins, _ error) {
	for _, name := range append([]string{""}, static.Issuers()...) {
		p, err := newProviderLogin(a, name, config.Layers{Static: static.ForIssuer(name).Layer()}, logger)
		if err != nil {
			return nil, err
		}
		if p != nil {
			all = append(all, p)
		}
	}
	return all, nil
}

func (all providerLogins) register(h *httpHost) {
	h.handle("GET /login/provider", 0, all.describe)
	h.handle("GET /login/start", 0, all.route((*providerLogin).start))
	h.handle("GET /login/callback", 0, all.route((*providerLogin).finish))
	h.handle("GET /login/start/{issuer}", 0, all.route((*providerLogin).start))
	h.handle("GET /login/callback/{issuer}", 0, all.route((*providerLogin).finish))
}

// describe tells the login page which buttons to show.
func (all providerLogins) describe(w http.ResponseWriter, _ *http.Request) {
	var providers []map[string]string
	for _, p := range all {
		providers = append(providers, map[string]string{"name": p.issuer.Name, "issuer": p.issuer.URL()})
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"issuer": all[0].issuer.URL(), "providers": providers})
}

func (all providerLogins) route(handle func(*providerLogin, http.ResponseWriter, *http.Request)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		for _, p := range all {
			if p.issuer.Name == r.PathValue("issuer") {
				handle(p, w, r)
				return
			}
		}
		http.Error(w, "the console has no login for this issuer", http.StatusNotFound)
	}
}

// of returns the provider that can vouch for a user, or nil. A session thus ends with its own provider's settings.
func (all providerLogins) of(user string) *providerLogin {
	for _, p := range all {
		name, rules := p.issuer.Name, &p.issuer.Rules
		isReserved := rules.Reserved.Check(user) != nil || rules.IsAdmin(user)
		if name == "" && !isReserved || name != "" && strings.HasPrefix(user, auth.IssuerPrefix(name)) {
			return p
		}
	}
	return nil
}
