package command

// A user who names a cluster but no URL means that cluster's service. So before its first request, a command asks some nodes for
// their HTTP ports, and tries each at the host where it has reached the node. If none answers, as with Apache Kafka, it tries the
// service's usual port on this machine. Either port may belong to another cluster, so the command compares the cluster ids.
//
// The user has given neither address, and HTTP sends a password as it is. So a login goes only to a server that passes the
// checks of the brokers' TLS, or to the usual port if the user has named brokers on this machine.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// WrongServiceError says that a command has not used a service, because it belongs or may belong to another cluster.
type WrongServiceError struct{ error }

// NamesRemedy marks an error to which callers need add no advice.
func (WrongServiceError) NamesRemedy() {}

// refusedLogin is a service's answer to a user whom it does not know, or who lacks a permission.
type refusedLogin struct {
	error
	isAnonymous bool // the login was not sent
}

// Transport returns a transport for a service. If the service's URL is a guess, the transport first finds the service, and
// sends the requests for that URL there.
func (c *Connection) Transport(api API, s Service) http.RoundTripper {
	if !s.IsGuess {
		return &http.Transport{TLSClientConfig: s.TLS}
	}
	return &searchingTransport{api: api, usual: s, brokers: *c}
}

type searchingTransport struct {
	api   API
	usual Service

	mu      sync.Mutex
	brokers Connection
	found   *endpoint
}

// endpoint is a service with its connections.
type endpoint struct {
	Service
	transport *http.Transport
	// isAnonymous means that the user has a login, but nothing vouches for the address.
	isAnonymous bool
}

func newEndpoint(s Service, isVouchedFor bool) *endpoint {
	e := &endpoint{Service: s}
	if !isVouchedFor {
		e.isAnonymous = s.User != "" || s.OAuth != nil || s.TLS != nil && len(s.TLS.Certificates) > 0
		e.User, e.Password, e.OAuth = "", "", nil
		if s.TLS != nil {
			e.TLS = s.TLS.Clone()
			e.TLS.Certificates = nil
		}
	}
	e.transport = &http.Transport{TLSClientConfig: e.TLS}
	return e
}

// checksServers reports whether a service's TLS settings reject strangers.
func (s Service) checksServers() bool {
	return s.TLS != nil && (!s.TLS.InsecureSkipVerify || s.TLS.VerifyConnection != nil)
}

func (t *searchingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	e, err := t.endpoint(r.Context())
	var moved *http.Request
	if err == nil {
		moved, err = t.redirect(r, e)
	}
	if err != nil {
		if r.Body != nil {
			_ = r.Body.Close()
		}
		return nil, err
	}
	response, err := e.transport.RoundTrip(moved)
	if err != nil && e.URL != t.usual.URL && r.Context().Err() == nil { // the caller would name the usual port
		err = WrongServiceError{fmt.Errorf("cannot reach the %s at %s: %v; try again", t.api.name, e.URL, err)}
	}
	return response, err
}

// redirect returns a request for the usual port as one for an endpoint, with the login that may go there.
func (t *searchingTransport) redirect(r *http.Request, e *endpoint) (_ *http.Request, err error) {
	path, isOwn := strings.CutPrefix(r.URL.String(), t.usual.URL+"/")
	moved := r.Clone(r.Context())
	moved.Header.Del("Authorization")
	if !isOwn { // the service has redirected the request
		return moved, nil
	}
	if moved.URL, err = url.Parse(e.URL + "/" + path); err != nil {
		return nil, err
	}
	moved.Host = moved.URL.Host
	return moved, e.Authorize(moved)
}

// CloseIdleConnections is for http.Client.
func (t *searchingTransport) CloseIdleConnections() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.found != nil {
		t.found.transport.CloseIdleConnections()
	}
}

func (t *searchingTransport) endpoint(ctx context.Context) (_ *endpoint, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.found == nil {
		t.found, err = t.search(ctx)
	}
	return t.found, err
}

