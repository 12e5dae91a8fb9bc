// Package gateway lets programs read and write records over HTTP. It serves its own API (v1), which also streams
// records, as well as the v2 and v3 APIs of Confluent's REST proxy.
//
// Each request runs on behalf of the client that sent it: the gateway uses Kafka clients with exactly that client's
// permissions. It connects to the brokers lazily, when a request arrives. Each stream buffers a few fetches' worth of
// records. To bound this memory, the gateway limits the number of streams, and a stream fetches more records only after
// its client has received the previous ones.
package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/keyed"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/schema"
)

const (
	// timeout limits how long the cluster may take to answer a request.
	timeout = 30 * time.Second
	// idleTimeout is how long a client's connections stay open after its last request.
	idleTimeout = 30 * time.Second
	// endTimeout limits how long Close waits for clients to receive the end of their streams.
	endTimeout = time.Second
	// maxClients limits how many clients have open connections.
	maxClients = 256
	// maxClientStreams limits the number of streams per client. A v2 API consumer that reads records also counts as a
	// stream.
	maxClientStreams = 16
	// maxBody is the maximum size of a request. In a stream of records, the limit applies to each record.
	maxBody = 2 << 20
)

// Client identifies the sender of a request.
type Client struct {
	Principal auth.Principal
	Host      string // the IP address
	Groups    auth.Groups
}

// Options configures a gateway.
type Options struct {
	// Connect returns a function that creates Kafka clients with the given client's permissions.
	Connect func(Client) kit.Connect
	// MayRead reports whether a client may read a topic. Brokers check this, too, but only after a stream has begun.
	MayRead func(c Client, topic string) bool
	// Schema returns the schema with an identity, or nil if it does not exist or the client may not see it.
	Schema func(ctx context.Context, c Client, of schema.Identity) (*schema.Schema, error)
	// Registry sends a request to the schema registry's REST API, and returns the HTTP status and the response.
	Registry func(ctx context.Context, c Client, method, path string, body []byte) (int, []byte)
	// ClusterID returns the Kafka cluster ID.
	ClusterID func() string
	// Elsewhere returns a connection to the node that hosts a group's consumers, or nil if this node hosts them. All v2
	// API consumers in a group are hosted by the same node.
	Elsewhere func(group string, s Session) http.RoundTripper
	// CreatesTopics reports whether brokers create a topic on its first use.
	CreatesTopics func() bool
	// Rules returns what a topic requires of records, or zero if it does not exist. It must be fast, and may be nil.
	Rules func(topic string) admin.RecordRules
	// Rack is the node's rack, or empty. Consumers state it, and so do streams that have no end.
	Rack string
	// MaxStreams limits how many streams and consumers read records at the same time.
	MaxStreams int
}

// Session is what the node knows about the sender of a request.
type Session struct {
	Client
	Valid func() bool // whether the client's login is still valid
	URL   string      // the address at which the client reaches the gateway
	// Forwarded means that the client sent the request to another node, which forwarded it.
	Forwarded bool
	GroupsEnd time.Time // when the token with the client's groups expires
	// Masks returns what the client must not see of records. It may be nil.
	Masks func() ([]browse.MaskRule, error)
}

// groupsExpired reports whether the client has groups that no longer count. Unlike Valid, it is cheap enough for each record.
func (s *Session) groupsExpired() bool { return s.Groups != "" && !time.Now().Before(s.GroupsEnd) }

var errLoginEnded = httpapi.NewError(http.StatusUnauthorized, "log in again")

// Gateway answers requests. It is safe for concurrent use.
type Gateway struct {
	Options
	// Gaps counts the gaps that streams and consumers have met.
	Gaps follow.Tally

	routed   sync.Once // fills mux and methods
	mux      *http.ServeMux
	methods  map[string][]string // the methods for each path
	requests *httpapi.Bodies     // reads the bodies of requests
	closing  context.Context     // canceled by Close
	stop     context.CancelFunc
	schemas  schemaCache
	tickets  sync.Map // by id: *ticket

	mu        sync.Mutex // guards the fields below
	clients   map[Client]*connected
	consumers map[consumerKey]*consumer
	streams   map[Client]int
	total     int           // the total number of streams
	ended     chan struct{} // closed once Close has been called and all streams have ended
}

