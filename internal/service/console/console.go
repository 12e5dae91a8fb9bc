// Package console serves the web console and /v1, the JSON API that the console uses.
//
// The data that the pages display comes from the latest cluster snapshot that package monitor has taken, so the load on
// the cluster does not depend on how many browsers are open. A user sees only the part of the snapshot that the
// cluster's ACLs let that user describe. Everything else, such as reading records or making changes, runs through a
// Kafka client with the user's own permissions, so the brokers authorize it.
//
// The code that calls the console must authenticate requests. Package daemon does so when the console runs in a Gregor
// node. Standalone does so when the console is used with any other Kafka cluster.
package console

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

const (
	// timeout limits how long the cluster may take to answer a request.
	timeout = 15 * time.Second
	// maxBody is the maximum size of a request. It is enough for the largest record that brokers accept by default,
	// even if that record is base64-encoded.
	maxBody = 2 << 20
)

// UnmaskedRole is the role of the users to whom Options.Masks do not apply.
const UnmaskedRole = "unmasked"

// Client identifies the sender of a request.
type Client struct {
	Principal auth.Principal
	Address   string // the IP address
	Groups    auth.Groups
}

// Caller is what the node knows about the sender of a request.
type Caller struct {
	Client
	Valid     func() bool // reports whether the client's login is still valid
	HasCookie bool        // the client has logged in with POST /v1/session
	Local     bool        // only this machine can reach the console's port
	Bootstrap string      // the address at which the client reaches the Kafka port
	Postgres  string      // as in Session
	GroupsEnd time.Time   // when the token with the client's groups expires
	// KeepSession gives the client a cookie for its new password. It is nil if the password does not affect the session.
	KeepSession func()
}

// Host is the node that a console runs in.
type Host interface {
	Schemas
	// May reports whether the ACLs allow an operation. Unless quiet is set, a denial is recorded in the audit log.
	May(c Client, o auth.Operation, resource auth.ResourceType, name string, quiet bool) bool
	// Features returns the features that the node offers, out of schemas, connectors, acls and audit.
	Features() []string
	// GroupDenial explains why a client's groups keep it from an operation. It returns "" if they do not.
	GroupDenial(c Client, o auth.Operation, resource auth.ResourceType, name string) string
	// Roles returns the roles of a user and of its groups.
	Roles(Client) []string
	// SuperUsers returns the names of the users that need no ACLs.
	SuperUsers() []string
	// Config returns the value of a cluster-wide config, or "" if it is not set.
	Config(key string) string
	// Series returns the named time series of a node's metrics, keyed by name.
	Series(ctx context.Context, node int32, names []string, span time.Duration) (map[string]monitor.Samples, error)
	// Tasks returns an entry for each connector task that runs on a node.
	Tasks(ctx context.Context, node int32) ([]ConnectorActivity, error)
	// Connect sends a request to the REST API for connectors, with a client's permissions, and audits it. It needs the
	// feature connectors. The status is 0 if there is no answer.
	Connect(ctx context.Context, c Client, method, path string, body []byte) (status int, answer []byte)
	// Audit returns the last lines of a node's audit log.
	Audit(ctx context.Context, node int32) ([]byte, error)
	// TLS reports whether Kafka clients use TLS. authority is the cluster's own certificate authority, if it has one.
	TLS() (used bool, authority string)
}

// Options configures a console.
type Options struct {
	Monitor *monitor.Monitor
	// Connect returns a function that creates Kafka clients with the given client's permissions.
	Connect func(Client) kit.Connect
	// Host is nil if the console does not run in a node. The console then shows everything that the monitor sees.
	Host Host
	// Registry is the schema registry of a console that has no Host. It may be nil.
	Registry      Registry
	SQL           SQL    // nil for a console without the SQL page
	Name, Version string // of the cluster and of Gregor
	ReadOnly      bool
	HideMessages  bool
	Masks         []browse.MaskRule // these rules apply to users that do not have the role "unmasked"
	// MaskCopies returns the rules together with those for the topics to which connectors copy masked fields. It may be nil.
	MaskCopies func(context.Context, []browse.MaskRule) ([]browse.MaskRule, error)
}

// Console answers requests. It is safe for concurrent use.
type Console struct {
	Options
	mux     *http.ServeMux
	pages   func() http.Handler
	bodies  *httpapi.Bodies
	closing context.Context // canceled by Close
	stop    context.CancelFunc
	// These fields limit how many requests of each kind run concurrently. views is for requests that read the snapshot,
	// calls for those that use a Kafka client briefly, searches for those that scan many records, and waits for those
	// that wait for new records or for a group to become empty.
	views, calls, searches, waits *limit
	// surveys is for the requests that find a topic's columns.
	surveys *limit
	queries Queries
	// encoding is held while a value is being encoded with a schema, because encoding can use 50 times as much memory
	// as the value's size.
	encoding  sync.Mutex
	readBytes atomic.Int64 // see Activity
	flowFacts flowFacts
	apps      streamsapp.Cache

	// Gaps counts the gaps that searches, live streams, downloads and replays have met.
	Gaps follow.Tally
}

