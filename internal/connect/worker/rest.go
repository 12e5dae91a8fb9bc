package worker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// maxRequest is the maximum size of a request body.
const maxRequest = 1 << 20

// answer is the response to a request. A nil body produces an empty response body.
type answer struct {
	status int
	body   any
}

// object is a body that is sent field by field, because the whole JSON object may not fit in memory.
type object iter.Seq2[string, any]

func ok(body any) (answer, error) { return answer{status: http.StatusOK, body: body}, nil }

// api is the REST API. It reads the state, and changes it by writing to the three topics. It does not touch running tasks.
type api struct {
	options *Options
	logger  *slog.Logger
	client  *kgo.Client
	state   *state
	configs *configWriter
	offsets *offsetStore
	worker  servedWorker

	mux    *http.ServeMux
	http   http.Handler
	bodies *httpapi.Bodies
}

// servedWorker is what the REST API needs from the running worker.
type servedWorker interface {
	resetQuery(ctx context.Context, config map[string]string) (message string, err error)
	ID() string
	Ready() <-chan struct{}
	StartProgress() string
	leader() string
	sync(ctx context.Context) error
	awaitMembers(ctx context.Context) ([]describedMember, error)
	do(ctx context.Context, j job, activity *Activity) (outcome, error)
	checkFully(ctx context.Context, raw map[string]string) (problems, error)
	completeQuery(ctx context.Context, raw map[string]string, planned *wire.Planned) (map[string]string, error)
	exampleFor(ctx context.Context, request wire.ExampleRequest) (wire.Example, error)
	forAllWorkers(ctx context.Context, config map[string]string) (storedConnector, error)
	eraseDropped(config map[string]string)
	produceStatus(key string, value []byte)
}

func newAPI(w *Worker) *api {
	a := &api{
		options: &w.options, logger: w.logger, client: w.client, state: w.state, configs: &w.configs, offsets: w.offsets,
		worker: w, bodies: httpapi.NewBodies(maxRequest),
	}
	// Prevent other sites from creating connectors through a user's browser (CSRF).
	a.http = http.NewCrossOriginProtection().Handler(a.routes())
	return a
}

// ServeHTTP serves the Kafka Connect REST API. Some error messages are the same as in Kafka Connect, because tools match
// on their text.
func (w *Worker) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	w.api.http.ServeHTTP(rw, withoutLastSlash(r))
}

// withoutLastSlash removes the slashes at the end of a request's path, which Kafka Connect ignores.
func withoutLastSlash(r *http.Request) *http.Request {
	escaped := r.URL.EscapedPath()
	extra := len(escaped) - max(len(strings.TrimRight(escaped, "/")), 1)
	if extra <= 0 {
		return r
	}
	r = r.Clone(context.WithValue(r.Context(), hadSlash{}, true))
	r.URL.Path, r.URL.RawPath = r.URL.Path[:len(r.URL.Path)-extra], escaped[:len(escaped)-extra]
	return r
}

// hadSlash is the context key that marks a request whose path ended in a slash.
type hadSlash struct{}

// describing lists the requests that require the Describe operation on the cluster. All other requests require Alter,
// because a connector can access any topic, and its configuration can contain passwords.
var describing = []string{"GET /{$}", "GET /health", "GET /connectors", "GET /connectors/{name}/status", "GET /connectors/{name}/tasks/{task}/status",
	"GET /connectors/{name}/topics", "GET /connectors/{name}/offsets", "GET /connector-plugins", "GET /connector-plugins/{class}/config"}

// Serve serves the REST API to a client with limited permissions. It uses the may callback to check whether the client
// is allowed to perform an operation on the cluster.
func (w *Worker) Serve(rw http.ResponseWriter, r *http.Request, may func(auth.Operation) bool) {
	r = withoutLastSlash(r)
	needed := auth.Alter
	if _, pattern := w.api.mux.Handler(r); slices.Contains(describing, pattern) && !slices.Contains(r.URL.Query()["expand"], "info") {
		needed = auth.Describe
	}
	if !may(needed) {
		writeError(rw, httpapi.Errorf(http.StatusForbidden, "the request requires the %v permission on the cluster", needed))
		return
	}
	w.ServeHTTP(rw, r)
}

