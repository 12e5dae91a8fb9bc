package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/admin"
	"github.com/gregorhq/gregor/internal/auth"
	"github.com/gregorhq/gregor/internal/connect/transform"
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

// httpError is an error with its HTTP status. Some messages are the same as in Kafka Connect, because tools match on
// their text.
type httpError struct {
	status int
	text   string
}

func (e *httpError) Error() string { return e.text }

func refuse(status int, format string, args ...any) error {
	return &httpError{status, fmt.Sprintf(format, args...)}
}

// ServeHTTP serves the Kafka Connect REST API.
func (w *Worker) ServeHTTP(rw http.ResponseWriter, r *http.Request) { w.http.ServeHTTP(rw, r) }

// describing lists the requests that require the Describe operation on the cluster. All other requests require Alter,
// because a connector can access any topic, and its configuration can contain passwords.
var describing = []string{"GET /{$}", "GET /health", "GET /connectors", "GET /connectors/{name}/status", "GET /connectors/{name}/tasks/{task}/status",
	"GET /connectors/{name}/topics", "GET /connectors/{name}/offsets", "GET /connector-plugins", "GET /connector-plugins/{class}/config"}

// Serve serves the REST API to a client with limited permissions. It uses the may callback to check whether the client
// is allowed to perform an operation on the cluster.
func (w *Worker) Serve(rw http.ResponseWriter, r *http.Request, may func(auth.Operation) bool) {
	needed := auth.Alter
	if _, pattern := w.mux.Handler(r); slices.Contains(describing, pattern) && !slices.Contains(r.URL.Query()["expand"], "info") {
		needed = auth.Describe
	}
	if !may(needed) {
		writeError(rw, r, refuse(http.StatusForbidden, "the request requires the %v permission on the cluster", needed))
		return
	}
	w.ServeHTTP(rw, r)
}

func (w *Worker) routes() http.Handler {
	mux := http.NewServeMux()
	w.mux = mux
	paths := http.NewServeMux() // to tell a wrong method from a wrong path
	known := map[string]bool{}
	for pattern, handle := range map[string]func(*http.Request) (answer, error){
		"GET /{$}":                                       w.getRoot,
		"GET /health":                                    w.getHealth,
		"GET /connectors":                                w.getConnectors,
		"POST /connectors":                               w.postConnector,
		"GET /connectors/{name}":                         w.getConnector,
		"DELETE /connectors/{name}":                      w.deleteConnector,
		"GET /connectors/{name}/config":                  w.getConfig,
		"PUT /connectors/{name}/config":                  w.putConfig,
		"PATCH /connectors/{name}/config":                w.patchConfig,
		"GET /connectors/{name}/status":                  w.getStatus,
		"POST /connectors/{name}/restart":                w.postRestart,
		"PUT /connectors/{name}/pause":                   w.setTarget(paused, http.StatusAccepted),
		"PUT /connectors/{name}/resume":                  w.setTarget(started, http.StatusAccepted),
		"PUT /connectors/{name}/stop":                    w.setTarget(stopped, http.StatusNoContent),
		"GET /connectors/{name}/tasks":                   w.getTasks,
		"GET /connectors/{name}/tasks/{task}/status":     w.getTaskStatus,
		"POST /connectors/{name}/tasks/{task}/restart":   w.postTaskRestart,
		"GET /connectors/{name}/topics":                  w.getTopics,
		"PUT /connectors/{name}/topics/reset":            w.resetTopics,
		"GET /connectors/{name}/offsets":                 w.getOffsets,
		"PATCH /connectors/{name}/offsets":               w.patchOffsets,
		"DELETE /connectors/{name}/offsets":              w.deleteOffsets,
		"GET /connector-plugins":                         w.getPlugins,
		"GET /connector-plugins/{class}/config":          w.getPluginConfig,
		"PUT /connector-plugins/{class}/config/validate": w.validate,
	} {
		mux.HandleFunc(pattern, func(rw http.ResponseWriter, r *http.Request) { w.serve(rw, r, handle) })
		_, path, _ := strings.Cut(pattern, " ")
		known[path] = true
	}
	for path := range known {
		paths.HandleFunc(path, func(rw http.ResponseWriter, r *http.Request) {
			writeError(rw, r, refuse(http.StatusMethodNotAllowed, "HTTP 405 Method Not Allowed"))
		})
	}
	paths.HandleFunc("/", func(rw http.ResponseWriter, r *http.Request) {
		writeError(rw, r, refuse(http.StatusNotFound, "HTTP 404 Not Found"))
	})
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if _, pattern := mux.Handler(r); pattern == "" {
			paths.ServeHTTP(rw, r)
			return
		}
		mux.ServeHTTP(rw, r)
	})
}