// New returns a console.
func New(o Options) *Console {
	c := &Console{Options: o, mux: http.NewServeMux(), pages: sync.OnceValue(assets), bodies: httpapi.NewBodies(maxBody),
		views: newLimit(16, 8), calls: newLimit(8, 4), searches: newLimit(4, 2), waits: newLimit(16, 8),
		surveys: newLimit(1, 1), queries: Queries{places: newLimit(maxQueries, 1)}}
	c.closing, c.stop = context.WithCancel(context.Background())
	methods := map[string][]string{}
	for _, r := range routes() {
		methods[r.path] = append(methods[r.path], r.method)
		c.mux.HandleFunc(r.method+" "+r.path, func(w http.ResponseWriter, req *http.Request) { c.answer(w, req, r) })
	}
	for path, allowed := range methods {
		c.mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Allow", strings.Join(allowed, ", "))
			WriteError(w, &Error{Status: http.StatusMethodNotAllowed, Code: "method_not_allowed",
				Message: "this resource does not support the method", Hint: "use " + strings.Join(allowed, " or ")})
		})
	}
	c.mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		WriteError(w, &Error{Status: http.StatusNotFound, Code: "not_found", Message: "the API has no such resource",
			Hint: "see /v1/openapi.json"})
	})
	return c
}

// Close ends all requests.
func (c *Console) Close() { c.stop() }

// protect sets the headers that keep other sites from embedding a response, and browsers from guessing its type.
func protect(h http.Header) {
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
}

// ServePage serves the console's pages and their files. They need no login, because they contain no data.
func (c *Console) ServePage(w http.ResponseWriter, r *http.Request) {
	protect(w.Header())
	c.pages().ServeHTTP(w, r)
}

type callerKey struct{}

// Serve answers a request to /v1.
func (c *Console) Serve(w http.ResponseWriter, r *http.Request, caller Caller) {
	protect(w.Header())
	w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; sandbox allow-downloads")
	w.Header().Set("Cache-Control", "no-store")
	ctx, cancel := context.WithCancel(context.WithValue(r.Context(), callerKey{}, caller))
	defer cancel()
	defer context.AfterFunc(c.closing, cancel)()
	c.mux.ServeHTTP(w, r.WithContext(ctx))
}

// call is a request that is being answered.
type call struct {
	*Console
	Caller
	w      http.ResponseWriter
	r      *http.Request
	ctx    context.Context // has a deadline, unless the route streams
	dryRun bool

	notChecked diagnose.NotChecked // what the answer leaves out

	ownMasks []browse.MaskRule // nil until they are needed; see maskRules

	cleanUp []func()
	kafka   *kgo.Client // nil until it is needed
	limits  kit.BatchLimits
}

func (c *Console) answer(w http.ResponseWriter, r *http.Request, route route) {
	one := &call{Console: c, Caller: r.Context().Value(callerKey{}).(Caller), w: w, r: r, ctx: r.Context()}
	defer one.finish()
	err := one.check(route)
	var result any
	if err == nil {
		result, err = route.serve(one)
	}
	one.finish() // release the request's resources now, because the client may be slow to read the response
	switch {
	case err != nil:
		WriteError(w, one.explain(err))
	case result != nil:
		one.reply(result)
	}
}

// check returns an error if the request is not valid for the route, or if the console's settings forbid it.
func (c *call) check(route route) (err error) {
	query, err := url.ParseQuery(c.r.URL.RawQuery)
	if err != nil { // URL.Query would silently drop a malformed parameter, and that parameter may be dry_run
		return invalid("", "invalid query: %v", err)
	}
	for name := range query {
		if name == "dry_run" && route.changes {
			continue
		}
		if !slices.Contains(route.parameters, name) { // a request with a misspelled dry_run must not take effect
			return invalid(name, "unknown parameter %q", name)
		}
	}
	if c.dryRun, err = c.flag("dry_run"); err != nil {
		return err
	}
	switch {
	case route.changes && c.ReadOnly:
		return &Error{Status: http.StatusForbidden, Code: "read_only", Message: "this console is read-only",
			Hint: "use the gregor command to make changes"}
	case route.messages && c.HideMessages:
		return &Error{Status: http.StatusForbidden, Code: "messages_off", Message: "this console does not show messages",
			Hint: "start the node with console.messages=on"}
	case !route.streams:
		var cancel func()
		c.ctx, cancel = context.WithTimeout(c.ctx, timeout)
		c.cleanUp = append(c.cleanUp, cancel)
	}
	return nil
}

func (c *call) finish() {
	for _, f := range slices.Backward(c.cleanUp) {
		f()
	}
	c.cleanUp = nil
}

