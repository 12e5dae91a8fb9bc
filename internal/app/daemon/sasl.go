package daemon

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/auth"
)

const bearerMechanism = "OAUTHBEARER"

// saslMechanisms are the supported mechanisms, strongest first. The last two send the client's secret over the
// connection.
var saslMechanisms = []string{auth.ScramSHA512.String(), auth.ScramSHA256.String(), "PLAIN", bearerMechanism}

// saslSettings are the settings of a SASL listener.
type saslSettings struct {
	mechanisms []string
	issuer     *tokenIssuer             // nil without OAUTHBEARER
	lifetimes  map[string]time.Duration // session lifetimes by mechanism; 0 for no limit
}

// loadSASL returns the settings of all SASL listeners, by listener name.
func loadSASL(static config.Static, listens []listener) (map[string]saslSettings, error) {
	all := map[string]saslSettings{}
	for _, l := range listens {
		if !usesSASL(l.protocol) {
			continue
		}
		layers := config.Layers{Static: static.ForMechanism(l.name, bearerMechanism).Layer()}
		mechanisms, err := enabledMechanisms(layers, usesTLS(l.protocol) || isLoopback(l.host))
		if err != nil {
			return nil, fmt.Errorf("listener %s: sasl.enabled.mechanisms: %w", l.name, err)
		}
		s := saslSettings{mechanisms: mechanisms, lifetimes: map[string]time.Duration{}}
		for _, m := range mechanisms {
			own := config.Layers{Static: static.ForMechanism(l.name, m).Layer()}
			s.lifetimes[m] = time.Duration(own.Int("connections.max.reauth.ms")) * time.Millisecond
		}
		if slices.Contains(mechanisms, bearerMechanism) {
			if s.issuer, err = newTokenIssuer(layers); err != nil {
				return nil, fmt.Errorf("listener %s: %w", l.name, err)
			}
		}
		all[l.name] = s
	}
	return all, nil
}

// enabledMechanisms returns the configured mechanisms, or all safe ones by default. The private argument says whether
// the listener's connections are safe from eavesdropping, because they use TLS or the loopback interface.
func enabledMechanisms(l config.Layers, private bool) ([]string, error) {
	if l.Values(config.BrokerKey("sasl.enabled.mechanisms"), false)[0].Source == config.FromDefault {
		switch {
		case !private:
			return saslMechanisms[:2], nil
		case l.String("sasl.oauthbearer.expected.issuer") == "":
			return saslMechanisms[:3], nil
		}
		return saslMechanisms, nil
	}
	mechanisms := l.List("sasl.enabled.mechanisms")
	for _, m := range mechanisms {
		if !slices.Contains(saslMechanisms, m) {
			return nil, fmt.Errorf("%s is not supported: use %s", m, strings.Join(saslMechanisms, ", "))
		}
	}
	if len(mechanisms) == 0 {
		return nil, errors.New("the list is empty: remove the setting to use the default")
	}
	for _, m := range saslMechanisms[2:] {
		if !private && slices.Contains(mechanisms, m) {
			return nil, fmt.Errorf("%s would send secrets without encryption: use SASL_SSL for this listener, or remove %s", m, m)
		}
	}
	return mechanisms, nil
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// saslListener implements server.LoginListener.
type saslListener struct {
	net.Listener
	daemon *Daemon
	login  *api.LoginOptions
}

// NewLogin returns the login state for a new connection.
func (l *saslListener) NewLogin(peer server.Peer) server.Login {
	return l.daemon.node.API.NewLogin(peer, l.login)
}

// tokenSecret returns the secret for delegation tokens: the configured one, or else one that all nodes of a secure
// cluster derive from the cluster's keys. It is empty if there is none.
func (d *Daemon) tokenSecret(l config.Layers) auth.TokenSecret {
	if secret := l.String("delegation.token.secret.key"); secret != "" || d.secrets == nil {
		return auth.TokenSecret(secret)
	}
	code := hmac.New(sha256.New, d.secrets.keyBytes)
	code.Write([]byte("delegation tokens"))
	return code.Sum(nil)
}

// revocationDelay is how long the node waits after a user is changed or deleted before it closes that user's
// connections. It lets a client that has changed its own password receive the response first.
const revocationDelay = 250 * time.Millisecond

// watchUsers closes the connections of users who have been deleted or whose password has changed.
func (d *Daemon) watchUsers() {
	for {
		select {
		case <-d.users:
		case <-d.closing:
			return
		}
		select {
		case <-time.After(revocationDelay):
		case <-d.closing:
			return
		}
		d.server.CloseRevoked()
	}
}

// usersChanged wakes watchUsers.
func (d *Daemon) usersChanged() {
	select {
	case d.users <- struct{}{}:
	default:
	}
}

// processorShare is a semaphore that confines one kind of work to half of the processors, so that logins cannot slow
// other clients down much.
type processorShare chan struct{}

func newProcessorShare() processorShare { return make(processorShare, max(1, runtime.NumCPU()/2)) }

func (p processorShare) begin() { p <- struct{}{} }
func (p processorShare) end()   { <-p }

func (p processorShare) run(work func()) {
	p.begin()
	defer p.end()
	work()
}

func nonce() (random [auth.NonceSize]byte) {
	_, _ = rand.Read(random[:]) // never fails
	return random
}