func (w *Worker) serve(rw http.ResponseWriter, r *http.Request, handle func(*http.Request) (answer, error)) {
	body, release, err := w.bodies.Read(rw, r)
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		writeError(rw, r, refuse(http.StatusRequestEntityTooLarge, "the request is larger than %d bytes", maxRequest))
		return
	case err != nil:
		writeError(rw, r, refuse(http.StatusBadRequest, "cannot read the request: %v", err))
		return
	}
	defer release()
	r.Body = io.NopCloser(bytes.NewReader(body))
	if strings.HasPrefix(r.URL.Path, "/connectors") && (r.Method != http.MethodGet || !w.idle()) {
		if w.options.Start != nil {
			w.options.Start()
		}
		select { // the worker knows all connectors once it has joined its group, which can take a few seconds
		case <-w.ready:
		case <-time.After(brokerTimeout):
		case <-r.Context().Done():
			return
		}
	}
	a, err := handle(r)
	if errors.Is(err, errNotLeading) {
		w.forward(rw, r, body)
		return
	}
	if err != nil {
		writeError(rw, r, err)
		return
	}
	writeJSON(rw, r, a.status, a.body)
}

// idle reports whether the worker is not running because there are no connectors.
func (w *Worker) idle() bool { return w.options.Idle != nil && w.options.Idle() }

func writeError(rw http.ResponseWriter, r *http.Request, err error) {
	status := http.StatusInternalServerError
	var known *httpError
	var invalid problems
	switch {
	case errors.As(err, &known):
		status = known.status
	case errors.As(err, &invalid):
		status = http.StatusBadRequest
	}
	writeJSON(rw, r, status, map[string]any{"error_code": status, "message": err.Error()})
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
			status, text = http.StatusInternalServerError, []byte(`{"error_code":500,"message":"cannot encode the response"}`)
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
		rw.Header().Set("Location", directory+url.PathEscape(created.Name))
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
func (w *Worker) forward(rw http.ResponseWriter, r *http.Request, body []byte) {
	w.mu.Lock()
	leader := w.leaderURL
	w.mu.Unlock()
	if leader == "" || leader == w.options.URL || r.Header.Get(Forwarded) != "" {
		writeError(rw, r, refuse(http.StatusConflict, "Cannot complete request momentarily due to no known leader URL, likely because a rebalance was underway."))
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), 2*brokerTimeout)
	defer cancel()
	status, response, err := w.ask(ctx, leader, r, body)
	if err != nil {
		writeError(rw, r, fmt.Errorf("forward the request to the group leader: %w", err))
		return
	}
	if err := w.topics.Sync(ctx); err != nil { // so that the client sees its change here too
		w.logger.Warn("cannot read connector state", "error", err)
	}
	write(rw, r, status, response)
}

// ask sends a request to another worker.
func (w *Worker) ask(ctx context.Context, address string, r *http.Request, body []byte) (status int, response []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, r.Method, strings.TrimSuffix(address, "/")+r.URL.RequestURI(), bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	request.Header = r.Header.Clone()
	request.Header.Del("Origin") // it names this worker, so the other worker would reject it as cross-origin
	request.Header.Set(Forwarded, w.ID())
	answered, err := (&http.Client{Transport: w.options.Transport}).Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer answered.Body.Close()
	response, err = io.ReadAll(answered.Body)
	return answered.StatusCode, response, err
}