func (a *api) routes() http.Handler {
	mux := http.NewServeMux()
	a.mux = mux
	paths := http.NewServeMux() // to tell a wrong method from a wrong path
	known := map[string]bool{}
	for pattern, handle := range map[string]func(*http.Request) (answer, error){
		"GET /{$}":                                       a.getRoot,
		"GET /health":                                    a.getHealth,
		"GET /connectors":                                a.getConnectors,
		"POST /connectors":                               a.postConnector,
		"GET /connectors/{name}":                         a.getConnector,
		"DELETE /connectors/{name}":                      a.deleteConnector,
		"DELETE /connectors/{name}/with-slot":            a.deleteWithSlot,
		"GET /connectors/{name}/slot":                    a.getSlot,
		"GET /connectors/{name}/config":                  a.getConfig,
		"PUT /connectors/{name}/config":                  a.putConfig,
		"PATCH /connectors/{name}/config":                a.patchConfig,
		"GET /connectors/{name}/status":                  a.getStatus,
		"POST /connectors/{name}/restart":                a.postRestart,
		"PUT /connectors/{name}/pause":                   a.setTarget(paused, http.StatusAccepted),
		"PUT /connectors/{name}/resume":                  a.setTarget(started, http.StatusAccepted),
		"PUT /connectors/{name}/stop":                    a.setTarget(stopped, http.StatusNoContent),
		"GET /connectors/{name}/tasks":                   a.getTasks,
		"GET /connectors/{name}/tasks/{task}/status":     a.getTaskStatus,
		"POST /connectors/{name}/tasks/{task}/restart":   a.postTaskRestart,
		"GET /connectors/{name}/topics":                  a.getTopics,
		"PUT /connectors/{name}/topics/reset":            a.resetTopics,
		"GET /connectors/{name}/offsets":                 a.getOffsets,
		"PATCH /connectors/{name}/offsets":               a.patchOffsets,
		"DELETE /connectors/{name}/offsets":              a.deleteOffsets,
		"DELETE /connectors/{name}/mismatches/{table}":   a.deleteMismatches,
		"GET /connectors/{name}/verifications":           a.getVerifications,
		"POST /connectors/{name}/verifications":          a.postVerifications,
		"DELETE /connectors/{name}/verifications":        a.deleteVerifications,
		"GET /connectors/{name}/snapshots":               a.getSnapshots,
		"POST /connectors/{name}/snapshots":              a.postSnapshots,
		"DELETE /connectors/{name}/snapshots":            a.deleteSnapshots,
		"GET /connector-plugins":                         a.getPlugins,
		"GET /connector-plugins/{class}/config":          a.getPluginConfig,
		"PUT /connector-plugins/{class}/config/validate": a.validate,
		"PUT " + wire.QueryExamplePath:                   a.putExample,
		"GET /admin/loggers":                             a.getLoggers,
		"GET /admin/loggers/{name}":                      a.getLogger,
		"PUT /admin/loggers/{name}":                      a.putLogger,
	} {
		mux.HandleFunc(pattern, func(rw http.ResponseWriter, r *http.Request) { a.serve(rw, r, handle) })
		_, path, _ := strings.Cut(pattern, " ")
		known[path] = true
	}
	for path := range known {
		paths.HandleFunc(path, func(rw http.ResponseWriter, r *http.Request) {
			writeError(rw, httpapi.Errorf(http.StatusMethodNotAllowed, "HTTP 405 Method Not Allowed"))
		})
	}
	paths.HandleFunc("/", func(rw http.ResponseWriter, r *http.Request) {
		writeError(rw, httpapi.Errorf(http.StatusNotFound, "HTTP 404 Not Found"))
	})
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if _, pattern := mux.Handler(r); pattern == "" {
			paths.ServeHTTP(rw, r)
			return
		}
		mux.ServeHTTP(rw, r)
	})
}

