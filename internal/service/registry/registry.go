// Package registry is a schema registry that implements Confluent Schema Registry's REST API. Package schema has the
// rules for parsing schemas and checking their compatibility.
//
// All schemas are stored in a topic and cached in memory. The package is an ordinary Kafka client, so it also works
// with Apache Kafka. A registry connects to the cluster when it receives its first request. In a cluster, every node
// has a registry, and all of them serve reads. The registry on the node that leads the topic's partition is called the
// leader. Only the leader makes changes; the other registries forward write requests to it.
package registry

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net/http"
	"net/url"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// Options configures a registry.
type Options struct {
	// Client returns a client for the cluster. The client must see new topics immediately.
	Client kit.Connect
	Logger *slog.Logger
	// Local reports whether this registry is the leader. It is nil if there is only one registry.
	Local func() bool
	// Forward sends a write request to the leader. It returns ErrNotLeader if no registry has handled the request.
	Forward func(context.Context, Request) (Response, error)
	// ClusterID returns the Kafka cluster ID.
	ClusterID func() string
	// Restores returns how often the cluster has been restored from a backup. It may be nil.
	Restores func() int
	// Deletions returns how often the topic has been deleted. It may be nil.
	Deletions func() int
	// TopicID returns the id of the topic, or zero if it does not exist. It must be fast, and may be nil.
	TopicID func() kafka.TopicID
	// Link returns the name of the link that copies the topic, or "" if the topic accepts writes. It may be nil.
	Link func() string
}

// ErrNotLeader means that a write request reached a registry that is not, or is no longer, the leader.
var ErrNotLeader = errors.New("this registry is not the leader")

// errForward means that another registry must handle a request.
var errForward = errors.New("another registry is the leader")

// Request is a client's request.
type Request struct {
	Method string
	Path   string // encoded as in a URL, with the query
	Body   []byte
	// Forwarded means that another registry has checked the permissions, and this one must not forward the request
	// again.
	Forwarded bool
	// May reports whether the client may perform an operation on a topic, or on the cluster if the topic is "". It is
	// nil if clients may do everything. The registry sets quiet when it checks a topic that the client did not ask for.
	// A denial is then neither counted nor written to the audit log.
	May func(o auth.Operation, topic string, quiet bool) bool
}

// Response answers a request.
type Response struct {
	Status int // HTTP status; 0 if this registry is not the leader and did not handle the forwarded request
	Body   []byte

	list list // if set, it is sent instead of Body
}

// list yields the elements of a JSON array that may be too large to fit in memory.
type list iter.Seq[any]

// Registry answers requests. It is safe for concurrent use.
type Registry struct {
	Options
	// Gaps counts the gaps that the registry has met in its topic.
	Gaps follow.Tally

	logs logs
	// work limits how many schemas are parsed and compared at the same time. Both are CPU-intensive and use much more
	// memory than the schema text.
	work    chan struct{}
	bodies  *httpapi.Bodies
	checker checker
	forms   forms
}

// New returns a registry.
func New(o Options) *Registry {
	g := &Registry{Options: o, work: make(chan struct{}, runtime.GOMAXPROCS(0)), bodies: httpapi.NewBodies(maxBody)}
	g.checker.registry = g
	g.logs.current.Store(newTopicLog(o, &g.Gaps))
	return g
}

// Close stops the registry. It waits for changes that are being written.
func (g *Registry) Close() { g.logs.stop() }

// loaded returns the state. The first call reads the whole topic.
func (g *Registry) loaded(ctx context.Context) (*state, error) {
	if s := g.log().current(); s.complete {
		return s, nil
	}
	return g.log().sync(ctx)
}

// retryDelay is how long to wait before retrying a write request that no registry was able to handle.
const retryDelay = 50 * time.Millisecond

// Do answers a request.
func (g *Registry) Do(ctx context.Context, r Request) Response {
	ctx, cancel := context.WithTimeout(ctx, 2*timeout)
	defer cancel()
	c := &call{Request: r, registry: g, ctx: ctx}
	route, err := c.find()
	if err == nil {
		err = c.authorize(route)
	}
	if err == nil {
		c.state, err = g.loaded(ctx)
	}
	if err == nil {
		err = c.followAlias(route)
	}
	if err != nil {
		return failure(err)
	}
	defer c.release()
	for {
		result, err := route.handle(c)
		c.release()
		if err == errForward {
			result, err = c.forward()
			c.wrote = route.operation == auth.Alter
		}
		if !isRetriable(err) {
			response := c.respond(result, err)
			c.reportChange(route, response)
			return response
		} else if r.Forwarded {
			return Response{}
		}
		select {
		case <-time.After(retryDelay):
		case <-ctx.Done():
			return failure(httpapi.NewError(codeNoLeader, "no registry can make changes at the moment"))
		}
		c.state = g.log().current()
	}
}