// decodeBody decodes the body of a request. A number that is decoded into an interface value becomes a json.Number.
func decodeBody(r *http.Request, into any) error {
	d := json.NewDecoder(r.Body)
	d.UseNumber()
	if err := d.Decode(into); err != nil {
		return refuse(http.StatusBadRequest, "invalid JSON: %v", err)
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

func (w *Worker) getRoot(r *http.Request) (answer, error) {
	brokers, err := kadm.NewClient(w.client).BrokerMetadata(r.Context())
	if err != nil {
		return answer{}, admin.Explain(err, "")
	}
	return ok(map[string]any{"version": w.options.Version, "commit": "gregor", "kafka_cluster_id": brokers.Cluster})
}

func (w *Worker) getHealth(*http.Request) (answer, error) {
	select {
	case <-w.ready:
	default:
		if w.idle() {
			break
		}
		return answer{status: http.StatusServiceUnavailable, body: map[string]any{"status": "starting", "message": "Worker is still starting up."}}, nil
	}
	return ok(map[string]any{"status": "healthy", "message": "Worker has completed startup and is ready to handle requests."})
}

// read calls f with the connector that the request's path names. It holds w.state.mu during the call.
func (w *Worker) read(r *http.Request, f func(name string, c *connector) (answer, error)) (answer, error) {
	name := r.PathValue("name")
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	c := w.state.connectors[name]
	if c == nil || c.config == nil {
		return answer{}, refuse(http.StatusNotFound, "Connector %s not found", name)
	}
	return f(name, c)
}

func (w *Worker) getConnectors(r *http.Request) (answer, error) {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	names := []string{}
	for name, c := range w.state.connectors {
		if c.config != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	expand := r.URL.Query()["expand"]
	if len(expand) == 0 {
		return ok(names)
	}
	return ok(object(func(yield func(string, any) bool) {
		for _, name := range names {
			if one := w.expanded(name, expand); one != nil && !yield(name, one) {
				return
			}
		}
	}))
}

// expanded returns the status of a connector, its configuration, or both. It returns nil if the connector has been
// deleted.
func (w *Worker) expanded(name string, parts []string) map[string]any {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	c := w.state.connectors[name]
	if c == nil || c.config == nil {
		return nil
	}
	one := map[string]any{}
	if slices.Contains(parts, "status") {
		one["status"] = w.statusOf(name, c)
	}
	if slices.Contains(parts, "info") {
		one["info"] = w.infoOf(name, c)
	}
	return one
}

// connectorInfo describes a connector.
type connectorInfo struct {
	Name   string            `json:"name"`
	Config map[string]string `json:"config"`
	Tasks  []taskID          `json:"tasks"`
	Type   string            `json:"type"`
}

func (w *Worker) infoOf(name string, c *connector) connectorInfo {
	info := connectorInfo{name, c.config, []taskID{}, w.kind(c.config)}
	for i := range c.tasks {
		info.Tasks = append(info.Tasks, taskID{name, i})
	}
	return info
}

func (w *Worker) kind(config map[string]string) string { return kindOf(w.options.plugin(config)) }

func kindOf(p *connect.Plugin) string {
	switch {
	case p == nil:
		return "unknown"
	case p.Source != nil:
		return "source"
	}
	return "sink"
}

func (w *Worker) getConnector(r *http.Request) (answer, error) {
	return w.read(r, func(name string, c *connector) (answer, error) { return ok(w.infoOf(name, c)) })
}

func (w *Worker) getConfig(r *http.Request) (answer, error) {
	return w.read(r, func(_ string, c *connector) (answer, error) { return ok(c.config) })
}

func (w *Worker) getTasks(r *http.Request) (answer, error) {
	return w.read(r, func(name string, c *connector) (answer, error) {
		tasks := []map[string]any{}
		for i, config := range c.tasks {
			tasks = append(tasks, map[string]any{"id": taskID{name, i}, "config": config})
		}
		return ok(tasks)
	})
}

// reportedStatus is a status in the REST API.
type reportedStatus struct {
	ID       *int   `json:"id,omitempty"`
	State    string `json:"state"`
	WorkerID string `json:"worker_id"`
	Version  string `json:"version,omitempty"`
	Trace    string `json:"trace,omitempty"`
}

func (s status) reported(id *int) reportedStatus {
	r := reportedStatus{ID: id, State: s.State, WorkerID: s.WorkerID, Version: s.Version}
	if s.Trace != nil {
		r.Trace = *s.Trace
	}
	return r
}

func (w *Worker) statusOf(name string, c *connector) map[string]any {
	tasks := []reportedStatus{}
	for i := range c.tasks {
		if s, ok := w.state.statuses[taskID{name, i}.statusKey()]; ok {
			tasks = append(tasks, s.reported(&i))
		}
	}
	s, ok := w.state.statuses["connector-"+name]
	if !ok {
		s.State = unassigned
	}
	return map[string]any{"name": name, "connector": s.reported(nil), "tasks": tasks, "type": w.kind(c.config)}
}

func (w *Worker) getStatus(r *http.Request) (answer, error) {
	a, err := w.read(r, func(name string, c *connector) (answer, error) { return ok(w.statusOf(name, c)) })
	if err != nil {
		return a, refuse(http.StatusNotFound, "No status found for connector %s", r.PathValue("name"))
	}
	return a, nil
}

func (w *Worker) getTaskStatus(r *http.Request) (answer, error) {
	task, err := strconv.Atoi(r.PathValue("task"))
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	s, found := w.state.statuses[taskID{r.PathValue("name"), task}.statusKey()]
	if err != nil || !found {
		return answer{}, refuse(http.StatusNotFound, "No status found for task %s-%s", r.PathValue("name"), r.PathValue("task"))
	}
	return ok(s.reported(&task))
}

// change writes the records that decide returns for a connector. decide receives nil if the connector does not exist,
// and must not keep the pointer after it returns.
func (w *Worker) change(r *http.Request, name string, decide func(c *connector) ([]*kgo.Record, error)) error {
	return w.configs.write(r.Context(), func() ([]*kgo.Record, error) {
		w.state.mu.Lock()
		defer w.state.mu.Unlock()
		c := w.state.connectors[name]
		if c != nil && c.config == nil {
			c = nil
		}
		return decide(c)
	})
}

// records returns a record for each key-value pair. It returns an error if a value cannot be encoded as JSON.
func records(pairs ...any) (list []*kgo.Record, err error) {
	for i := 0; i < len(pairs); i += 2 {
		r, err := configRecord(pairs[i].(string), pairs[i+1])
		if err != nil {
			return nil, err
		}
		list = append(list, r)
	}
	return list, nil
}

func (w *Worker) postConnector(r *http.Request) (answer, error) {
	var request struct {
		Name         string            `json:"name"`
		Config       map[string]scalar `json:"config"`
		InitialState string            `json:"initial_state"`
	}
	if err := decodeBody(r, &request); err != nil {
		return answer{}, err
	}
	target := strings.ToUpper(request.InitialState)
	switch target {
	case "", running:
		target = started
	case paused, stopped:
	default:
		return answer{}, refuse(http.StatusBadRequest, "invalid initial_state %q: use RUNNING, PAUSED or STOPPED", request.InitialState)
	}
	name := strings.TrimSpace(request.Name)
	if name == "" {
		name = string(request.Config["name"])
	}
	return w.putConnector(r, name, texts(request.Config), func(c *connector) ([]*kgo.Record, error) {
		if c != nil {
			return nil, refuse(http.StatusConflict, "Connector %s already exists", name)
		}
		return records("target-state-"+name, targetState(target))
	})
}

func targetState(target string) map[string]string {
	old := target
	if target == stopped { // Kafka Connect before version 3.5 does not support this state
		old = paused
	}
	return map[string]string{"state": old, "state.v2": target}
}

// putConnector writes the configuration of a connector. It first calls the "before" callback. Any records that the
// callback returns are written ahead of the configuration.
func (w *Worker) putConnector(r *http.Request, name string, config map[string]string, before func(*connector) ([]*kgo.Record, error)) (answer, error) {
	if config == nil {
		return answer{}, refuse(http.StatusBadRequest, "the request has no configuration")
	}
	if given, ok := config["name"]; ok && given != name {
		return answer{}, refuse(http.StatusBadRequest, "Connector name configuration (%s) doesn't match connector name in the URL (%s)", given, name)
	}
	config = maps.Clone(config)
	config["name"] = name
	if found, err := w.checkFully(r.Context(), config); err != nil {
		return answer{}, err
	} else if len(found) > 0 {
		return answer{}, found
	}
	created := false
	err := w.change(r, name, func(c *connector) ([]*kgo.Record, error) {
		first, err := before(c)
		if err != nil {
			return nil, err
		}
		created = c == nil
		if created && first == nil {
			if first, err = records("target-state-"+name, targetState(started)); err != nil {
				return nil, err
			}
		}
		own, err := records("connector-"+name, map[string]any{"properties": config})
		return append(first, own...), err
	})
	if err != nil {
		return answer{}, err
	}
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	a := answer{status: http.StatusOK, body: connectorInfo{name, config, []taskID{}, w.kind(config)}}
	if c := w.state.connectors[name]; c != nil && !created {
		a.body = w.infoOf(name, c)
	}
	if created {
		a.status = http.StatusCreated
	}
	return a, nil
}

func (w *Worker) putConfig(r *http.Request) (answer, error) {
	var config map[string]scalar
	if err := decodeBody(r, &config); err != nil {
		return answer{}, err
	}
	return w.putConnector(r, r.PathValue("name"), texts(config), func(*connector) ([]*kgo.Record, error) { return nil, nil })
}

func (w *Worker) patchConfig(r *http.Request) (answer, error) {
	var patch map[string]*scalar
	if err := decodeBody(r, &patch); err != nil {
		return answer{}, err
	}
	var config map[string]string
	if _, err := w.read(r, func(_ string, c *connector) (answer, error) {
		config = maps.Clone(c.config)
		return answer{}, nil
	}); err != nil {
		return answer{}, err
	}
	for key, value := range patch {
		if value == nil {
			delete(config, key)
		} else {
			config[key] = string(*value)
		}
	}
	return w.putConnector(r, r.PathValue("name"), config, func(*connector) ([]*kgo.Record, error) { return nil, nil })
}

func (w *Worker) deleteConnector(r *http.Request) (answer, error) {
	name := r.PathValue("name")
	return answer{status: http.StatusNoContent}, w.change(r, name, func(c *connector) ([]*kgo.Record, error) {
		if c == nil {
			return nil, refuse(http.StatusNotFound, "Connector %s not found", name)
		}
		return records("connector-"+name, nil, "target-state-"+name, nil)
	})
}

// setTarget returns the handler that pauses, resumes or stops a connector.
func (w *Worker) setTarget(target string, status int) func(*http.Request) (answer, error) {
	return func(r *http.Request) (answer, error) {
		name := r.PathValue("name")
		return answer{status: status}, w.change(r, name, func(c *connector) ([]*kgo.Record, error) {
			switch {
			case c == nil:
				return nil, refuse(http.StatusNotFound, "Unknown connector %s", name)
			case c.target == target:
				return nil, nil
			case target == stopped:
				return records("target-state-"+name, targetState(target), "commit-"+name, map[string]int{"tasks": 0})
			case c.target == stopped: // writing the configuration again makes the leader plan tasks
				return records("target-state-"+name, targetState(target), "connector-"+name, map[string]any{"properties": c.config})
			}
			return records("target-state-"+name, targetState(target))
		})
	}
}

func (w *Worker) postRestart(r *http.Request) (answer, error) {
	name, query := r.PathValue("name"), r.URL.Query()
	command := restart{IncludeTasks: query.Get("includeTasks") == "true", OnlyFailed: query.Get("onlyFailed") == "true"}
	if err := w.change(r, name, func(c *connector) ([]*kgo.Record, error) {
		if c == nil {
			return nil, refuse(http.StatusNotFound, "Unknown connector: %s", name)
		}
		return records("restart-connector-"+name, command)
	}); err != nil {
		return answer{}, err
	}
	if !command.IncludeTasks && !command.OnlyFailed {
		return answer{status: http.StatusNoContent}, nil
	}
	a, err := w.read(r, func(name string, c *connector) (answer, error) {
		s := w.statusOf(name, c)
		mark := func(r *reportedStatus) {
			if !command.OnlyFailed || r.State == failed {
				r.State, r.Trace = restarting, ""
			}
		}
		if command.IncludeTasks {
			for i := range s["tasks"].([]reportedStatus) {
				mark(&s["tasks"].([]reportedStatus)[i])
			}
		}
		own := s["connector"].(reportedStatus)
		mark(&own)
		s["connector"] = own
		return ok(s)
	})
	a.status = http.StatusAccepted
	return a, err
}

func (w *Worker) postTaskRestart(r *http.Request) (answer, error) {
	name := r.PathValue("name")
	task, err := strconv.Atoi(r.PathValue("task"))
	return answer{status: http.StatusNoContent}, w.change(r, name, func(c *connector) ([]*kgo.Record, error) {
		if c == nil || err != nil || task < 0 || task >= len(c.tasks) {
			return nil, refuse(http.StatusNotFound, "Unknown task: %s-%s", name, r.PathValue("task"))
		}
		return records("restart-connector-"+name, restart{Task: &task})
	})
}

func (w *Worker) getTopics(r *http.Request) (answer, error) {
	name := r.PathValue("name")
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	topics := append([]string{}, w.state.topics[name]...)
	slices.Sort(topics)
	return ok(map[string]any{name: map[string]any{"topics": topics}})
}

func (w *Worker) resetTopics(r *http.Request) (answer, error) {
	return w.read(r, func(name string, _ *connector) (answer, error) {
		for _, topic := range w.state.topics[name] {
			w.produceStatus("status-topic-"+topic+":connector-"+name, nil)
		}
		return answer{status: http.StatusAccepted}, nil
	})
}

func (w *Worker) getPlugins(r *http.Request) (answer, error) {
	plugins := []map[string]string{}
	add := func(class, kind, version string) {
		plugins = append(plugins, map[string]string{"class": class, "type": kind, "version": version})
	}
	for _, p := range w.options.Plugins {
		add(p.Class, kindOf(p), p.Version)
	}
	if r.URL.Query().Get("connectorsOnly") == "false" {
		for _, class := range transform.Classes() {
			add(class, "transformation", w.options.Version)
		}
	}
	return ok(plugins)
}

// definition describes an option in the REST API.
type definition struct {
	Name         string   `json:"name"`
	Type         string   `json:"type"`
	Required     bool     `json:"required"`
	Default      *string  `json:"default_value"`
	Importance   string   `json:"importance"`
	Doc          string   `json:"documentation"`
	Group        *string  `json:"group"`
	OrderInGroup int      `json:"order_in_group"`
	Width        string   `json:"width"`
	DisplayName  string   `json:"display_name"`
	Dependents   []string `json:"dependents"`
}

// definitions returns the options of a plugin and the names of their groups.
func definitions(p *connect.Plugin) (list []definition, groups []string) {
	inGroup := map[string]int{}
	for _, o := range options(p) {
		d := definition{Name: o.Name, Type: string(o.Type), Required: o.Required, Importance: o.Importance, Doc: o.Doc, OrderInGroup: -1, Width: "MEDIUM",
			DisplayName: o.DisplayName, Dependents: []string{}}
		if o.Default != "" || !o.Required {
			d.Default = &o.Default
		}
		if d.Type == "" {
			d.Type = string(connect.TextOption)
		}
		if d.Importance == "" {
			d.Importance = "MEDIUM"
		}
		if d.DisplayName == "" {
			d.DisplayName = o.Name
		}
		if o.Group != "" {
			inGroup[o.Group]++
			d.Group, d.OrderInGroup = &o.Group, inGroup[o.Group]
			if !slices.Contains(groups, o.Group) {
				groups = append(groups, o.Group)
			}
		}
		list = append(list, d)
	}
	return list, groups
}

func (w *Worker) pluginOf(r *http.Request) (*connect.Plugin, error) {
	p := w.options.plugin(map[string]string{"connector.class": r.PathValue("class")})
	if p == nil {
		return nil, refuse(http.StatusNotFound, "Unknown plugin %s.", r.PathValue("class"))
	}
	return p, nil
}

func (w *Worker) getPluginConfig(r *http.Request) (answer, error) {
	p, err := w.pluginOf(r)
	if err != nil {
		return answer{}, err
	}
	list, _ := definitions(p)
	return ok(list)
}

func (w *Worker) validate(r *http.Request) (answer, error) {
	p, err := w.pluginOf(r)
	if err != nil {
		return answer{}, err
	}
	var sent map[string]scalar
	if err := decodeBody(r, &sent); err != nil {
		return answer{}, err
	}
	config := texts(sent)
	if class, ok := config["connector.class"]; ok && w.options.plugin(map[string]string{"connector.class": class}) != p {
		return answer{}, refuse(http.StatusBadRequest, "Included connector type %s does not match request type %s", class, r.PathValue("class"))
	}
	config["connector.class"] = p.Class
	p = w.options.plugin(config)
	found, err := w.checkFully(r.Context(), config)
	if err != nil {
		return answer{}, err
	}
	list, groups := definitions(p)
	type value struct {
		Name        string   `json:"name"`
		Value       *string  `json:"value"`
		Recommended []string `json:"recommended_values"`
		Errors      []string `json:"errors"`
		Visible     bool     `json:"visible"`
	}
	configs := []map[string]any{}
	count := 0
	for i, option := range options(p) {
		v := value{Name: option.Name, Recommended: append([]string{}, option.Allowed...), Errors: append([]string{}, found[option.Name]...), Visible: true}
		if given, ok := config[option.Name]; ok {
			v.Value = &given
		} else if option.Default != "" {
			v.Value = &option.Default
		}
		count += len(v.Errors)
		configs = append(configs, map[string]any{"definition": list[i], "value": v})
	}
	return ok(map[string]any{"name": p.Class, "error_count": count, "groups": groups, "configs": configs})
}
