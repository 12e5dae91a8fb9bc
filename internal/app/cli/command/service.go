package command

import (
	"cmp"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// ConnectVariable is the environment variable that commands read if --connect is not set.
const ConnectVariable = "GREGOR_CONNECT"

// Service describes how a command reaches one of a node's HTTP services. It uses the same credentials as for brokers.
type Service struct {
	URL            string
	TLS            *tls.Config // nil for the default
	User, Password string      // "" for none
	OAuth          *kit.OAuth  // used if there is no user; may be nil
	// IsGuess reports that the user has named a cluster but no URL, so that Transport has to find the service.
	IsGuess bool
}

// Authorize adds the login to a request, if there is one. The user agent makes a node check it against the newest users and ACLs.
func (s Service) Authorize(r *http.Request) error {
	r.Header.Set("User-Agent", wire.CommandClientID)
	if s.User != "" {
		r.SetBasicAuth(s.User, s.Password)
	} else if s.OAuth != nil {
		return s.OAuth.Authorize(r)
	}
	return nil
}

// Service returns the URL and credentials of an HTTP service. The URL is the value of flag or, if that is empty, of the
// named environment variable. If neither is set, the URL points to usual, the service's default HOST:PORT address.
func (c *Connection) Service(flag, variable, usual string) (s Service, err error) {
	conn, err := c.Resolve()
	if err != nil {
		return s, err
	}
	given := cmp.Or(flag, c.Environment().Get(variable))
	if ownNode := given == ""; ownNode {
		conn, _ = host.WithAdminCertificate(conn, c.file) // it works whatever the password is
		s.IsGuess = c.named
	}
	s.URL = "http://" + usual
	if conn.TLS != nil {
		s.URL = "https://" + usual
		if s.TLS, err = conn.TLS.Config(); err != nil {
			return s, err
		}
	}
	if conn.SASL != nil {
		s.User, s.OAuth = conn.SASL.User, conn.SASL.OAuth
		if s.Password, err = conn.SASL.Secret(); err != nil {
			return s, err
		}
	}
	s.URL = strings.TrimSuffix(cmp.Or(given, s.URL), "/")
	return s, nil
}

// API is an HTTP API that can say which cluster it serves.
type API struct {
	name, flag string
	idPath     string // the resource that has the cluster's id
	onNodes    string // where a node's HTTP port serves the API
}

// The APIs that have a port of their own.
var (
	ConnectAPI  = API{"Connect API", "--connect", "/", "/connect"}
	RegistryAPI = API{"schema registry", "--registry", "/v1/metadata/id", "/registry"}
)

// ServiceOf is like Service. If nothing listens on an API's usual port, it tries the node's HTTP port, which may be the only one
// that a container has published.
func (c *Connection) ServiceOf(api API, flag, variable, usual string) (Service, error) {
	env := c.Environment()
	if cmp.Or(flag, env.Get(variable)) == "" && IsRefused(knock(usual)) && knock(env.Defaults.HTTP) == nil {
		usual = env.Defaults.HTTP + api.onNodes
	}
	return c.Service(flag, variable, usual)
}

func knock(address string) error {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err != nil {
		return err
	}
	return conn.Close()
}