// Schema returns the schema with an identity, or nil if it does not exist or the client may not see it. The "may"
// callback checks the client's permissions, like Request.May.
func (g *Registry) Schema(ctx context.Context, of schema.Identity, may func(auth.Operation, string, bool) bool) (*schema.Schema, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c := &call{Request: Request{May: may}, registry: g, ctx: ctx, context: defaultContext, rest: strconv.Itoa(of.ID),
		query: url.Values{"subject": {of.Subject}, "unique": {strconv.FormatBool(of.Assumed)}}}
	defer c.release()
	var err error
	if c.state, err = g.loaded(ctx); err != nil {
		return nil, err
	}
	all, err := c.withID(true)
	refused, isAnswer := errors.AsType[*httpapi.Error](err)
	switch {
	case err == errNoSchema:
		return nil, nil
	case isAnswer && refused.Code == schema.CodeAmbiguous:
		return nil, fmt.Errorf("%w: %s", schema.ErrAmbiguous, refused.Message)
	case err != nil:
		return nil, err
	}
	return c.parse(all[0])
}

// isRetriable reports whether an error means that the request changed nothing because another registry is the leader.
func isRetriable(err error) bool {
	return errors.Is(err, ErrNotLeader) || errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch)
}

// forward sends a write request to the leader, and waits until this registry has applied the change too.
func (c *call) forward() (any, error) {
	forwarded := c.Request
	forwarded.Forwarded, forwarded.May = true, nil
	response, err := c.registry.Forward(c.ctx, forwarded)
	if err == nil {
		_, err = c.registry.log().follow() // the topic exists now
	}
	if err == nil {
		err = c.refresh()
	}
	return response, err
}

// leads returns an error if this registry is not the leader.
func (c *call) leads() error {
	switch g := c.registry; {
	case g.Local == nil || g.Local():
		return nil
	case c.Forwarded:
		return ErrNotLeader
	}
	return errForward
}

// followAlias checks whether the subject of a read request is an alias. If so, it switches the request to the subject
// that the alias refers to.
func (c *call) followAlias(r *route) error {
	own, _ := c.state.settings.Get(c.subject)
	if own.Alias == "" || r.operation != auth.Describe || !strings.HasPrefix(r.path, "subjects/") {
		return nil
	}
	c.subject = qualify(c.context, own.Alias)
	return c.authorize(r)
}

// acquire waits until the request may parse and compare schemas.
func (c *call) acquire() error {
	if c.working {
		return nil
	}
	select {
	case c.registry.work <- struct{}{}:
		c.working = true
		return nil
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
}

func (c *call) release() {
	if c.working {
		<-c.registry.work
		c.working = false
	}
}

// change makes a change if this registry is the leader. Otherwise, it returns an error. See topicLog.write.
func (c *call) change(decide func(*state) ([]*record, error)) error {
	if err := c.leads(); err != nil {
		return err
	}
	if c.registry.Link != nil {
		if link := c.registry.Link(); link != "" {
			return httpapi.Errorf(codeNotPermitted, "the link %s copies the schemas from another cluster: change them there, or run \"gregor link promote %[1]s\"", link)
		}
	}
	c.release()
	return c.registry.log().write(c.ctx, func(s *state) ([]*record, error) {
		records, err := decide(s)
		c.wrote = c.wrote || err == nil && len(records) > 0
		return records, err
	})
}

// refresh updates c.state with the records that have been written to the topic since c.state was obtained. Another node
// may have registered a schema just before a client asks this node for that schema.
func (c *call) refresh() error {
	s, err := c.registry.log().sync(c.ctx)
	if err == nil {
		c.state = s
	}
	return err
}

func (c *call) respond(result any, err error) Response {
	if err != nil {
		return failure(err)
	}
	switch r := result.(type) {
	case Response:
		return r
	case list:
		return Response{Status: http.StatusOK, list: r}
	}
	body, err := encode(result)
	if err != nil {
		return failure(err)
	}
	return Response{Status: http.StatusOK, Body: body}
}