// search returns the service on a node, or else the one on this machine.
func (t *searchingTransport) search(ctx context.Context) (*endpoint, error) {
	cluster, unknown := t.describeCluster(ctx)
	var onNodes error
	if unknown == nil {
		defer cluster.client.Close()
		var found *endpoint
		if found, onNodes = t.searchNodes(ctx, cluster); found != nil {
			return found, nil
		}
	}
	if refused, is := errors.AsType[refusedLogin](onNodes); is && !refused.isAnonymous { // another address would not help
		return nil, WrongServiceError{fmt.Errorf("the %s rejects this user at %v", t.api.name, onNodes)}
	}
	isRemote := func(address string) bool { return !setup.IsLoopback(hostOf(address)) }
	usual := newEndpoint(t.usual, t.usual.checksServers() || !slices.ContainsFunc(kit.SplitAddresses(t.brokers.Address), isRemote))
	err := t.checkUsual(ctx, usual, cluster.id, unknown)
	switch {
	case err == nil:
		return usual, nil
	case IsRefused(err) && onNodes != nil:
		err = WrongServiceError{fmt.Errorf("cannot use the %s of the cluster at %s: %v; %s", t.api.name, t.brokers.Address, onNodes, t.remedy())}
	case IsRefused(err) && unknown != nil && t.brokers.Address != t.brokers.Environment().Defaults.Bootstrap:
		err = WrongServiceError{unknown}
	}
	usual.transport.CloseIdleConnections()
	return nil, err
}

func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

func (t *searchingTransport) remedy() string {
	scheme, _, _ := strings.Cut(t.usual.URL, "://")
	return fmt.Sprintf("give the address of that cluster's %s with %s URL, such as %s://NODE:9464%s",
		t.api.name, t.api.flag, scheme, t.api.onNodes)
}

// checkUsual returns an error unless the usual port belongs to the named cluster, whose id may be unknown for a reason.
func (t *searchingTransport) checkUsual(ctx context.Context, usual *endpoint, named string, unknown error) error {
	service := fmt.Sprintf("the %s at %s", t.api.name, usual.URL)
	undecided := func(cause error) error {
		return WrongServiceError{fmt.Errorf("cannot tell whether %s belongs to the cluster at %s: %v; %s",
			service, t.brokers.Address, cause, t.remedy())}
	}
	served, err := usual.servedCluster(ctx, t.api)
	namesDefault := t.brokers.Address == t.brokers.Environment().Defaults.Bootstrap
	switch {
	case IsRefused(err): // the caller knows what to suggest
		return err
	case errors.As(err, new(refusedLogin)) && !usual.isAnonymous: // another address helps only if this one is wrong
		return WrongServiceError{fmt.Errorf("%s rejects this user: %v; if it is not that of the cluster at %s, give %s URL",
			service, err, t.brokers.Address, t.api.flag)}
	case err != nil:
		return undecided(err)
	case served == "": // some other vendors' registries never say
		fmt.Fprintf(t.brokers.cmd.ErrOrStderr(), "gregor: using %s, which does not say whether it belongs to the cluster at %s; "+
			"%s URL confirms or changes that\n", service, t.brokers.Address, t.api.flag)
	case errors.As(unknown, new(UnreachableError)) && namesDefault: // the same command without -b needs no broker either
	case unknown != nil:
		return undecided(unknown)
	case served != named:
		return WrongServiceError{fmt.Errorf("%s belongs to the cluster %q, not to %q at %s: %s",
			service, served, named, t.brokers.Address, t.remedy())}
	}
	return nil
}

const (
	// A search asks at most maxSeeds of the given brokers, and maxOthers more. It starts on the next after nextNodeDelay, and
	// gives each nodeTimeout, because a firewall may drop all that goes to the HTTP ports.
	maxSeeds, maxOthers = 3, 3
	nextNodeDelay       = 300 * time.Millisecond
	nodeTimeout         = 4 * time.Second
)

// searchNodes returns the service on the first node that answers. The error is nil if no node names a port.
func (t *searchingTransport) searchNodes(ctx context.Context, cluster namedCluster) (found *endpoint, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		*endpoint
		err error
	}
	results, waiting := make(chan result, len(cluster.nodes)), cluster.nodes
	for running := 0; running > 0 || len(waiting) > 0; {
		var next <-chan time.Time
		if len(waiting) > 0 {
			n := waiting[0]
			waiting, next = waiting[1:], time.After(nextNodeDelay)
			running++
			go func() {
				e, err := t.tryNode(ctx, n, cluster.id)
				results <- result{e, err}
			}()
		}
		select {
		case <-next:
		case r := <-results:
			if r.endpoint != nil {
				return r.endpoint, nil
			}
			running, err = running-1, cmp.Or(err, r.err)
		}
	}
	return nil, err
}