// connect returns a client with the user's permissions. It is closed at the end of the request.
func (c *call) connect() (*admin.Client, error) {
	if c.kafka == nil {
		if err := c.enter(c.calls, nil); err != nil {
			return nil, err
		}
	}
	return c.connectEntered()
}

// connectEntered is like connect, for a request that has already called enter.
func (c *call) connectEntered() (*admin.Client, error) {
	if c.kafka == nil {
		client, err := c.Connect(c.Client)(kgo.ClientID(monitor.ClientID), kgo.ProducerLinger(0),
			kgo.RecordPartitioner(kit.ExplicitPartitioner{Partitioner: kgo.StickyKeyPartitioner(nil)}),
			kgo.UnknownTopicRetries(1), kgo.RecordDeliveryTimeout(timeout), kgo.ProducerBatchMaxBytesFn(c.limits.Of))
		if err != nil {
			return nil, err
		}
		c.kafka, c.cleanUp = client, append(c.cleanUp, client.Close)
	}
	return admin.New(c.kafka, timeout), nil
}

// reply sends a result. The answer to a GET request has an ETag, so that a page that polls gets no body if nothing has
// changed.
func (c *call) reply(result any) {
	text, err := json.Marshal(result)
	if err != nil {
		WriteError(c.w, c.explain(err))
		return
	}
	h := c.w.Header()
	if c.r.Method == http.MethodGet {
		sum := fnv.New128a()
		_, _ = sum.Write(text)
		h.Set("ETag", fmt.Sprintf(`"%x"`, sum.Sum(nil)))
		h.Set("Cache-Control", "private, no-cache")
		if strings.Contains(c.r.Header.Get("If-None-Match"), h.Get("ETag")) {
			c.w.WriteHeader(http.StatusNotModified)
			return
		}
	}
	h.Set("Content-Type", "application/json")
	_, _ = c.w.Write(append(text, '\n'))
}

// decode reads the body of the request.
func (c *call) decode(into any) error {
	release, err := decode(c.bodies, c.w, c.r, into)
	c.cleanUp = append(c.cleanUp, release)
	return err
}

// maxCommas limits the number of commas in a request body, and thus the number of JSON values. A decoded value can take
// far more memory than its text.
const maxCommas = 100_000

func decode(bodies *httpapi.Bodies, w http.ResponseWriter, r *http.Request, into any) (release func(), err error) {
	// CSRF protection: a form on another site cannot send this content type. The check also works with browsers that
	// send neither an Origin nor a Sec-Fetch-Site header.
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		return func() {}, &Error{Status: http.StatusUnsupportedMediaType, Code: "invalid",
			Message: "the request needs a JSON body", Hint: "send the header Content-Type: application/json"}
	}
	body, release, err := bodies.Read(w, r)
	if err != nil {
		return release, err
	} else if bytes.Count(body, []byte(",")) > maxCommas {
		return release, &http.MaxBytesError{}
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	var wrong *json.UnmarshalTypeError
	if err = d.Decode(into); errors.As(err, &wrong) && wrong.Field != "" {
		err = invalid(wrong.Field, "invalid value for %s: got a JSON %s", wrong.Field, wrong.Value)
		if number, ok := strings.CutPrefix(wrong.Value, "number "); ok { // a user can type that into a dialog
			err = invalid(wrong.Field, "invalid %s: %s is too large, or not a whole number", wrong.Field, number)
		}
	} else if err != nil {
		err = invalid("", "invalid JSON: %s", strings.TrimPrefix(err.Error(), "json: "))
	}
	return release, err
}

// maxLogin is the maximum size of a login request's body. The limit is small because the sender is not authenticated
// yet.
const maxLogin = 4 << 10

// ReadLogin reads the body of POST /v1/session.
func ReadLogin(w http.ResponseWriter, r *http.Request) (login Login, _ *Error) {
	release, err := decode(httpapi.NewBodies(maxLogin), w, r, &login)
	release()
	if err != nil {
		return login, explain(err)
	}
	return login, nil
}

func (c *call) parameter(name string) string { return c.r.URL.Query().Get(name) }

func (c *call) flag(name string) (bool, error) {
	switch text := c.parameter(name); {
	case text == "true":
		return true, nil
	case text == "false", !c.r.URL.Query().Has(name):
		return false, nil
	default:
		return false, invalid(name, "invalid %s %q: use true or false", name, text)
	}
}

// number returns the value of an integer query parameter, which must be in the range [1, most].
func (c *call) number(name string, byDefault, most int) (int, error) {
	text := c.parameter(name)
	if text == "" {
		return byDefault, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > most {
		return 0, invalid(name, "invalid %s %q: use a number from 1 to %d", name, text, most)
	}
	return n, nil
}

//go:embed openapi.json
var openAPI string

func (c *call) describeAPI() error {
	c.w.Header().Set("Content-Type", "application/json")
	_, _ = c.w.Write([]byte(openAPI))
	return nil
}