// connected is a client with open connections.
type connected struct {
	client Client
	kafka  *kgo.Client
	keys   *keyed.Client
	uses   int         // the number of requests that are using the Kafka client
	idle   *time.Timer // closes the Kafka client; nil while the client is in use
	seen   seenTopics
	limits kit.BatchLimits
}

// New returns a gateway.
func New(o Options) *Gateway {
	g := &Gateway{Options: o, mux: http.NewServeMux(), methods: map[string][]string{}, requests: httpapi.NewBodies(maxBody),
		clients: map[Client]*connected{}, consumers: map[consumerKey]*consumer{}, streams: map[Client]int{}, ended: make(chan struct{})}
	if g.Rules == nil {
		g.Rules = func(string) admin.RecordRules { return admin.RecordRules{} }
	}
	g.closing, g.stop = context.WithCancel(context.Background())
	g.schemas.work = make(chan struct{}, max(runtime.GOMAXPROCS(0)/2, 1)) // leaves CPU time for the broker
	return g
}

// addRoutes fills the mux. It runs when the first request arrives, so that it does not slow down the start of a node.
func (g *Gateway) addRoutes() {
	g.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		httpapi.NewError(http.StatusNotFound, "HTTP 404 Not Found").Write(w)
	})
	g.handle("GET /v1/topics/{topic}/records", (*call).stream)
	g.handle("POST /v1/topics/{topic}/records", (*call).produce)
	g.handleV2()
	g.handleV3()
}

// call is a request that is being answered.
type call struct {
	Session
	gateway *Gateway
	w       http.ResponseWriter
	r       *http.Request
	own     *connected
	brokers *admin.Client
	mask    *browse.Mask // for the records of a stream; it may be nil
	ticket  *ticket      // nil unless another node has forwarded the request, and will report its outcome
	release func()       // releases the memory for the body; nil if the body was not read
}

type callKey struct{}

// Serve handles a client's request. A stream ends when the client's login is no longer valid.
func (g *Gateway) Serve(w http.ResponseWriter, r *http.Request, s Session) {
	if s.Forwarded && g.receiveOutcome(r.Header) {
		return
	}
	g.routed.Do(g.addRoutes)
	handler := http.Handler(g.mux)
	if strings.HasPrefix(r.URL.Path, "/kafka/v3/") { // as in Confluent Server
		handler = http.StripPrefix("/kafka", handler)
		s.URL += "/kafka"
	}
	r = r.WithContext(context.WithValue(r.Context(), callKey{}, &call{Session: s, gateway: g}))
	if path := r.URL.EscapedPath(); path != "/" && strings.HasSuffix(path, "/") { // Java servers ignore a final slash
		trimmed := *r.URL
		trimmed.Path, trimmed.RawPath = strings.TrimSuffix(trimmed.Path, "/"), strings.TrimSuffix(trimmed.RawPath, "/")
		r.URL = &trimmed
	}
	handler.ServeHTTP(w, r)
}

// handle registers a handler for a pattern, which consists of a method and a path. Requests with other methods for the
// same path get an error.
func (g *Gateway) handle(pattern string, answer func(*call) error) {
	method, path, _ := strings.Cut(pattern, " ")
	if g.methods[path] == nil {
		g.mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Allow", strings.Join(slices.Sorted(slices.Values(g.methods[path])), ", "))
			httpapi.NewError(http.StatusMethodNotAllowed, "HTTP 405 Method Not Allowed").Write(w)
		})
	}
	g.methods[path] = append(g.methods[path], method)
	g.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(callKey{}).(*call)
		c.w, c.r = w, r
		err := c.checkSafeguards()
		if err == nil {
			c.own, err = g.acquireFor(c.Client, r)
		}
		if err == nil {
			defer g.release(c.own)
			defer func() {
				if c.release != nil {
					c.release()
				}
			}()
			c.brokers = admin.New(c.own.kafka, timeout)
			err = answer(c)
		}
		if err != nil {
			e := explain(err)
			if e.Status() == http.StatusTooManyRequests {
				w.Header().Set("Retry-After", "10")
			}
			e.Write(w)
		}
	})
}