// tryNode returns the service on a node's HTTP port. Both results are nil if the node names no port.
func (t *searchingTransport) tryNode(ctx context.Context, n reachedNode, cluster string) (*endpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, min(nodeTimeout, t.brokers.Timeout/3))
	defer cancel()
	port, err := admin.HTTPPortOf(ctx, n.broker)
	if port == nil {
		return nil, err
	}
	s, scheme, isLocal := t.usual, "https", setup.IsLoopback(n.host)
	switch {
	case port.Local && !isLocal:
		return nil, fmt.Errorf("the HTTP port of %s serves only its own machine (see --http of \"gregor start\")", n.host)
	case !port.TLS && s.TLS != nil && !isLocal: // requests can have the passwords of connectors
		return nil, fmt.Errorf("the HTTP port of %s has no TLS", n.host)
	case !port.TLS:
		s.TLS, scheme = nil, "http"
	}
	s.URL = scheme + "://" + net.JoinHostPort(n.host, strconv.Itoa(port.Port)) + t.api.onNodes
	e := newEndpoint(s, s.checksServers())
	served, err := e.servedCluster(ctx, t.api)
	if err == nil && served == cluster {
		return e, nil
	}
	e.transport.CloseIdleConnections()
	if err == nil {
		err = errors.New("it is off, or belongs to another cluster")
	}
	return nil, fmt.Errorf("%s: %w", e.URL, err)
}

// maxIDResponse limits the size of the response that has a cluster's id.
const maxIDResponse = 64 << 10

// servedCluster returns the id of the cluster that the service belongs to, or "" if it does not publish one.
func (e *endpoint) servedCluster(ctx context.Context, api API) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, e.URL+api.idPath, nil)
	if err != nil {
		return "", err
	}
	if err := e.Authorize(request); err != nil {
		return "", err
	}
	response, err := e.transport.RoundTrip(request)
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
		if e.isAnonymous {
			answer.Message = "it needs a login, which is sent to an address that you have not given only over verified TLS"
		}
		return "", refusedLogin{errors.New(cmp.Or(answer.Message, response.Status)), e.isAnonymous}
	}
	return "", errors.New(cmp.Or(answer.Message, response.Status))
}

// namedCluster is the cluster that the user has named.
type namedCluster struct {
	id     string
	client *kgo.Client
	nodes  []reachedNode // those to ask for their HTTP ports
}

type reachedNode struct {
	broker *kgo.Broker
	host   string
}

// describeCluster connects to the brokers. The caller closes the client.
func (t *searchingTransport) describeCluster(ctx context.Context) (c namedCluster, err error) {
	if c.client, err = t.brokers.Dial(ctx); err != nil {
		return c, err
	}
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	seeds := c.client.SeedBrokers()
	var response *kmsg.MetadataResponse
	for _, seed := range seeds { // one of them has just answered, and the other brokers may be down
		if response, err = request.RequestWith(ctx, seed); err == nil {
			break
		}
	}
	if err == nil && response.ClusterID == nil {
		err = errors.New("the brokers report no cluster id")
	}
	if err != nil {
		c.client.Close()
		return c, err
	}
	c.id = *response.ClusterID
	given := kit.SplitAddresses(t.brokers.Address)
	for i := range min(len(seeds), len(given), maxSeeds) {
		c.nodes = append(c.nodes, reachedNode{seeds[i], hostOf(given[i])})
	}
	isGiven := func(b kmsg.MetadataResponseBroker) bool {
		return slices.Contains(given, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	others := slices.DeleteFunc(response.Brokers, isGiven)
	for _, b := range others[:min(len(others), maxOthers)] {
		c.nodes = append(c.nodes, reachedNode{c.client.Broker(int(b.NodeID)), b.Host})
	}
	return c, nil
}
