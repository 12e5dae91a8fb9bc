package command

// A connection names brokers, and brokers do not say where the cluster's HTTP services are. Without a URL, a command
// therefore goes to the service's usual port on this machine. If the user has named a cluster, that port may belong to
// another, so the command compares the two cluster ids before its first request.

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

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
	// IsGuess reports that the user has named a cluster but no URL, so that URL may lead to another cluster.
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

// WrongServiceError says that a command has not used a service, because it belongs or may belong to another cluster.
type WrongServiceError struct{ error }

// NamesRemedy marks an error to which callers need add no advice.
func (WrongServiceError) NamesRemedy() {}

// refusedLogin is a service's answer to a user whom it does not know, or who lacks a permission.
type refusedLogin struct{ error }

// Transport returns a transport for a service. If the service's URL is a guess, the transport sends no request until it
// has checked the guess.
func (c *Connection) Transport(api API, s Service) http.RoundTripper {
	direct := &http.Transport{TLSClientConfig: s.TLS}
	if !s.IsGuess {
		return direct
	}
	return &checkedTransport{Transport: direct, api: api, service: s, brokers: *c}
}

type checkedTransport struct {
	*http.Transport
	api     API
	service Service

	mu      sync.Mutex
	brokers Connection
	checked bool
}

func (t *checkedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := t.check(r.Context()); err != nil {
		if r.Body != nil {
			_ = r.Body.Close()
		}
		return nil, err
	}
	return t.Transport.RoundTrip(r)
}

func (t *checkedTransport) check(ctx context.Context) (err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.checked {
		err = t.compareClusters(ctx)
		t.checked = err == nil
	}
	return err
}

func (t *checkedTransport) compareClusters(ctx context.Context) error {
	service := fmt.Sprintf("the %s at %s", t.api.name, t.service.URL)
	scheme, _, _ := strings.Cut(t.service.URL, "://")
	remedy := fmt.Sprintf("give the address of that cluster's %s with %s URL, such as %s://NODE:9464%s",
		t.api.name, t.api.flag, scheme, t.api.onNodes)
	undecided := func(cause error) error {
		return WrongServiceError{fmt.Errorf("cannot tell whether %s belongs to the cluster at %s: %v; %s",
			service, t.brokers.Address, cause, remedy)}
	}
	served, err := t.servedCluster(ctx)
	switch {
	case IsRefused(err): // the caller knows what to suggest
		return err
	case errors.As(err, new(refusedLogin)): // another address helps only if this one is wrong
		return WrongServiceError{fmt.Errorf("%s rejects this user: %v; if it is not that of the cluster at %s, give %s URL",
			service, err, t.brokers.Address, t.api.flag)}
	case err != nil:
		return undecided(err)
	case served == "": // some other vendors' registries never say
		fmt.Fprintf(t.brokers.cmd.ErrOrStderr(), "gregor: using %s, which does not say whether it belongs to the cluster at %s; "+
			"%s URL confirms or changes that\n", service, t.brokers.Address, t.api.flag)
		return nil
	}
	named, err := t.namedCluster(ctx)
	namesDefault := t.brokers.Address == t.brokers.Environment().Defaults.Bootstrap
	switch {
	case errors.As(err, new(UnreachableError)) && namesDefault: // the same command without -b needs no broker either
		return nil
	case err != nil:
		return undecided(err)
	case served != named:
		return WrongServiceError{fmt.Errorf("%s belongs to the cluster %q, not to %q at %s: %s",
			service, served, named, t.brokers.Address, remedy)}
	}
	return nil
}

// maxIDResponse limits the size of the response that has a cluster's id.
const maxIDResponse = 64 << 10

// servedCluster returns the id of the cluster that the service belongs to, or "" if it does not publish one.
func (t *checkedTransport) servedCluster(ctx context.Context) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, t.service.URL+t.api.idPath, nil)
	if err != nil {
		return "", err
	}
	if err := t.service.Authorize(request); err != nil {
		return "", err
	}
	response, err := t.Transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxIDResponse))
	if err != nil {
		return "", err
	}
	var answer struct {
		Message string
		Cluster string                               `json:"kafka_cluster_id"` // from Connect
		Scope   struct{ Clusters map[string]string } // from a registry
	}
	invalid := json.Unmarshal(body, &answer)
	switch response.StatusCode {
	case http.StatusOK:
		return cmp.Or(answer.Cluster, answer.Scope.Clusters["kafka-cluster"]), invalid
	case http.StatusNotFound:
		return "", nil
	case http.StatusUnauthorized, http.StatusForbidden:
		return "", refusedLogin{errors.New(cmp.Or(answer.Message, response.Status))}
	}
	return "", errors.New(cmp.Or(answer.Message, response.Status))
}

// namedCluster returns the id of the cluster that the user has named.
func (t *checkedTransport) namedCluster(ctx context.Context) (string, error) {
	client, err := t.brokers.Dial(ctx)
	if err != nil {
		return "", err
	}
	defer client.Close()
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	response, err := request.RequestWith(ctx, client.SeedBrokers()[0]) // it has just answered, and the others may be down
	if err != nil {
		return "", err
	}
	if response.ClusterID == nil {
		return "", errors.New("the brokers report no cluster id")
	}
	return *response.ClusterID, nil
}