var errStopping = httpapi.NewError(http.StatusServiceUnavailable, "this node is stopping: use another one, or try again later")

// acquireFor is like acquire. If the request may write to a topic, the connections know how large its batches can be.
func (g *Gateway) acquireFor(c Client, r *http.Request) (*connected, error) {
	topic := r.PathValue("topic")
	for {
		own, err := g.acquire(c)
		if err != nil || topic == "" || r.Method != http.MethodPost || !own.limits.Set(topic, g.Rules(topic).MaxBytes) {
			return own, err
		}
		g.discard(own) // its Kafka client would keep the old limit
		g.release(own)
	}
}

// acquire connects a client, or returns its open connections. The caller must call release.
func (g *Gateway) acquire(c Client) (*connected, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closing.Err() != nil {
		return nil, errStopping
	}
	own := g.clients[c]
	if own == nil {
		if len(g.clients) >= maxClients {
			return nil, httpapi.NewError(42901, "too many clients are using this node")
		}
		own = &connected{client: c}
		kafka, err := g.Connect(c)(kgo.RecordPartitioner(kit.ExplicitPartitioner{Partitioner: kgo.StickyKeyPartitioner(nil)}),
			kgo.ProducerLinger(0), kgo.UnknownTopicRetries(1), kgo.MaxBufferedBytes(2*maxBody), kgo.ProducerBatchMaxBytesFn(own.limits.Of))
		if err != nil {
			return nil, err
		}
		own.kafka, own.keys = kafka, keyed.New(kafka)
		g.clients[c] = own
	}
	if own.idle != nil {
		own.idle.Stop()
		own.idle = nil
	}
	own.uses++
	return own, nil
}

func (g *Gateway) release(own *connected) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if own.uses--; own.uses > 0 {
		return
	}
	if g.clients[own.client] != own {
		go own.kafka.Close()
		return
	}
	var idle *time.Timer
	idle = time.AfterFunc(idleTimeout, func() {
		g.mu.Lock()
		unused := own.idle == idle
		if unused {
			delete(g.clients, own.client)
		}
		g.mu.Unlock()
		if unused {
			own.kafka.Close()
		}
	})
	own.idle = idle
}

// discard makes a client's next request use new connections. This is needed because a Kafka client that was denied
// write access never tries again.
func (g *Gateway) discard(own *connected) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.clients[own.client] == own {
		delete(g.clients, own.client)
	}
}

// Close closes all connections. In-flight requests fail. Streams end with an error that tells their clients why.
func (g *Gateway) Close() {
	g.mu.Lock()
	g.stop()
	if g.total == 0 {
		close(g.ended)
	}
	for _, own := range g.clients { // any order
		own.kafka.Close()
	}
	consumers := slices.Collect(maps.Values(g.consumers))
	g.mu.Unlock()
	closeConsumers(consumers)
	select {
	case <-g.ended:
	case <-time.After(endTimeout): // some clients are not reading
	}
}

func invalid(err error) error { return httpapi.NewError(http.StatusBadRequest, err.Error()) }