func (a *api) serve(rw http.ResponseWriter, r *http.Request, handle func(*http.Request) (answer, error)) {
	body, release, err := a.bodies.Read(rw, r)
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		writeError(rw, httpapi.Errorf(http.StatusRequestEntityTooLarge, "the request is larger than %d bytes", maxRequest))
		return
	case err != nil:
		writeError(rw, httpapi.Errorf(http.StatusBadRequest, "cannot read the request: %v", err))
		return
	}
	defer release()
	r.Body = io.NopCloser(bytes.NewReader(body))
	needsGroup := strings.HasPrefix(r.URL.Path, "/connectors") || r.URL.Query().Get("scope") == "cluster"
	if needsGroup && (r.Method != http.MethodGet || !a.idle()) {
		if a.options.Start != nil {
			a.options.Start()
		}
		select { // the worker knows all connectors once it has joined its group, which can take a few seconds
		case <-a.worker.Ready():
		case <-time.After(brokerTimeout):
		case <-r.Context().Done():
			return
		}
	}
	result, err := handle(r)
	if errors.Is(err, errNotLeading) {
		a.forward(rw, r, body)
		return
	}
	if err != nil {
		writeError(rw, err)
		return
	}
	writeJSON(rw, r, result.status, result.body)
}

// idle reports whether there are no connectors and the worker is therefore not running.
func (a *api) idle() bool { return a.options.Idle != nil && a.options.Idle() }

func writeError(rw http.ResponseWriter, err error) {
	status := http.StatusInternalServerError
	var known *httpapi.Error
	var invalid problems
	switch {
	case errors.As(err, &known):
		status = known.Code
	case errors.As(err, &invalid):
		status = http.StatusBadRequest
	}
	httpapi.NewError(status, err.Error()).Write(rw)
}

func writeJSON(rw http.ResponseWriter, r *http.Request, status int, body any) {
	if fields, ok := body.(object); ok {
		writeObject(rw, fields)
		return
	}
	var text []byte
	if body != nil {
		var err error
		if text, err = marshal(body); err != nil {
			writeError(rw, errors.New("cannot encode the response"))
			return
		}
	}
	write(rw, r, status, text)
}

// write sends an encoded response: either this worker's own, or the group leader's response to a forwarded request.
func write(rw http.ResponseWriter, r *http.Request, status int, body []byte) {
	var created connectorInfo
	if status == http.StatusCreated && json.Unmarshal(body, &created) == nil {
		directory := "connectors/" // relative to the request URL
		if r.PathValue("name") != "" {
			directory = "../"
		}
		if r.Context().Value(hadSlash{}) != nil {
			directory = "../" + directory
		}
		rw.Header().Set("Location", directory+url.PathEscape(created.Name))
	}
	if status < http.StatusMultipleChoices && r.Method != http.MethodGet && r.Method != http.MethodHead && r.PathValue("class") == "" {
		kind := "Connector"
		if strings.HasPrefix(r.URL.Path, "/admin/") {
			kind = "Logger"
		}
		httpapi.ReportChange(r.Context(), httpapi.Change{Route: r.Pattern, Kind: kind, Name: cmp.Or(created.Name, r.PathValue("name")),
			Details: map[string]string{"Task": r.PathValue("task")}})
	}
	if len(body) > 0 {
		rw.Header().Set("Content-Type", "application/json")
	}
	rw.WriteHeader(status)
	_, _ = rw.Write(body)
}

