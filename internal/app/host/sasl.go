package host

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/kerberos"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/oauth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// saslMechanisms are the supported mechanisms, strongest first. The last two send the client's secret over the
// connection.
var saslMechanisms = []string{auth.ScramSHA512.String(), auth.ScramSHA256.String(), "PLAIN", setup.BearerMechanism}

// saslSettings are the settings of a SASL listener.
type saslSettings struct {
	mechanisms []string
	issuers    oauth.Issuers            // nil without OAUTHBEARER
	kerberos   *kerberos.Acceptor       // nil without GSSAPI
	lifetimes  map[string]time.Duration // session lifetimes by mechanism; 0 for no limit

	exposesPasswords bool // it accepts PLAIN on connections that others may read
	plainIsUnsafe    bool // see api.LoginOptions
}

// loginState is what the SASL listeners need to check logins and to end them.
type loginState struct {
	sasl      map[string]saslSettings // by listener
	users     chan struct{}           // signalled when users change
	passwords pki.ProcessorShare      // limits password checks
	reserved  auth.ReservedNames
}

// loadSASL reads the settings of all SASL listeners.
func loadSASL(static config.Static, listens []setup.Listener) (*loginState, error) {
	all, replays := map[string]saslSettings{}, new(kerberos.Replays)
	reserved := auth.ReservedNames{ServiceAccounts: slices.ContainsFunc(listens, func(l setup.Listener) bool {
		return oauth.TrustsKubernetes(static.ForMechanism(l.Name, setup.BearerMechanism))
	})}
	reserved.Issuers = len(static.Issuers()) > 0
	for _, l := range listens {
		if !setup.UsesSASL(l.Protocol) {
			continue
		}
		settings := static.ForMechanism(l.Name, setup.BearerMechanism)
		acceptor, err := loadKerberos(static, l.Name, replays)
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", l.Name, err)
		}
		private := setup.UsesTLS(l.Protocol) || setup.IsLoopback(l.Host)
		allowsPlain := private || config.Layers{Static: static.ForMechanism(l.Name, "PLAIN").Layer()}.Bool(config.UnencryptedPlain)
		mechanisms, err := enabledMechanisms(settings, private, allowsPlain, acceptor != nil)
		if err != nil {
			return nil, fmt.Errorf("listener %s: sasl.enabled.mechanisms: %w", l.Name, err)
		}
		s := saslSettings{mechanisms: mechanisms, lifetimes: map[string]time.Duration{}, plainIsUnsafe: !allowsPlain}
		s.exposesPasswords = !private && slices.Contains(mechanisms, "PLAIN")
		for _, m := range mechanisms {
			own := config.Layers{Static: static.ForMechanism(l.Name, m).Layer()}
			s.lifetimes[m] = time.Duration(own.Int("connections.max.reauth.ms")) * time.Millisecond
		}
		if slices.Contains(mechanisms, setup.BearerMechanism) {
			if s.issuers, err = oauth.NewIssuers(settings, reserved); err != nil {
				return nil, fmt.Errorf("listener %s: %w", l.Name, err)
			}
		}
		if slices.Contains(mechanisms, kerberos.Mechanism) {
			s.kerberos = acceptor
		}
		all[l.Name] = s
	}
	return &loginState{all, make(chan struct{}, 1), pki.NewProcessorShare(), reserved}, nil
}

// reserveAdmin keeps all issuers from vouching for the built-in admin of a secure cluster.
func (l *loginState) reserveAdmin() {
	for _, s := range l.sasl { // any order
		for _, issuer := range s.issuers {
			issuer.Rules.ReservesAdmin = true
		}
	}
}

// enabledMechanisms returns the configured mechanisms, or all safe ones by default. The private argument says whether
// the listener's connections are safe from eavesdropping, because they use TLS or the loopback interface.
func enabledMechanisms(settings config.Static, private, allowsPlain, hasKeytab bool) ([]string, error) {
	l := config.Layers{Static: settings.Layer()}
	if l.Values(config.BrokerKey("sasl.enabled.mechanisms"), false)[0].Source == config.FromDefault {
		safe := saslMechanisms
		switch {
		case !allowsPlain:
			safe = safe[:2]
		case !private || !oauth.Configured(settings):
			safe = safe[:3]
		}
		if hasKeytab {
			safe = append(slices.Clip(safe), kerberos.Mechanism)
		}
		return safe, nil
	}
	mechanisms := l.List("sasl.enabled.mechanisms")
	for _, m := range mechanisms {
		if m == kerberos.Mechanism && !hasKeytab {
			return nil, errNoKeytab
		}
		if m != kerberos.Mechanism && !slices.Contains(saslMechanisms, m) {
			return nil, fmt.Errorf("%s is not supported: use %s, GSSAPI", m, strings.Join(saslMechanisms, ", "))
		}
	}
	if len(mechanisms) == 0 {
		return nil, errors.New("the list is empty: remove the setting to use the default")
	}
	if !allowsPlain && slices.Contains(mechanisms, "PLAIN") {
		return nil, fmt.Errorf("PLAIN would send secrets without encryption: use SASL_SSL for this listener, remove PLAIN, "+
			"or set %s=true if you trust the network", config.UnencryptedPlain)
	}
	if m := setup.BearerMechanism; !private && slices.Contains(mechanisms, m) {
		return nil, fmt.Errorf("%s would send secrets without encryption: use SASL_SSL for this listener, or remove %s", m, m)
	}
	return mechanisms, nil
}

// plainProblems returns a warning for each listener that accepts PLAIN without TLS.
func (l *loginState) plainProblems(listens []setup.Listener) (all []wire.HostProblem) {
	for _, one := range listens {
		if !l.sasl[one.Name].exposesPasswords {
			continue
		}
		all = append(all, wire.HostProblem{
			Kind: "unencrypted_passwords", Name: one.Name, State: "accepts unencrypted passwords", Detail: "on the listener " + one.Name,
			Cause: "The setting " + config.UnencryptedPlain + " allows PLAIN without TLS, so passwords can be read on the network.",
			Remedy: "Move the clients to SCRAM or to a SASL_SSL listener. Then restart the node without that setting, " +
				"and without PLAIN in this listener's sasl.enabled.mechanisms.",
		})
	}
	return all
}

// saslListener implements server.LoginListener.
type saslListener struct {
	net.Listener
	api   *api.API
	login *api.LoginOptions
}

// NewLogin returns the login state for a new connection.
func (l *saslListener) NewLogin(peer server.Peer) server.Login {
	return l.api.NewLogin(peer, l.login)
}

// revocationDelay is how long the node waits after a user is changed or deleted before it closes that user's
// connections. It lets a client that has changed its own password receive the response first.
const revocationDelay = 250 * time.Millisecond

// watchUsers closes the connections of users who have been deleted or whose password has changed.
func (l *loginState) watchUsers(closing <-chan struct{}, closeRevoked func()) {
	for {
		select {
		case <-l.users:
		case <-closing:
			return
		}
		select {
		case <-time.After(revocationDelay):
		case <-closing:
			return
		}
		closeRevoked()
	}
}

// usersChanged wakes watchUsers.
func (l *loginState) usersChanged() {
	select {
	case l.users <- struct{}{}:
	default:
	}
}

func nonce() (random [auth.NonceSize]byte) {
	_, _ = rand.Read(random[:]) // never fails
	return random
}