// explain converts an error to an Error with one of Confluent's REST API error codes.
func explain(err error) *httpapi.Error {
	var e *httpapi.Error
	var missing *admin.NotFoundError
	var large *http.MaxBytesError
	var refused *kerr.Error
	code := http.StatusInternalServerError
	switch {
	case errors.As(err, &e):
		return httpapi.Errorf(e.Code, "%.1000s", err) // truncated, because the message may quote the request
	case errors.As(err, new(follow.Event)):
		code = codeGap
	case errors.As(err, &missing) && missing.Kind != "topic":
		code = http.StatusNotFound
	case errors.As(err, &missing), errors.Is(err, kerr.UnknownTopicOrPartition):
		code = 40403
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.GroupAuthorizationFailed), errors.Is(err, kerr.ClusterAuthorizationFailed):
		code = 40301
	case errors.As(err, &large):
		return httpapi.Errorf(http.StatusRequestEntityTooLarge, "the request or a record in it is too large: the limit is %d MiB", maxBody>>20)
	case errors.Is(err, kerr.MessageTooLarge), errors.Is(err, kerr.RecordListTooLarge):
		return httpapi.NewError(http.StatusRequestEntityTooLarge, "the record is too large for the topic's max.message.bytes")
	case errors.Is(err, context.DeadlineExceeded):
		return httpapi.NewError(http.StatusGatewayTimeout, "the cluster did not answer in time")
	case errors.As(err, &refused) && refused.Retriable:
		code = 50003
	case errors.As(err, &refused) && refused != kerr.UnknownServerError:
		code = 40002 // the cluster rejected the request
	}
	return httpapi.NewError(code, admin.Explain(err, "").Error())
}

const (
	jsonType   = "application/json"
	ndjsonType = "application/x-ndjson"
)

// reply sends a JSON answer.
func (c *call) reply(status int, answer any) { reply(c.w, status, jsonType, answer) }

func reply(w http.ResponseWriter, status int, contentType string, answer any) {
	text, err := json.Marshal(answer)
	if err != nil {
		httpapi.NewError(http.StatusInternalServerError, err.Error()).Write(w)
		return
	}
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(status)
	_, _ = w.Write(append(text, '\n'))
}

// decode reads the body of the request, which is a JSON object or empty.
func (c *call) decode(into any) error {
	body, release, err := c.gateway.requests.Read(c.w, c.r)
	if err != nil {
		return err
	}
	c.release = release
	if len(body) == 0 {
		return nil
	}
	if !utf8.Valid(body) || body[0] >= utf8.RuneSelf { // the second condition finds a byte order mark
		text, err := textfile.Decode(body)
		if err != nil {
			return explainJSON(err)
		}
		body = []byte(text)
	}
	return explainJSON(json.Unmarshal(body, &checked{into, c.ignoresUnknown()}))
}

// explainJSON returns an error for the client, or nil if err is nil.
func explainJSON(err error) error {
	var own *httpapi.Error
	var wrong *json.UnmarshalTypeError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &own):
		return own
	case errors.As(err, &wrong) && wrong.Field != "":
		return httpapi.Errorf(http.StatusBadRequest, "invalid value for %s: got a JSON %s", wrong.Field, wrong.Value)
	}
	return httpapi.NewError(http.StatusBadRequest, "invalid JSON: "+strings.TrimPrefix(err.Error(), "json: "))
}

// items is an array in a request. It limits the number of elements, because each can take a hundred times as much
// memory as its JSON text.
type items[T any] []T

// maxItems is the maximum length of an array.
const maxItems = 10_000

// UnmarshalJSON implements json.Unmarshaler.
func (l *items[T]) UnmarshalJSON(text []byte) error {
	if text[0] != '[' {
		return json.Unmarshal(text, (*[]T)(l)) // accepts null, and returns a type error for anything else
	}
	d := json.NewDecoder(bytes.NewReader(text))
	_, err := d.Token()
	for *l = nil; err == nil && d.More(); {
		if len(*l) == maxItems {
			return httpapi.Errorf(http.StatusRequestEntityTooLarge, "a list in the request has more than %d items: send several requests", maxItems)
		}
		var one T
		err = d.Decode(&one)
		*l = append(*l, one)
	}
	return err
}