func writeObject(rw http.ResponseWriter, fields object) {
	rw.Header().Set("Content-Type", "application/json")
	separator := "{"
	for name, value := range fields {
		key, err := marshal(name)
		if err == nil {
			var text []byte
			text, err = marshal(value)
			_, _ = io.WriteString(rw, separator+string(key)+":")
			_, _ = rw.Write(text)
		}
		if err != nil {
			panic(http.ErrAbortHandler) // the client must not mistake the response for a complete one
		}
		separator = ","
	}
	_, _ = io.WriteString(rw, strings.TrimSuffix(separator, ",")+"}")
}

// Forwarded is the header that marks a request as forwarded by another worker.
const Forwarded = "X-Gregor-Forwarded"

// forward sends a request to the worker that leads the group, and passes the leader's response on to the client.
func (a *api) forward(rw http.ResponseWriter, r *http.Request, body []byte) {
	leader := a.worker.leader()
	if leader == "" || leader == a.options.URL || r.Header.Get(Forwarded) != "" {
		writeError(rw, httpapi.Errorf(http.StatusConflict, "Cannot complete request momentarily due to no known leader URL, likely because a rebalance was underway."))
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), 2*brokerTimeout)
	defer cancel()
	status, response, err := a.ask(ctx, leader, r, body)
	if err != nil {
		writeError(rw, fmt.Errorf("forward the request to the group leader: %w", err))
		return
	}
	if err := a.worker.sync(ctx); err != nil { // so that the client sees its change on this worker too
		a.logger.Warn("cannot read connector state", "error", err)
	}
	write(rw, r, status, response)
}

// ask sends a request to another worker.
func (a *api) ask(ctx context.Context, address string, r *http.Request, body []byte) (status int, response []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, r.Method, strings.TrimSuffix(address, "/")+r.URL.RequestURI(), bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	request.Header = r.Header.Clone()
	request.Header.Del("Origin") // it names this worker, so the other worker would reject it as cross-origin
	request.Header.Set(Forwarded, a.worker.ID())
	answered, err := (&http.Client{Transport: a.options.Transport}).Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer answered.Body.Close()
	response, err = io.ReadAll(answered.Body)
	return answered.StatusCode, response, err
}

// decodeBody decodes the body of a request. A number that is decoded into an interface value becomes a json.Number.
func decodeBody(r *http.Request, into any) error {
	var first json.RawMessage
	err := json.NewDecoder(textfile.NewReader(r.Body, textfile.Strict)).Decode(&first)
	if err == nil {
		d := json.NewDecoder(bytes.NewReader(first))
		d.UseNumber()
		err = cmp.Or(textfile.CheckEscapes(first), d.Decode(into))
	}
	if err != nil {
		return httpapi.Errorf(http.StatusBadRequest, "invalid JSON: %v", err)
	}
	return nil
}

// scalar is a value in a connector's configuration. As in Java, clients can also send it as a JSON number or boolean.
type scalar string

// UnmarshalJSON implements json.Unmarshaler.
func (s *scalar) UnmarshalJSON(text []byte) error {
	switch text[0] {
	case '{', '[':
		return errors.New("configuration values must be strings")
	case '"', 'n':
		return json.Unmarshal(text, (*string)(s))
	}
	*s = scalar(text)
	return nil
}

func texts(config map[string]scalar) map[string]string {
	result := make(map[string]string, len(config))
	for key, value := range config {
		result[key] = string(value)
	}
	return result
}

func (a *api) getRoot(r *http.Request) (answer, error) {
	brokers, err := kadm.NewClient(a.client).BrokerMetadata(r.Context())
	if err != nil {
		return answer{}, admin.Explain(err, "")
	}
	return ok(map[string]any{"version": a.options.Version, "commit": "gregor", "kafka_cluster_id": brokers.Cluster})
}

func (a *api) getHealth(*http.Request) (answer, error) {
	select {
	case <-a.worker.Ready():
	default:
		if a.idle() {
			break
		}
		return answer{status: http.StatusServiceUnavailable, body: map[string]any{"status": "starting", "message": "Worker is still starting up."}}, nil
	}
	return ok(map[string]any{"status": "healthy", "message": "Worker has completed startup and is ready to handle requests."})
}
